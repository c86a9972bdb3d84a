//! Replaces `server_args` in a build with only the feature `directory`. The flags are hidden and reject every address.
//! Without them, `PROGLOG_SERVER` would be ignored and records would go to a directory instead.

use std::path::Path;
use std::time::Duration;

use clap::Args;

use super::missing::sentence;
use crate::cli::reporting::failure::Failure;
use crate::cli::system::stop::Stop;
use crate::cli::target::Target;
use crate::log::LogName;
use crate::text::time::parse_duration;

/// An address of a server. There is none.
#[derive(Clone, Debug)]
pub(crate) enum Address {}

#[derive(Args, Clone, Debug)]
pub(crate) struct ServerArgs {
    #[arg(long, env = "PROGLOG_SERVER", value_name = "HOST:PORT", hide = true)]
    #[arg(value_parser = reject_server)]
    pub(crate) server: Option<Address>,

    /// How long to wait for another writer of the directory; at least 2s
    #[arg(long, env = "PROGLOG_RETRY_FOR", value_name = "DURATION", value_parser = parse_duration)]
    pub(crate) retry_for: Option<Duration>,
}

impl ServerArgs {
    pub(crate) fn target(&self, root: &Path) -> Result<Target, Failure> {
        Ok(Target::directory(root))
    }

    pub(crate) fn lasting_target(
        &self,
        root: &Path,
        _: &LogName,
        _: bool,
        _: &Stop,
    ) -> Result<Target, Failure> {
        self.target(root)
    }
}

#[derive(Args, Clone, Debug)]
pub(crate) struct CallArgs {
    #[arg(long, env = "PROGLOG_SERVER", value_name = "HOST:PORT", hide = true)]
    #[arg(value_parser = reject_server)]
    pub(crate) server: Option<Address>,
}

#[derive(Args, Clone, Debug)]
pub(crate) struct HttpArgs {
    #[arg(long, env = "PROGLOG_HTTP", value_name = "HOST:PORT", hide = true)]
    #[arg(value_parser = reject_http)]
    pub(crate) http: Option<Address>,
}

fn reject_server(_address: &str) -> Result<Address, String> {
    Err(sentence("--server"))
}

fn reject_http(_address: &str) -> Result<Address, String> {
    Err(sentence("--http"))
}
