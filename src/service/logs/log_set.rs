//! What the logs of a standalone server and those of a cluster have in common.

use std::cmp::Reverse;
use std::sync::Arc;

use crate::log::{
    Catalog, CatalogError, ConfigError, CursorStatus, CursorUpdate, Expected, LogConfig, LogEntry,
    LogError, LogId, LogName, LogSettings, LogSummary, Offset, SegmentInfo, SettingsChange,
    held_before,
};
use crate::service::LogHandle;
use crate::service::logs::leader::{Leadership, SetReply};
use crate::telemetry::{CursorStats, LogFigures, LogMetrics, LogSetStats, NamedLogStats};

/// The most logs, and the most cursors, that get series of their own.
const MAX_LABELLED: usize = 1000;

/// Named logs and cursors as a trait object. `LocalLogSet` documents the methods.
pub(crate) trait AnyLogSet: Leadership {
    fn handle<'a>(&'a self, name: &'a LogName, id: Option<LogId>) -> SetReply<'a, LogHandle>;
    fn describe<'a>(&'a self, name: &'a LogName, id: Option<LogId>) -> SetReply<'a, LogSummary>;
    fn list(
        &self,
        after: Option<LogName>,
        limit: usize,
        is_visible: IsVisible,
    ) -> SetReply<'_, Vec<LogSummary>>;
    fn create<'a>(&'a self, name: &'a LogName, settings: LogSettings) -> SetReply<'a, LogSummary>;
    fn configure<'a>(
        &'a self,
        name: &'a LogName,
        id: Option<LogId>,
        change: SettingsChange,
    ) -> SetReply<'a, LogSummary>;
    fn delete<'a>(&'a self, name: &'a LogName, id: Option<LogId>) -> SetReply<'a, ()>;
    fn cursors<'a>(
        &'a self,
        name: &'a LogName,
        id: Option<LogId>,
        only: Option<String>,
    ) -> SetReply<'a, Vec<CursorStatus>>;
    fn set_cursors(
        &self,
        updates: Vec<(LogName, Option<LogId>, CursorUpdate)>,
    ) -> SetReply<'_, Vec<CursorStatus>>;
    fn delete_cursor<'a>(
        &'a self,
        name: &'a LogName,
        id: Option<LogId>,
        cursor: String,
        expected: Expected,
    ) -> SetReply<'a, ()>;
}

pub(crate) type IsVisible = Box<dyn Fn(&LogName) -> bool + Send>;

/// Implements [`AnyLogSet`] by a type's own methods of the same names.
macro_rules! any_log_set {
    ($set:ty) => {
        impl $crate::service::AnyLogSet for $set {
            any_log_set! { @named
                handle(id: Option<LogId>) -> LogHandle;
                describe(id: Option<LogId>) -> LogSummary;
                create(settings: LogSettings) -> LogSummary;
                configure(id: Option<LogId>, change: SettingsChange) -> LogSummary;
                delete(id: Option<LogId>) -> ();
                cursors(id: Option<LogId>, only: Option<String>) -> Vec<CursorStatus>;
                delete_cursor(id: Option<LogId>, cursor: String, expected: Expected) -> ();
            }

            fn list(
                &self,
                after: Option<LogName>,
                limit: usize,
                is_visible: $crate::service::IsVisible,
            ) -> $crate::service::SetReply<'_, Vec<LogSummary>> {
                Box::pin(self.list(after, limit, is_visible))
            }

            fn set_cursors(
                &self,
                updates: Vec<(LogName, Option<LogId>, CursorUpdate)>,
            ) -> $crate::service::SetReply<'_, Vec<CursorStatus>> {
                Box::pin(self.set_cursors(updates))
            }
        }
    };
    (@named $($method:ident($($argument:ident: $kind:ty),*) -> $output:ty;)*) => {
        $(fn $method<'a>(&'a self, name: &'a LogName, $($argument: $kind),*) -> $crate::service::SetReply<'a, $output> {
            Box::pin(self.$method(name, $($argument),*))
        })*
    };
}

pub(crate) use any_log_set;

/// Rejects a limit on records above the server's own, from which its limit on requests follows.
pub(crate) fn check_record_limit(
    settings: &LogSettings,
    config: &LogConfig,
) -> Result<(), LogError> {
    let max = config.max_record_bytes;
    match settings.max_record_bytes.filter(|bytes| *bytes > max) {
        Some(bytes) => {
            Err(CatalogError::BadLogSettings(ConfigError::RecordLimit { bytes, max }).into())
        }
        None => Ok(()),
    }
}

/// Lowers the offset `before` which segments are removed, for a holding cursor. Warns if it loses records even so.
pub(crate) fn kept_for_hold(
    log: &LogName,
    segments: &[SegmentInfo],
    before: Offset,
    hold: Option<Offset>,
    hold_bytes: u64,
) -> Offset {
    let held = held_before(segments, before, hold, hold_bytes);
    let mut removed = segments.iter().take_while(|segment| segment.next_offset <= held);
    if let Some(hold) = hold.filter(|hold| removed.any(|segment| segment.next_offset > *hold)) {
        let log = log.as_str();
        tracing::warn!(log, %hold, "a holding cursor is more than --hold-bytes behind: records are removed unread");
    }
    held
}

/// The metrics of the first logs by name, and of the cursors with the most lag. The functions return `None` for a log
/// that can't be read.
pub(crate) fn log_set_stats(
    catalog: &Catalog,
    n_open: u64,
    figures_of: impl Fn(&LogEntry) -> Option<(LogFigures, Option<Arc<LogMetrics>>)>,
    next_of: impl Fn(&LogEntry) -> Option<Offset>,
) -> LogSetStats {
    let mut cursors = Vec::new();
    for entry in catalog.logs().filter(|entry| entry.cursors().next().is_some()) {
        let Some(next) = next_of(entry) else { continue };
        cursors.extend(entry.cursors().map(|cursor| CursorStats {
            log: (!entry.name.is_default()).then(|| entry.name.to_string()),
            name: cursor.name.clone(),
            offset: cursor.offset.0,
            lag_records: next.0.saturating_sub(cursor.offset.0),
        }));
    }
    cursors.sort_by_key(|cursor| Reverse(cursor.lag_records));
    cursors.truncate(MAX_LABELLED);
    let of_log = |entry: &LogEntry| {
        let (figures, metrics) = figures_of(entry).unzip();
        NamedLogStats { name: entry.name.to_string(), figures, metrics: metrics.flatten() }
    };
    let named = catalog.logs().filter(|entry| !entry.name.is_default());
    let logs = named.take(MAX_LABELLED).map(of_log).collect();
    LogSetStats { n_logs: catalog.n_named(), n_open, is_catalog_damaged: false, logs, cursors }
}
