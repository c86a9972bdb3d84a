//! What the command supplies to the engine: its server, and a progress bar.

use std::ops::Range;

use futures_util::future::join;
use indicatif::ProgressBar;

use crate::backup::Observer;
use crate::backup::restore::Server;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::progress;
use crate::cli::system::blocking_client::BlockingClient;
use crate::client::{CatalogVersion, ClientError};
use crate::locks::Mutex;
use crate::log::copies::backup::outcomes::SourceOutcomes;
use crate::log::copies::restore::{RestoredLog, Swap};
use crate::log::{
    FrameForm, Frames, GroupSummary, LogEntry, LogId, LogName, LogSummary, Offset, TopicSummary,
};
use crate::wire::v1::{CheckRestoreResponse, RestoreChunk};

pub(super) struct Progress<'a> {
    context: &'a Context,
    verb: &'static str,
    bar: Mutex<ProgressBar>,
}

impl Progress<'_> {
    pub(super) fn new(context: &Context, is_dry_run: bool) -> Progress<'_> {
        let verb = if is_dry_run { "checking" } else { "restoring" };
        Progress { context, verb, bar: Mutex::new(ProgressBar::hidden()) }
    }
}

impl Observer for Progress<'_> {
    fn note(&self, text: &str) {
        self.context.note(text);
    }

    fn note_topics(&self, _: &[LogEntry]) {}

    fn begin_progress(&self, n_offsets: u64) {
        *self.bar.lock() = progress::of_records(self.context, self.verb, n_offsets);
    }

    fn add_progress(&self, n_offsets: u64) {
        self.bar.lock().inc(n_offsets);
    }

    fn end_progress(&self) {
        self.bar.lock().finish_and_clear();
    }
}

impl Server for BlockingClient {
    fn check_restore(
        &self,
        logs: &[RestoredLog],
        accepts_loss: bool,
    ) -> Result<CheckRestoreResponse, ClientError> {
        self.block_on(self.client.check_restore(logs, accepts_loss))
    }

    fn begin_restore(
        &self,
        logs: &mut [RestoredLog],
        accepts_loss: bool,
    ) -> Result<Option<u64>, ClientError> {
        self.block_on(self.client.begin_restore(logs, accepts_loss))
    }

    fn append_to_restore(
        &self,
        chunk: &RestoreChunk,
        meanwhile: &mut dyn FnMut(),
    ) -> Result<Offset, ClientError> {
        self.block_on(join(self.client.append_to_restore(chunk), async { meanwhile() })).0
    }

    fn publish_restore(&self, logs: &[RestoredLog]) -> Result<(), ClientError> {
        self.block_on(self.client.publish_restore(logs))
    }

    fn replace_topics(&self, swap: &Swap) -> Result<(), ClientError> {
        self.block_on(self.client.replace_topics(swap))
    }

    fn cancel_restore(&self, topics: &[(LogName, Option<LogId>)]) -> Result<(), ClientError> {
        self.block_on(self.client.cancel_restore(topics))
    }

    fn node_names(&self) -> Result<Vec<String>, ClientError> {
        self.block_on(self.client.node_names())
    }

    fn list_groups(&self) -> Result<Vec<GroupSummary>, ClientError> {
        self.block_on(self.client.list_groups())
    }

    fn describe_topic(&self, topic: &LogName) -> Result<TopicSummary, ClientError> {
        self.block_on(self.client.describe_topic(topic))
    }

    fn describe_log(&self, log: &LogName) -> Result<LogSummary, ClientError> {
        self.block_on(self.client.describe_log(log))
    }

    fn catalog(&self, topic: &LogName) -> Result<CatalogVersion, ClientError> {
        self.block_on(self.client.catalog(Some(topic)))
    }

    fn outcomes(&self, log: &LogEntry, end: Offset) -> Result<SourceOutcomes, ClientError> {
        self.block_on(self.of(log).outcomes(log, end))
    }

    fn frames(&self, log: &LogEntry, range: Range<Offset>) -> Result<Frames, ClientError> {
        self.block_on(self.of(log).frames(range, FrameForm::Expanded))
    }

    fn start_of(&self, log: &LogEntry) -> Result<Offset, ClientError> {
        Ok(self.block_on(self.of(log).info(&[]))?.lowest)
    }

    fn first_lost(&self, log: &LogEntry) -> Result<Option<Offset>, ClientError> {
        Ok(self.block_on(self.of(log).info(&[]))?.first_lost)
    }
}
