//! Logs that make large responses, for the tests that every method of every interface counts its response.

use std::sync::Arc;
use std::time::Duration;

use tempfile::TempDir;

use super::response_budget::{MAX_SMALL_BYTES, ResponseBudget};
use crate::log::{
    CursorUpdate, DEFAULT_MAX_RECORD_BYTES, Log, LogConfig, LogName, LogSettings, Offset,
};
use crate::server::ServerConfig;
use crate::service::{Batch, LocalLogSetConfig, LogRegistry, NewRecord};
use crate::testing::standalone::LocalLogSet;

/// The time after which a test fails, whatever it waits for.
pub(crate) const MAX_WAIT: Duration = Duration::from_secs(30);

/// The name of the named log.
pub(crate) const LOG: &str = "large";

/// The cursors of that log are named by their numbers.
pub(crate) const N_CURSORS: usize = 40;

/// The default log and [`LOG`]. Each has one long record, followed by 2 MB of short ones.
pub(crate) struct LargeLogs {
    pub(crate) registry: Arc<LogRegistry>,
    pub(crate) config: ServerConfig,
    _dir: TempDir,
}

impl LargeLogs {
    pub(crate) async fn new() -> LargeLogs {
        let dir = tempfile::tempdir().expect("a directory");
        let log = Log::open(dir.path(), LogConfig::default()).expect("a log");
        let set = LocalLogSet::start(log, LocalLogSetConfig::default(), None).expect("threads");
        let set = Arc::new(set);
        let registry = Arc::new(LogRegistry::default());
        set.offer(&registry);
        let name = LogName::new(LOG).expect("a name");
        set.create(&name, LogSettings::default()).await.expect("a new log");
        for name in [&LogName::default(), &name] {
            let lengths = std::iter::once(200_000).chain([1000; 2000]);
            let records = lengths.map(|length| NewRecord::new(vec![b'x'; length])).collect();
            let log = registry.get(name, None).await.expect("the log");
            let pending = log.submit(Batch { records, expected_offset: None }).await;
            pending.expect("capacity").await.expect("an append");
        }
        let cursor = |number: usize| {
            let update = CursorUpdate::new(number.to_string(), Offset(0));
            (name.clone(), None, CursorUpdate { note: Some("x".repeat(4000)), ..update })
        };
        set.set_cursors((0..N_CURSORS).map(cursor).collect()).await.expect("cursors");
        let config = ServerConfig::for_records_of(DEFAULT_MAX_RECORD_BYTES);
        LargeLogs { registry, config, _dir: dir }
    }
}

/// The size that a test expects of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Size {
    Small,
    /// Beyond [`MAX_SMALL_BYTES`].
    Large,
}

impl Size {
    /// Checks the only response that is unread: if it is large, it has to be counted, and only once.
    pub(crate) fn check(self, method: &str, n_bytes: usize, budget: &ResponseBudget) {
        assert_eq!(n_bytes > MAX_SMALL_BYTES, self == Size::Large, "{method}: {n_bytes} bytes");
        let n_reserved = budget.reserved_bytes();
        let is_counted = (n_bytes - n_bytes / 10..2 * n_bytes).contains(&n_reserved);
        assert!(self == Size::Small || is_counted, "{method}: {n_reserved} of {n_bytes} bytes");
    }
}
