//! The requests that a restore makes of a server.

use std::ops::Range;
use std::time::Duration;

use crate::client::{CatalogVersion, ClientError};
use crate::log::copies::backup::log_copy::SourceOutcomes;
use crate::log::copies::restore::{RestoredLog, Swap};
use crate::log::{
    Frames, GroupSummary, LogEntry, LogId, LogName, LogSummary, Offset, TopicSummary,
};
use crate::wire::v1::{CheckRestoreResponse, RestoreChunk};

/// A server or a cluster. Each request blocks, and does what the method of [`Client`](crate::client::Client) with its
/// name does. A `LogEntry` stands for the log with its id.
pub(crate) trait Server {
    fn check_restore(
        &self,
        logs: &[RestoredLog],
        accepts_loss: bool,
    ) -> Result<CheckRestoreResponse, ClientError>;

    fn begin_restore(
        &self,
        logs: &mut [RestoredLog],
        accepts_loss: bool,
    ) -> Result<Option<u64>, ClientError>;

    /// Calls `meanwhile` once, while the chunk is in flight.
    fn append_to_restore(
        &self,
        chunk: &RestoreChunk,
        meanwhile: &mut dyn FnMut(),
    ) -> Result<Offset, ClientError>;

    fn publish_restore(&self, logs: &[RestoredLog]) -> Result<(), ClientError>;

    fn replace_topics(&self, swap: &Swap) -> Result<(), ClientError>;

    fn cancel_restore(&self, topics: &[(LogName, Option<LogId>)]) -> Result<(), ClientError>;

    fn node_names(&self) -> Result<Vec<String>, ClientError>;

    fn list_groups(&self) -> Result<Vec<GroupSummary>, ClientError>;

    fn describe_topic(&self, topic: &LogName) -> Result<TopicSummary, ClientError>;

    fn describe_log(&self, log: &LogName) -> Result<LogSummary, ClientError>;

    fn catalog(&self, topic: &LogName) -> Result<CatalogVersion, ClientError>;

    fn outcomes(&self, log: &LogEntry, end: Offset) -> Result<SourceOutcomes, ClientError>;

    /// The first frames of a range, with one for each record.
    fn frames(&self, log: &LogEntry, range: Range<Offset>) -> Result<Frames, ClientError>;

    /// The log start offset.
    fn start_of(&self, log: &LogEntry) -> Result<Offset, ClientError>;

    /// The first offset that the log has lost before its oldest segment, if it has lost any.
    fn first_lost(&self, log: &LogEntry) -> Result<Option<Offset>, ClientError>;

    /// Gives the server time before a request is repeated.
    fn wait(&self, time: Duration) {
        std::thread::sleep(time);
    }
}
