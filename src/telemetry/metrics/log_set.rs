//! The series of each log, each cursor and each consumer group. The default log's series have no label `log`.

use std::collections::BTreeMap;
use std::fmt::{self, Debug, Formatter};
use std::sync::Arc;

use super::collectors::{Labels, LogFigures, Scrape};
use super::log::{LogMetrics, PackFigures};
use super::transactions::TransactionStats;

/// The named logs and the cursors of a server at one moment.
#[derive(Debug, Default)]
pub(crate) struct LogSetStats {
    pub(crate) n_logs: u64,
    pub(crate) n_open: u64,
    pub(crate) producer_table_bytes: u64,
    pub(crate) is_catalog_damaged: bool,
    /// The size of the catalog and its limit; `None` if it is damaged.
    pub(crate) catalog_bytes: Option<(u64, u64)>,
    /// `None` if the catalog is damaged.
    pub(crate) access: Option<AccessStats>,
    pub(crate) logs: Vec<NamedLogStats>,
    pub(crate) cursors: Vec<CursorStats>,
    pub(crate) groups: Vec<GroupStats>,
    /// The names and sizes of the topics whose restore hasn't finished.
    pub(crate) restores: Vec<(String, u64)>,
    /// `None` if the catalog is damaged.
    pub(crate) transactions: Option<TransactionStats>,
}

/// The ACL rules and users in the catalog.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct AccessStats {
    pub(crate) n_rules: usize,
    pub(crate) n_users: usize,
    pub(crate) n_bytes: usize,
}

impl AccessStats {
    fn encode(self, out: &mut Scrape<'_>) -> fmt::Result {
        let help = "The stored ACL rules, of at most 10,000";
        out.gauge("proglog_stored_acl_rules", help, self.n_rules as f64)?;
        let help = "The stored users, of at most 2,500";
        out.gauge("proglog_stored_users", help, self.n_users as f64)?;
        let help = "The size of the stored ACL rules and users; additions fail beyond 2 MiB";
        out.gauge("proglog_stored_access_bytes", help, self.n_bytes as f64)
    }
}

#[derive(Debug)]
pub(crate) struct NamedLogStats {
    pub(crate) name: String,
    /// `None` if the log can't be read.
    pub(crate) figures: Option<LogFigures>,
    /// The offsets from the stable one to the end. `None` if the log has never been in a transaction.
    pub(crate) n_unstable: Option<u64>,
    pub(crate) metrics: Option<Arc<LogMetrics>>,
}

impl NamedLogStats {
    fn labels(&self) -> Labels<'_> {
        vec![("log", &*self.name)]
    }
}

#[derive(Debug)]
pub(crate) struct CursorStats {
    /// `None` for the default log.
    pub(crate) log: Option<String>,
    pub(crate) name: String,
    pub(crate) offset: u64,
    pub(crate) lag_records: u64,
}

/// A consumer group in one topic. A value is `None` if an unreadable partition leaves it unknown.
#[derive(Debug)]
pub(crate) struct GroupStats {
    pub(crate) group: String,
    pub(crate) n_members: u64,
    pub(crate) topic: String,
    pub(crate) lag_records: Option<u64>,
    pub(crate) is_behind_retention: Option<bool>,
}

/// Reads a current value.
type Probe<T> = Box<dyn Fn() -> Option<T> + Send + Sync>;

/// Where the values come from, once the logs are open.
#[derive(Default)]
pub(super) struct LogProbes {
    pub(super) default: Option<Probe<LogFigures>>,
    pub(super) set: Option<Probe<LogSetStats>>,
}

impl Debug for LogProbes {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str("LogProbes")
    }
}

impl LogProbes {
    pub(super) fn encode(&self, of_default: &LogMetrics, out: &mut Scrape<'_>) -> fmt::Result {
        let default = self.default.as_ref().and_then(|probe| probe());
        let set = self.set.as_ref().and_then(|probe| probe());

        let mut metrics = vec![(Labels::new(), of_default)];
        let mut figures = Vec::from_iter(default.map(|it| (Labels::new(), Some(it))));
        for log in set.iter().flat_map(|set| &set.logs) {
            metrics.extend(log.metrics.as_deref().map(|it| (log.labels(), it)));
            figures.push((log.labels(), log.figures));
        }

        encode_counters(out, &metrics)?;
        encode_figures(out, &figures)?;
        let packed =
            metrics.into_iter().filter_map(|(labels, it)| Some((labels, (*it.packing.lock())?)));
        encode_packing(out, &Vec::from_iter(packed))?;
        let help = "1 if appends are accepted. 0 if the log is damaged, a write has failed, the disk is full or \
            nearly full, or the server is stopping; `/readyz` gives the reason";
        out.gauges("proglog_writable", help, &figures, |log| {
            Some(log.is_some_and(|it| it.is_writable).into())
        })?;

        set.as_ref().map_or(Ok(()), |set| encode_set(out, set))
    }
}

fn encode_counters(out: &mut Scrape<'_>, logs: &[(Labels<'_>, &LogMetrics)]) -> fmt::Result {
    let help = "Records acknowledged";
    out.counters("proglog_append_records", help, logs, |it| it.own.append_records.get())?;
    let help = "Bytes of values, keys and headers of acknowledged records";
    out.counters("proglog_append_bytes", help, logs, |it| it.own.append_bytes.get())?;
    let help = "Records read";
    out.counters("proglog_read_records", help, logs, |it| it.own.read_records.get())?;
    let help = "Bytes of values, keys and headers of records read";
    out.counters("proglog_read_bytes", help, logs, |it| it.own.read_bytes.get())?;
    let help = "Damaged places found when the log was opened, plus reads of damaged records. `proglog verify` \
        lists them";
    out.counters("proglog_corrupt_records", help, logs, |it| it.corrupt_records.get())
}

fn encode_figures(out: &mut Scrape<'_>, logs: &[(Labels<'_>, Option<LogFigures>)]) -> fmt::Result {
    let help = "The offset of the oldest record that is still kept";
    out.gauges("proglog_lowest_offset", help, logs, |log| log.map(|it| it.lowest_offset as f64))?;
    let help = "The offset the next append will get. While a transaction is open, `info` shows the lower stable offset";
    out.gauges("proglog_next_offset", help, logs, |log| log.map(|it| it.next_offset as f64))?;
    let help = "Segments of the log";
    out.gauges("proglog_segments", help, logs, |log| log.map(|it| it.n_segments as f64))?;
    let help = "Bytes of records in the store files, as they are encoded on disk";
    out.gauges("proglog_store_bytes", help, logs, |log| log.map(|it| it.store_bytes as f64))
}

fn encode_packing(out: &mut Scrape<'_>, logs: &[(Labels<'_>, PackFigures)]) -> fmt::Result {
    let help = "Bytes that wait for compression or compaction, and don't count towards the size limit yet. It is 0 \
        unless the log exceeds that limit, and packing fails or they exceed both 32 MiB and half of the limit";
    out.gauges("proglog_pack_backlog_bytes", help, logs, |it| Some(it.backlog_bytes as f64))?;
    let help = "Bytes that wait for compaction or, if the log is only compressed, for compression";
    out.gauges("proglog_pack_dirty_bytes", help, logs, |it| Some(it.dirty_bytes as f64))?;
    let help = "How many more bytes the records in packs would take in plain segments";
    out.gauges("proglog_pack_saved_bytes", help, logs, |it| Some(it.saved_bytes as f64))?;
    let help = "When the newest pack was written";
    out.gauges("proglog_pack_last_pass_timestamp_seconds", help, logs, |it| {
        Some((it.last_pass_us? / 1_000_000) as f64)
    })?;
    let help = "Failed attempts to compact or compress the log";
    out.counters("proglog_pack_failures", help, logs, |it| it.n_failures)
}

fn encode_set(out: &mut Scrape<'_>, set: &LogSetStats) -> fmt::Result {
    out.gauge("proglog_logs", "Named logs", set.n_logs as f64)?;
    out.gauge("proglog_open_logs", "Named logs whose files are open", set.n_open as f64)?;
    let help = "The memory in which logs remember idempotency keys and producers. Above 256 MiB, the server unloads \
        the tables that have been idle for a minute, and warns if that isn't enough";
    out.gauge("proglog_producer_table_bytes", help, set.producer_table_bytes as f64)?;
    let help = "1 if the catalog can't be read, which stops named logs, cursors and retention";
    out.flag("proglog_catalog_damaged", help, set.is_catalog_damaged)?;
    if let Some((n_bytes, max_bytes)) = set.catalog_bytes {
        let help = "The size of the catalog of logs, cursors and groups";
        out.gauge("proglog_catalog_bytes", help, n_bytes as f64)?;
        let help = "The limit on the size of the catalog";
        out.gauge("proglog_catalog_limit_bytes", help, max_bytes as f64)?;
    }
    if let Some(access) = set.access {
        access.encode(out)?;
    }
    encode_restores(out, &set.restores)?;
    encode_transactions(out, set)?;
    encode_groups(out, &set.groups)?;
    encode_cursors(out, &set.cursors)
}

fn encode_cursors(out: &mut Scrape<'_>, cursors: &[CursorStats]) -> fmt::Result {
    let cursors = &Vec::from_iter(cursors.iter().map(|cursor| {
        let log = cursor.log.as_deref().map(|log| ("log", log));
        (Vec::from_iter(log.into_iter().chain([("cursor", &*cursor.name)])), cursor)
    }));
    let help = "The next offset that a cursor reads";
    out.gauges("proglog_cursor_offset", help, cursors, |it| Some(it.offset as f64))?;
    let help = "Consumer lag: records from a cursor to the end of its log";
    out.gauges("proglog_cursor_lag_records", help, cursors, |it| Some(it.lag_records as f64))
}

fn encode_restores(out: &mut Scrape<'_>, restores: &[(String, u64)]) -> fmt::Result {
    let sizes = Vec::from_iter(restores.iter().map(|(topic, n)| (vec![("topic", &**topic)], *n)));
    let help = "The size of a topic that is hidden until `topics restore` has finished. If that command no longer \
        runs, repeat it, or free the space with its flag `--cancel`";
    out.gauges("proglog_unfinished_restore_bytes", help, &sizes, |n_bytes| Some(*n_bytes as f64))
}

fn encode_transactions(out: &mut Scrape<'_>, set: &LogSetStats) -> fmt::Result {
    set.transactions.iter().try_for_each(|transactions| transactions.encode(out))?;
    let logs = Vec::from_iter(set.logs.iter().map(|log| (log.labels(), log)));
    let help = "Records from the stable offset to the end, which can't be read until a transaction ends. A log has \
        this series only once it has been in a transaction";
    out.gauges("proglog_unstable_records", help, &logs, |log| Some(log.n_unstable? as f64))
}

fn encode_groups(out: &mut Scrape<'_>, groups: &[GroupStats]) -> fmt::Result {
    let topics = groups.iter().map(|it| (vec![("group", &*it.group), ("topic", &*it.topic)], it));
    let topics = &Vec::from_iter(topics);
    let help = "Records of a topic that a consumer group has yet to read; absent while one of its partitions \
        can't be read";
    out.gauges("proglog_group_lag_records", help, topics, |it| Some(it.lag_records? as f64))?;
    let help = "1 if records of a topic were removed before a consumer group had read them";
    out.gauges("proglog_group_behind_retention", help, topics, |it| {
        it.is_behind_retention.map(f64::from)
    })?;

    let members = groups.iter().map(|it| (vec![("group", &*it.group)], it.n_members));
    let members = &Vec::from_iter(BTreeMap::from_iter(members));
    let help = "Members of a consumer group";
    out.gauges("proglog_group_members", help, members, |n| Some(*n as f64))
}
