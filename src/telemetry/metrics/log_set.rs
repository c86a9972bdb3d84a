//! The series of each log, each cursor and each consumer group. The default log's series have no label `log`.

use std::collections::BTreeMap;
use std::fmt::{self, Debug, Formatter};
use std::sync::Arc;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::MetricType;

use super::collectors::{Labels, LogFigures, Probe, family, gauge};
use super::log::{LogMetrics, PackFigures};
use super::transactions::TransactionStats;
use crate::locks::Mutex;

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
    fn encode(self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let help = "The stored ACL rules, of at most 10,000";
        gauge(encoder, "proglog_stored_acl_rules", help, self.n_rules as f64)?;
        let help = "The stored users, of at most 2,500";
        gauge(encoder, "proglog_stored_users", help, self.n_users as f64)?;
        let help = "The size of the stored ACL rules and users; additions fail beyond 2 MiB";
        gauge(encoder, "proglog_stored_access_bytes", help, self.n_bytes as f64)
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

/// Where the values come from, once the logs are open.
#[derive(Default)]
pub(super) struct LogProbes {
    pub(super) default: Option<Probe<Option<LogFigures>>>,
    pub(super) set: Option<Probe<Option<LogSetStats>>>,
}

impl Debug for LogProbes {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str("LogProbes")
    }
}

#[derive(Debug)]
pub(super) struct LogCollector {
    pub(super) default: LogMetrics,
    pub(super) probes: Arc<Mutex<LogProbes>>,
}

type Family<T, Value = u64> = (&'static str, &'static str, fn(&T) -> Value);

const COUNTERS: [Family<LogMetrics>; 5] = [
    ("proglog_append_records", "Records acknowledged", |log| log.append_records.get()),
    ("proglog_append_bytes", "Bytes of values, keys and headers of acknowledged records", |log| {
        log.append_bytes.get()
    }),
    ("proglog_read_records", "Records read", |log| log.read_records.get()),
    ("proglog_read_bytes", "Bytes of values, keys and headers of records read", |log| {
        log.read_bytes.get()
    }),
    (
        "proglog_corrupt_records",
        "Damaged places found when the log was opened, plus reads of damaged records. `proglog verify` lists them",
        |log| log.corrupt_records.get(),
    ),
];

const GAUGES: [Family<LogFigures>; 4] = [
    ("proglog_lowest_offset", "The offset of the oldest record that is still kept", |log| {
        log.lowest_offset
    }),
    (
        "proglog_next_offset",
        "The offset the next append will get. While a transaction is open, `info` shows the lower stable offset",
        |log| log.next_offset,
    ),
    ("proglog_segments", "Segments of the log", |log| log.n_segments),
    (
        "proglog_store_bytes",
        "Bytes of records in the store files, as they are encoded on disk",
        |log| log.store_bytes,
    ),
];

const PACKING: [(Family<PackFigures, Option<u64>>, MetricType); 5] = [
    (
        (
            "proglog_pack_backlog_bytes",
            "Bytes that wait for compression or compaction, and don't count towards the size limit yet. It is 0 unless \
             the log exceeds that limit, and packing fails or they exceed both 32 MiB and half of the limit",
            |log| Some(log.backlog_bytes),
        ),
        MetricType::Gauge,
    ),
    (
        (
            "proglog_pack_dirty_bytes",
            "Bytes that wait for compaction or, if the log is only compressed, for compression",
            |log| Some(log.dirty_bytes),
        ),
        MetricType::Gauge,
    ),
    (
        (
            "proglog_pack_saved_bytes",
            "How many more bytes the records in packs would take in plain segments",
            |log| Some(log.saved_bytes),
        ),
        MetricType::Gauge,
    ),
    (
        ("proglog_pack_last_pass_timestamp_seconds", "When the newest pack was written", |log| {
            Some(log.last_pass_us? / 1_000_000)
        }),
        MetricType::Gauge,
    ),
    (
        ("proglog_pack_failures", "Failed attempts to compact or compress the log", |log| {
            Some(log.n_failures)
        }),
        MetricType::Counter,
    ),
];

const CURSORS: [Family<CursorStats>; 2] = [
    ("proglog_cursor_offset", "The next offset that a cursor reads", |cursor| cursor.offset),
    (
        "proglog_cursor_lag_records",
        "Consumer lag: records from a cursor to the end of its log",
        |cursor| cursor.lag_records,
    ),
];

const GROUPS: [Family<GroupStats, Option<u64>>; 2] = [
    (
        "proglog_group_lag_records",
        "Records of a topic that a consumer group has yet to read; absent while one of its partitions can't be read",
        |group| group.lag_records,
    ),
    (
        "proglog_group_behind_retention",
        "1 if records of a topic were removed before a consumer group had read them",
        |group| group.is_behind_retention.map(u64::from),
    ),
];

impl Collector for LogCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let probes = self.probes.lock();
        let default = probes.default.as_ref().and_then(|probe| probe());
        let set = probes.set.as_ref().and_then(|probe| probe());
        let named = set.iter().flat_map(|set| &set.logs);
        let named =
            named.map(|log| (vec![("log", &*log.name)], log.figures, log.metrics.as_deref()));
        let logs: Vec<_> =
            [(Vec::new(), default, Some(&self.default))].into_iter().chain(named).collect();

        for (name, help, value) in COUNTERS {
            let series =
                logs.iter().filter_map(|(labels, _, metrics)| Some((labels, value((*metrics)?))));
            family(&mut encoder, (name, help), series, MetricType::Counter)?;
        }
        for (name, help, value) in GAUGES {
            let series = logs
                .iter()
                .filter_map(|(labels, figures, _)| Some((labels, value(figures.as_ref()?))));
            family(&mut encoder, (name, help), series, MetricType::Gauge)?;
        }

        let packed = logs
            .iter()
            .filter_map(|(labels, _, metrics)| Some((labels, (*(*metrics)?.packing.lock())?)));
        encode_packing(&mut encoder, &Vec::from_iter(packed))?;

        let known =
            logs.iter().filter(|(labels, figures, _)| figures.is_some() || !labels.is_empty());
        let series = known.map(|(labels, figures, _)| {
            (labels, figures.is_some_and(|log| log.is_writable).into())
        });
        let help = "1 if appends are accepted. 0 if the log is damaged, a write has failed, the disk is full or \
            nearly full, or the server is stopping; `/readyz` gives the reason";
        family(&mut encoder, ("proglog_writable", help), series, MetricType::Gauge)?;

        set.as_ref().map_or(Ok(()), |set| encode_set(&mut encoder, set))
    }
}

fn encode_packing(
    encoder: &mut DescriptorEncoder<'_>,
    logs: &[(&Labels<'_>, PackFigures)],
) -> fmt::Result {
    PACKING.into_iter().try_for_each(|((name, help, value), kind)| {
        let series = logs.iter().filter_map(|(labels, figures)| Some((*labels, value(figures)?)));
        family(encoder, (name, help), series, kind)
    })
}

fn encode_set(encoder: &mut DescriptorEncoder<'_>, set: &LogSetStats) -> fmt::Result {
    gauge(encoder, "proglog_logs", "Named logs", set.n_logs as f64)?;
    gauge(encoder, "proglog_open_logs", "Named logs whose files are open", set.n_open as f64)?;
    let help = "The memory in which logs remember idempotency keys and producers. Above 256 MiB, the server unloads \
        the tables that have been idle for a minute, and warns if that isn't enough";
    gauge(encoder, "proglog_producer_table_bytes", help, set.producer_table_bytes as f64)?;
    let help = "1 if the catalog can't be read, which stops named logs, cursors and retention";
    gauge(encoder, "proglog_catalog_damaged", help, u8::from(set.is_catalog_damaged).into())?;
    if let Some((n_bytes, max_bytes)) = set.catalog_bytes {
        let help = "The size of the catalog of logs, cursors and groups";
        gauge(encoder, "proglog_catalog_bytes", help, n_bytes as f64)?;
        let help = "The limit on the size of the catalog";
        gauge(encoder, "proglog_catalog_limit_bytes", help, max_bytes as f64)?;
    }
    if let Some(access) = set.access {
        access.encode(encoder)?;
    }
    encode_restores(encoder, &set.restores)?;
    encode_transactions(encoder, set)?;
    encode_groups(encoder, &set.groups)?;
    let labels = set.cursors.iter().map(|cursor| {
        let log = cursor.log.as_deref().map(|log| ("log", log));
        log.into_iter().chain([("cursor", &*cursor.name)]).collect()
    });
    let labels: Vec<Labels<'_>> = labels.collect();
    CURSORS.into_iter().try_for_each(|(name, help, value)| {
        family(
            encoder,
            (name, help),
            labels.iter().zip(set.cursors.iter().map(value)),
            MetricType::Gauge,
        )
    })
}

fn encode_restores(encoder: &mut DescriptorEncoder<'_>, restores: &[(String, u64)]) -> fmt::Result {
    let series = restores.iter().map(|(topic, n_bytes)| (vec![("topic", &**topic)], *n_bytes));
    let help = "The size of a topic that is hidden until `topics restore` has finished. If that command no longer \
        runs, repeat it, or free the space with its flag `--cancel`";
    family(encoder, ("proglog_unfinished_restore_bytes", help), series, MetricType::Gauge)
}

fn encode_transactions(encoder: &mut DescriptorEncoder<'_>, set: &LogSetStats) -> fmt::Result {
    set.transactions.iter().try_for_each(|transactions| transactions.encode(encoder))?;
    let series =
        set.logs.iter().filter_map(|log| Some((vec![("log", &*log.name)], log.n_unstable?)));
    let help = "Records from the stable offset to the end, which can't be read until a transaction ends. A log has \
        this series only once it has been in a transaction";
    family(encoder, ("proglog_unstable_records", help), series, MetricType::Gauge)
}

fn encode_groups(encoder: &mut DescriptorEncoder<'_>, groups: &[GroupStats]) -> fmt::Result {
    let labels = groups.iter().map(|it| vec![("group", &*it.group), ("topic", &*it.topic)]);
    let labels: Vec<Labels<'_>> = labels.collect();
    for (name, help, value) in GROUPS {
        let series =
            labels.iter().zip(groups).filter_map(|(labels, it)| Some((labels, value(it)?)));
        family(encoder, (name, help), series, MetricType::Gauge)?;
    }
    let members = groups.iter().map(|it| (vec![("group", &*it.group)], it.n_members));
    let series = BTreeMap::from_iter(members).into_iter();
    family(
        encoder,
        ("proglog_group_members", "Members of a consumer group"),
        series,
        MetricType::Gauge,
    )
}
