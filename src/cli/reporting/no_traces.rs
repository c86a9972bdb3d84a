//! Replaces `traces` in a build with only the feature `directory`: nothing is exported.

use tracing_subscriber::layer::Identity;

/// The target of the log's spans, which diagnostics leave out.
pub(crate) const SPANS: &str = "proglog::spans";

/// An exporter. There is none.
#[derive(Debug)]
pub(crate) enum Traces {}

pub(crate) fn start() -> (Option<Traces>, Vec<String>) {
    (None, Vec::new())
}

impl Traces {
    pub(crate) fn layer(&self) -> Identity {
        match *self {}
    }

    pub(crate) fn finish(self) {
        match self {}
    }
}
