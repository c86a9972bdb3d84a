//! The calls that rules make, and one adapter for each interface. An adapter translates; it neither retries nor checks.

mod client;
mod engine;
mod groups;
mod grpc;
mod http;
mod kafka;

use std::sync::LazyLock;

use proglog::log::{CursorStatus, CursorUpdate, LogError, LogName, LogSettings, LogSummary};
use tokio::runtime::Runtime;

pub(crate) use self::client::RustClient;
pub(crate) use self::engine::Engine;
pub(crate) use self::groups::{Group, Groups};
pub(crate) use self::grpc::Grpc;
pub(crate) use self::http::Http;
pub(crate) use self::kafka::Kafka;
use crate::waiting::PATIENCE;

/// A result, or the code of the error.
pub(crate) type Coded<T> = Result<T, String>;

fn log_name(name: &str) -> Coded<LogName> {
    LogName::new(name).map_err(|error| LogError::from(error).code().to_owned())
}

/// A tailing reader. Each call waits for the next value.
pub(crate) type Tail<'a> = Box<dyn FnMut() -> Coded<Vec<u8>> + 'a>;

/// Something that rules need, and that an interface may be unable to express.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Feature {
    /// Named logs and cursors.
    Catalog,
    Topics,
    ExpectedOffsets,
    /// Reading exactly one record, so that the next offset is out of range.
    SingleReads,
    Truncation,
    /// Truncation, retention and holds that go by whole segments, and by their size on the disk.
    Segments,
    /// Truncation that stops at the start of a segment.
    CoarseTruncation,
    Paging,
    ChangingSettings,
    /// Turning compaction on for a log that has records. Rules do that through Kafka's protocol.
    StartingCompaction,
    LogIds,
    /// Rejecting a change of a cursor: by an expected offset, because it is beyond the end, or has no cursor to delete.
    CheckedCursors,
    /// Setting several cursors in one step.
    AtomicCursors,
    SettingHolds,
    Producers,
    /// Idempotency keys, `not_before`, and being told of a duplicate.
    RetryExtensions,
    /// Rejecting an unknown producer that doesn't start at sequence 0.
    CheckedFirstSequences,
    /// Rejecting a limit on records that is above the server's own.
    CheckedRecordLimits,
    /// Listing, describing, resetting and deleting consumer groups.
    Groups,
}

/// The log of a call.
#[derive(Clone, Debug)]
pub(crate) struct Target {
    pub(crate) name: String,
    /// The id that the log has to have.
    pub(crate) id: Option<String>,
}

impl Target {
    pub(crate) fn named(name: &str) -> Target {
        Target { name: name.to_owned(), id: None }
    }

    pub(crate) fn default_log() -> Target {
        Target::named("@default")
    }

    fn is_default_log(&self) -> bool {
        self.name == Target::default_log().name
    }
}

/// The sender of an idempotent append.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Sender {
    Producer { id: u64, epoch: u16, sequence: u32 },
    Key(u64),
}

/// The conditions of an append.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Conditions {
    pub(crate) expected_offset: Option<u64>,
    pub(crate) sender: Option<Sender>,
    pub(crate) not_before: Option<u64>,
}

impl From<Sender> for Conditions {
    fn from(sender: Sender) -> Conditions {
        Conditions { sender: Some(sender), ..Conditions::default() }
    }
}

/// The acknowledgement of an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ack {
    /// The first and the last one.
    pub(crate) offsets: (u64, u64),
    pub(crate) is_duplicate: bool,
}

/// The description of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Summary {
    pub(crate) name: String,
    pub(crate) id: String,
    pub(crate) settings: LogSettings,
    /// The lowest and the next offset.
    pub(crate) bounds: (u64, u64),
}

impl From<LogSummary> for Summary {
    fn from(log: LogSummary) -> Summary {
        Summary {
            name: log.name.to_string(),
            id: log.id.to_string(),
            settings: log.settings,
            bounds: (log.lowest.0, log.next.0),
        }
    }
}

/// A new value for one setting; `None` unsets it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Setting(pub(crate) &'static str, pub(crate) Option<u64>);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Cursor {
    pub(crate) name: String,
    pub(crate) offset: u64,
    pub(crate) lag: u64,
    pub(crate) note: String,
    pub(crate) hold: bool,
}

impl From<CursorStatus> for Cursor {
    fn from(CursorStatus { cursor, lag, .. }: CursorStatus) -> Cursor {
        let offset = cursor.offset.0;
        Cursor { name: cursor.name, offset, lag, note: cursor.note, hold: cursor.hold }
    }
}

/// An interface to the logs of a deployment. A call that it lacks panics, so a rule can't skip it unnoticed.
pub(crate) trait Interface: Sync {
    /// The features that it can't express, with the reasons.
    fn lacks(&self) -> &'static [(Feature, &'static str)];

    /// Its own spelling of a stable error code.
    fn spelling(&self, code: &str) -> String {
        code.to_owned()
    }

    /// The bytes that it adds to each record, and that count towards the limit.
    fn overhead_bytes(&self) -> usize {
        0
    }

    fn append(&self, log: &Target, values: &[&[u8]], conditions: Conditions) -> Coded<Ack>;

    fn read(&self, log: &Target, offset: u64) -> Coded<Vec<u8>>;

    /// Returns the offsets and values from `from` up to, not including, `to`.
    fn range(&self, log: &Target, from: u64, to: u64) -> Coded<Vec<(u64, Vec<u8>)>>;

    fn tail(&self, log: &Target, from: u64) -> Tail<'_>;

    /// Waits until the log has a record at this offset, and returns its value.
    fn wait_for(&self, log: &Target, offset: u64) -> Coded<Vec<u8>> {
        self.tail(log, offset)()
    }

    /// Returns the lowest and the next offset.
    fn bounds(&self, log: &Target) -> Coded<(u64, u64)>;

    /// Returns the new lowest offset.
    fn truncate(&self, _log: &Target, _before: u64) -> Coded<u64> {
        lacking(Feature::Truncation)
    }

    fn create(&self, _name: &str, _settings: LogSettings) -> Coded<Summary> {
        lacking(Feature::Catalog)
    }

    fn describe(&self, _name: &str) -> Coded<Summary> {
        lacking(Feature::Catalog)
    }

    /// Returns the names of all logs.
    fn list(&self) -> Vec<String> {
        self.page(None, 1000).0
    }

    /// Returns the names of a page, and the name after which the next page begins.
    fn page(&self, _after: Option<&str>, _limit: u32) -> (Vec<String>, Option<String>) {
        lacking(Feature::Paging)
    }

    fn configure(&self, _log: &Target, _setting: Setting) -> Coded<Summary> {
        lacking(Feature::ChangingSettings)
    }

    fn delete(&self, _log: &Target) -> Coded<()> {
        lacking(Feature::Catalog)
    }

    fn topics(&self) -> &dyn Topics {
        lacking(Feature::Topics)
    }

    /// Returns all cursors of a log, or only one.
    fn cursors(&self, _log: &Target, _only: Option<&str>) -> Coded<Vec<Cursor>> {
        lacking(Feature::Catalog)
    }

    fn set_cursors(&self, _updates: &[(Target, CursorUpdate)]) -> Coded<Vec<Cursor>> {
        lacking(Feature::Catalog)
    }

    fn delete_cursor(&self, _log: &Target, _name: &str, _expected: Option<u64>) -> Coded<()> {
        lacking(Feature::Catalog)
    }

    fn groups(&self) -> &dyn Groups {
        lacking(Feature::Groups)
    }
}

/// The calls of an interface about all logs of a topic.
pub(crate) trait Topics {
    fn create_topic(&self, name: &str, n_partitions: u32, settings: LogSettings) -> Coded<()>;

    fn grow_topic(&self, name: &str, n_partitions: u32) -> Coded<()>;

    fn configure_topic(&self, _name: &str, _setting: Setting) -> Coded<()> {
        lacking(Feature::ChangingSettings)
    }

    fn delete_topic(&self, name: &str) -> Coded<()>;

    fn n_partitions(&self, name: &str) -> Coded<u32>;

    fn topic_names(&self) -> Vec<String>;
}

fn lacking(feature: Feature) -> ! {
    panic!("the rule has to declare that it needs {feature:?}")
}

/// Runs async work on the runtime that all tests share. Rules themselves are plain functions on threads.
pub(crate) fn block_on<T>(work: impl Future<Output = T>) -> T {
    static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| Runtime::new().expect("a runtime"));
    RUNTIME.block_on(async { tokio::time::timeout(PATIENCE, work).await.expect("done in time") })
}

/// Returns the settings as numbers: the age in milliseconds, the bytes of the log, of a segment and of a record.
fn to_numbers(settings: LogSettings) -> [Option<u64>; 4] {
    let age_ms = settings.retain_age.map(|age| age.as_millis() as u64);
    [age_ms, settings.retain_bytes, settings.segment_bytes, settings.max_record_bytes]
}

fn from_numbers(numbers: [Option<u64>; 4]) -> LogSettings {
    let [age_ms, retain_bytes, segment_bytes, max_record_bytes] = numbers;
    let mut settings = LogSettings::default();
    settings.retain_age = age_ms.map(std::time::Duration::from_millis);
    settings.retain_bytes = retain_bytes;
    settings.segment_bytes = segment_bytes;
    settings.max_record_bytes = max_record_bytes;
    settings
}
