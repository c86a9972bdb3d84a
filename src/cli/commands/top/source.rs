//! The sources of samples: a directory, or a server by one of its interfaces.

use std::fmt;
use std::path::PathBuf;

use super::directory::DirectorySource;
use super::grpc::GrpcSource;
use super::http::HttpSource;
use super::sample::Sample;
use crate::cli::parsing::server_args::AuthArgs;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::system::named_log;
use crate::log::LogName;

/// The log that is watched.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum WatchTarget {
    Directory(PathBuf),
    Http(String),
    Grpc(String),
}

impl WatchTarget {
    /// Replaces a list of servers with the one that responded.
    pub(super) fn note_responder(&mut self, responder: Option<&String>) {
        if let (WatchTarget::Http(shown) | WatchTarget::Grpc(shown), Some(responder)) =
            (self, responder)
        {
            shown.clone_from(responder);
        }
    }
}

/// Takes samples of the target.
pub(super) enum SampleSource {
    Directory(Box<DirectorySource>),
    Http(HttpSource),
    Grpc(GrpcSource),
}

impl fmt::Display for WatchTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            WatchTarget::Directory(dir) => write!(f, "directory {}", dir.display()),
            WatchTarget::Http(address) => write!(f, "server {address} (HTTP)"),
            WatchTarget::Grpc(address) => write!(f, "server {address} (gRPC)"),
        }
    }
}

impl SampleSource {
    pub(super) fn open(
        target: &WatchTarget,
        log: &LogName,
        auth: &AuthArgs,
    ) -> Result<SampleSource, Failure> {
        Ok(match target {
            WatchTarget::Directory(dir) => {
                SampleSource::Directory(Box::new(DirectorySource::open(dir)?))
            }
            WatchTarget::Http(address) => {
                SampleSource::Http(HttpSource::new(address, log, &auth.config()?)?)
            }
            WatchTarget::Grpc(address) => {
                SampleSource::Grpc(GrpcSource::connect(address, log, auth.config()?)?)
            }
        })
    }

    /// The number of named logs that the user may see; 0 if that can't be found out.
    pub(super) fn n_named(&mut self, context: &Context) -> u64 {
        match self {
            SampleSource::Directory(_) => named_log::n_others(context).ok(),
            SampleSource::Http(source) => source.n_named(),
            SampleSource::Grpc(source) => source.n_named(),
        }
        .unwrap_or(0)
    }

    /// Takes one sample.
    pub(super) fn sample(&mut self) -> Result<Sample, Failure> {
        match self {
            SampleSource::Directory(source) => source.sample(),
            SampleSource::Http(source) => source.sample(),
            SampleSource::Grpc(source) => source.sample(),
        }
    }
}
