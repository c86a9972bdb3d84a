//! The output of `info`.

use std::io::{self, Write};

use serde::Serialize;

use crate::cli::reporting::context::Context;
use crate::cli::reporting::copy_time::CopyTime;
use crate::cli::reporting::output::{binary_bytes, counted, exact_bytes, is_zero};
use crate::cli::system::{log_dir, named_log};
use crate::log::node::wal::MemberLog;
use crate::log::{CatalogReader, Checksums, LogEntry, Offset, ReadStop, Recovery};
use crate::text::applied_settings::AppliedSettings;
use crate::text::catalog_json::SizeLimit;
use crate::text::printable::printable;
use crate::text::rollback_status::RollbackStatus;
use crate::text::scrub_status::ScrubStatus;
use crate::text::time::display_time;

/// The fields that are printed, in this order.
#[derive(Debug, Default, Serialize)]
pub(super) struct Info {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) dir: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) server: Option<String>,
    /// The name, unless it is the default log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) log: Option<String>,
    pub(super) lowest_offset: u64,
    /// The first offset on the disk, if older records are only in a server's bucket.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) first_local_offset: Option<u64>,
    /// The stable offset.
    pub(super) next_offset: u64,
    pub(super) append_offset: u64,
    /// Why the two differ.
    #[serde(skip)]
    pub(super) stop: Option<ReadStop>,
    pub(super) records: u64,
    /// How many of them compaction or repair has removed.
    #[serde(skip_serializing_if = "is_zero")]
    pub(super) removed: u64,
    /// Whether compaction is known to be a cause. A copy of Kafka has gaps without it.
    #[serde(skip)]
    pub(super) is_compacted: bool,
    pub(super) first_time: Option<String>,
    pub(super) last_time: Option<String>,
    pub(super) segments: u64,
    pub(super) bytes: u64,
    /// What the records of packs would take more in plain segments.
    #[serde(skip_serializing_if = "is_zero")]
    pub(super) saved_bytes: u64,
    /// What a server's size limit sees.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) size_limit: Option<SizeLimit>,
    /// How much waits for a server's packer and why, if that is much beside the log's size limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) backlog: Option<String>,
    /// `None` for the default log of a directory, which has no settings of its own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) applied_settings: Option<AppliedSettings>,
    /// `null` for an empty log.
    pub(super) checksummed: Option<&'static str>,
    pub(super) state: &'static str,
    pub(super) damaged: u64,
    pub(super) writer: bool,
    /// The number of named logs beside the default one.
    #[serde(skip_serializing_if = "is_zero")]
    pub(super) other_logs: u64,
    #[serde(flatten)]
    pub(super) serving: Option<Serving>,
    /// `None` if the server hasn't said, or if the catalog can't be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) rollback: Option<RollbackStatus>,
    /// How current the directory is, if it is a copy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) backup: Option<CopyTime>,
}

/// Fields that only a server has.
#[derive(Debug, Default, Serialize)]
pub(super) struct Serving {
    pub(super) durability: &'static str,
    pub(super) max_record_bytes: u64,
    /// The code of the failure for which appends are rejected.
    pub(super) refusal: Option<String>,
    /// Whether the offsets may be stale.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) unconfirmed: bool,
    /// `None` if the server hasn't sent its health report.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) scrub: Option<ScrubStatus>,
    /// The damage that the server knows of, in any log.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) damage: Vec<String>,
    /// What else is wrong with the server, such as clients that wait.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) problems: Vec<String>,
    /// The topics whose restore hasn't finished.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) restores: Vec<String>,
}

impl Info {
    /// The state of the context's log in the directory that `logs` reads.
    pub(super) fn of(context: &Context, logs: &CatalogReader) -> anyhow::Result<Info> {
        let dir = &context.dir;
        let log = logs.read_at(dir)?;
        log_dir::check(&log, dir)?;

        let stable = log.stable_offset();
        // A log can be shown without its catalog.
        let entry = logs.load().ok().and_then(|catalog| catalog.get(&context.log).ok().cloned());
        let start = entry.as_ref().map_or(Offset(0), |it| start_in_cluster(logs, it)).min(stable);
        let settings = entry.filter(|it| !it.name.is_default()).map(|it| it.settings);
        let first_readable = log.first_readable();
        let lowest = log.log_start()?.max(start);
        let ends = log.ends()?;
        let first_us = if first_readable == lowest { ends.first_timestamp_us } else { None };
        let recovery = log.checked_recovery()?;
        let packs = log.pack_status_from(start);

        // A node's files may all be valid although some are missing, such as its newest segment.
        let has_lost_data =
            recovery.damage.is_empty() && !log.has_writer() && MemberLog::has_lost_data(dir, logs)?;
        let n_other_faults = u64::from(has_lost_data) + u64::from(log.outcomes_damage().is_some());

        Ok(Info {
            dir: Some(dir.display().to_string()),
            lowest_offset: lowest.0,
            first_local_offset: (first_readable > lowest).then_some(first_readable.0),
            next_offset: stable.0,
            append_offset: log.append_offset().0,
            stop: log.stop(),
            records: log.gaps().n_records(lowest..stable),
            removed: packs.n_removed,
            is_compacted: packs.was_compacted(),
            first_time: first_us.map(display_time),
            last_time: ends.last_timestamp_us.map(display_time),
            segments: log.segments().len() as u64,
            bytes: log.size_bytes(),
            saved_bytes: packs.saved_bytes(),
            applied_settings: settings.map(|own| AppliedSettings::of(own, None)),
            checksummed: ends.checksums.map(Checksums::as_str),
            state: if n_other_faults > 0 { "damaged" } else { state(&recovery, log.has_writer()) },
            damaged: recovery.damage.len() as u64 + recovery.damage_untold + n_other_faults,
            writer: log.has_writer(),
            backup: logs.as_of().map(CopyTime::from),
            ..Info::default()
        })
    }

    pub(super) fn print(&self, out: &mut impl Write) -> io::Result<()> {
        let none = || "-".to_owned();
        let place = match (&self.dir, &self.server) {
            (Some(dir), _) => ("directory", dir.clone()),
            (None, server) => ("server", server.clone().unwrap_or_default()),
        };
        let rows = [
            ("records", self.records_sentence()),
            ("first time", self.first_time.clone().unwrap_or_else(none)),
            ("last time", self.last_time.clone().unwrap_or_else(none)),
            ("segments", self.segments.to_string()),
            ("size", self.size_sentence()),
            ("checksums", self.checksummed.map_or_else(none, str::to_owned)),
            ("state", self.state_sentence()),
            ("writer", if self.writer { "at work" } else { "none" }.to_owned()),
        ];

        let log = self.log.clone().map(|name| ("log", name));
        let others = named_log::mention(self.other_logs).map(|text| ("other logs", text));
        let serving = self.serving.iter().flat_map(Serving::rows);
        let rollback = self.rollback.as_ref().map(|status| ("rollback", status.to_string()));
        let limit = self.size_limit.as_ref().map(|limit| ("size limit", limit.to_string()));
        let backlog = self.backlog.clone().map(|text| ("backlog", text));
        let settings = self.applied_settings.iter().flat_map(AppliedSettings::rows);
        let backup = self.backup.as_ref().map(|time| ("backup", time.sentence.clone()));
        let rows = rows.into_iter().chain(settings).chain(limit).chain(backlog).chain(backup);
        let head = [place].into_iter().chain(log).chain(self.offset_rows());

        for (name, value) in head.chain(rows).chain(serving).chain(rollback).chain(others) {
            writeln!(out, "{:15}{}", format!("{name}:"), printable(&value))?;
        }
        out.flush()
    }

    fn offset_rows(&self) -> Vec<(&'static str, String)> {
        let evicted = |first| format!("; the records before offset {first} are only in the bucket");
        let evicted = self.first_local_offset.map(evicted).unwrap_or_default();
        let lowest = ("lowest offset", format!("{}{evicted}", self.lowest_offset));
        if self.append_offset == self.next_offset {
            return vec![lowest, ("next offset", self.next_offset.to_string())];
        }
        let next = format!("{}; readers wait there for a transaction to end", self.next_offset);
        vec![lowest, ("next offset", next), ("append offset", self.append_offset.to_string())]
    }

    fn records_sentence(&self) -> String {
        match self.removed {
            0 => self.records.to_string(),
            removed if self.is_compacted => {
                format!("{}; compaction or repair has removed {removed} of them", self.records)
            }
            removed => format!("{}; {removed} of these offsets have no record", self.records),
        }
    }

    fn size_sentence(&self) -> String {
        match self.saved_bytes {
            0 => binary_bytes(self.bytes),
            saved => format!("{}; packing saves {}", binary_bytes(self.bytes), binary_bytes(saved)),
        }
    }

    fn state_sentence(&self) -> String {
        match self.state {
            "damaged" => format!(
                "damaged in {}; `proglog verify` lists them",
                counted(self.damaged, "place")
            ),
            "needs_recovery" => "needs recovery; the next writer does it".into(),
            state => state.into(),
        }
    }
}

/// The log start offset in a node's checkpoint, which may lie inside a segment. It is 0 in any other directory.
fn start_in_cluster(logs: &CatalogReader, log: &LogEntry) -> Offset {
    logs.trimmed_to(log).map_or(Offset(0), |start| log.eviction.first_retained(start))
}

impl Serving {
    fn rows(&self) -> Vec<(&'static str, String)> {
        let rejected = self.refusal.as_ref().map(|code| format!("rejected: {code}"));
        let mut rows = vec![
            ("durability", self.durability.to_owned()),
            ("max record", exact_bytes(self.max_record_bytes)),
            ("appends", rejected.unwrap_or_else(|| "accepted".into())),
        ];
        if self.unconfirmed {
            rows.push(("offsets", "unconfirmed; other nodes may have more".to_owned()));
        }
        rows.extend(self.scrub.iter().map(|scrub| ("scrub", scrub.to_string())));
        rows.extend(self.damage.iter().map(|damage| ("damage", damage.clone())));
        rows.extend(self.problems.iter().map(|problem| ("problem", problem.clone())));
        rows.extend(self.restores.iter().map(|restore| ("restore", restore.clone())));
        rows
    }
}

/// The state of a log in one word. While a writer has the log open, it may just be writing the ends of the files, so
/// they aren't judged.
pub(crate) fn state(recovery: &Recovery, has_writer: bool) -> &'static str {
    let needs_recovery = !recovery.torn_tails.is_empty()
        || !recovery.rebuilt_indexes.is_empty()
        || !recovery.removed_segments.is_empty();
    match () {
        () if !recovery.damage.is_empty() => "damaged",
        () if has_writer => "open",
        () if needs_recovery => "needs_recovery",
        () => "clean",
    }
}
