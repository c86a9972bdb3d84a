//! Exports the offsets and sizes of a server's logs, the lag of their cursors, and its transactions, as metrics.

use std::cmp::Reverse;
use std::sync::Arc;

use super::backend::{LogTable, ServedLog};
use super::bucket::retention::offsets_and_gaps;
use super::logs::staged_sizes;
use super::transactions::coordinator::TransactionCoordinator;
use crate::log::{Catalog, Cursor, GroupReader, LogEntry};
use crate::telemetry::{
    AccessStats, CursorStats, GroupStats, LogFigures, LogSetStats, Metrics, NamedLogStats,
    TransactionStats,
};
use crate::text::time::now_us;

/// The most logs, the most cursors, and the most pairs of a group and a topic, that get series of their own.
const MAX_LABELLED: usize = 1000;

/// Exports all logs of a table, until it is dropped.
pub(crate) fn export(
    table: &Arc<impl LogTable + 'static>,
    coordinator: &Arc<TransactionCoordinator>,
    metrics: &Metrics,
) {
    let weak = Arc::downgrade(table);
    metrics.watch_log(move || {
        let table = weak.upgrade()?;
        let default = table.log(&LogEntry::default()).ok()?;
        Some(figures(&*default, table.accepts_appends()))
    });
    let weak = Arc::downgrade(table);
    let coordinator = Arc::clone(coordinator);
    metrics.watch_log_set(move || Some(stats(&*weak.upgrade()?, &coordinator)));
}

pub(super) fn figures(log: &dyn ServedLog, accepts_appends: bool) -> LogFigures {
    let offsets = log.log_start()..log.offsets().end;
    let segments = log.segments();
    LogFigures {
        lowest_offset: offsets.start.0,
        next_offset: offsets.end.0,
        n_segments: segments.len() as u64,
        store_bytes: segments.iter().map(|segment| segment.store_bytes).sum(),
        is_writable: accepts_appends && log.problem().is_none(),
    }
}

/// The metrics of the first logs by name, and of the cursors with the most lag.
fn stats(table: &dyn LogTable, coordinator: &TransactionCoordinator) -> LogSetStats {
    let n_open = table.n_open() as u64;
    let producer_table_bytes = table.producer_table_bytes();
    let Ok(catalog) = table.refresh_catalog() else {
        return LogSetStats {
            n_open,
            producer_table_bytes,
            is_catalog_damaged: true,
            ..LogSetStats::default()
        };
    };

    let mut cursors = Vec::new();
    for entry in catalog.logs().filter(|entry| entry.cursors().next().is_some()) {
        let Ok((offsets, gaps)) = offsets_and_gaps(table, entry) else { continue };
        let lag = |cursor: &Cursor| gaps.n_records(cursor.offset..offsets.end);
        cursors.extend(entry.cursors().map(|cursor| (lag(cursor), &entry.name, cursor)));
    }
    cursors.sort_by_key(|(lag, ..)| Reverse(*lag));
    let cursors = cursors.into_iter().take(MAX_LABELLED);
    let cursors = Vec::from_iter(cursors.map(|(lag_records, log, cursor)| CursorStats {
        log: (!log.is_default()).then(|| log.to_string()),
        name: cursor.name.clone(),
        offset: cursor.offset.0,
        lag_records,
    }));

    let accepts_appends = table.accepts_appends();
    let of_log = |entry: &LogEntry| {
        let log = table.log(entry).ok();
        NamedLogStats {
            name: entry.name.to_string(),
            figures: log.as_deref().map(|log| figures(log, accepts_appends)),
            n_unstable: log.as_deref().filter(|_| !entry.numbers.is_unused()).map(n_unstable),
            metrics: log.and_then(|log| log.meter().metrics().cloned()),
        }
    };
    let named = catalog.logs().filter(|entry| !entry.name.is_default());
    let logs = named.take(MAX_LABELLED).map(of_log).collect();

    let restores = staged_sizes(table, &catalog).into_iter().take(MAX_LABELLED);
    LogSetStats {
        restores: restores.map(|(topic, n_bytes)| (topic.to_string(), n_bytes)).collect(),
        n_logs: catalog.n_named(),
        n_open,
        producer_table_bytes,
        is_catalog_damaged: false,
        catalog_bytes: Some(catalog.usage_bytes()),
        access: Some(AccessStats {
            n_rules: catalog.access().n_rules(),
            n_users: catalog.access().n_users(),
            n_bytes: catalog.access().n_bytes(),
        }),
        logs,
        cursors,
        groups: group_stats(table, &catalog),
        transactions: Some(transaction_stats(&catalog, coordinator)),
    }
}

/// The distance from a log's stable offset to its end.
fn n_unstable(log: &dyn ServedLog) -> u64 {
    let end = log.offsets().end;
    end.0.saturating_sub(log.stable_offset().0)
}

fn transaction_stats(catalog: &Catalog, coordinator: &TransactionCoordinator) -> TransactionStats {
    let open = || catalog.open_transactions().filter_map(|(_, state)| state.open.as_ref());
    let oldest_us = open().map(|open| open.started_us).min();
    let age_us = oldest_us.map_or(0, |started_us| now_us().saturating_sub(started_us));
    TransactionStats {
        n_ids: catalog.n_transactional_ids(),
        n_open: open().count() as u64,
        oldest_seconds: age_us as f64 / 1e6,
        n_ended: coordinator.n_ended(),
    }
}

/// The metrics of groups by topic. Groups with members come first, so that abandoned ones never displace them.
fn group_stats(table: &dyn LogTable, catalog: &Catalog) -> Vec<GroupStats> {
    let offsets_of = |entry: &LogEntry| offsets_and_gaps(table, entry);
    let mut reader = GroupReader::new(catalog, &offsets_of, &|_| true);
    let mut stats = Vec::new();
    for name in catalog.group_names("") {
        let group = reader.summary(name);
        for topic in group.topics {
            let is_readable = reader.is_readable(&topic.topic);
            let is_behind = topic.is_behind_retention;
            stats.push(GroupStats {
                group: group.name.clone(),
                n_members: group.n_members,
                topic: topic.topic,
                lag_records: is_readable.then_some(topic.lag),
                is_behind_retention: (is_readable || is_behind).then_some(is_behind),
            });
        }
    }
    stats.sort_by_key(|stats| Reverse((stats.n_members > 0, stats.lag_records)));
    stats.truncate(MAX_LABELLED);
    stats
}
