//! The file `logs/as-of`, which marks a copy from its start, and states the time up to which its logs lack no record.
//!
//! Invariants
//! - The time was read before the source's catalog, and is stored after the copy's. So a crash leaves an older time,
//!   never a newer one.
//! - A damaged file means an unknown time.

use std::collections::BTreeSet;

use crate::log::format::checksum;
use crate::log::types::LogName;

/// How current a copy is. The default value knows nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct AsOf {
    /// The copy's time, in Unix microseconds: when the last pass began in which no log stalled.
    pub(crate) time_us: Option<u64>,
    /// When the last pass began. That is the time of the logs that haven't stalled.
    pub(crate) last_pass_us: Option<u64>,
    /// The logs that have failed in the last pass, or that the copy has and that pass has left out.
    pub(crate) stalled: BTreeSet<LogName>,
    /// The logs of the source that `--exclude` leaves out, and that the copy doesn't have.
    pub(crate) excluded: BTreeSet<LogName>,
    /// The log or topic of `--log`. The source's other logs aren't listed in `excluded`.
    pub(crate) only: Option<LogName>,
    /// The logs that the source no longer has, and that the copy still has.
    pub(crate) deleted: BTreeSet<LogName>,
    /// Whether the source has stored users or ACL rules, which no copy gets.
    pub(crate) has_stored_access: bool,
    pub(crate) hidden: HiddenLogs,
}

/// Whether the source's ACL has hidden logs from the last pass. The copy doesn't know their names or their number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum HiddenLogs {
    #[default]
    None,
    /// The pass was to copy only the visible logs.
    Unwanted,
    /// The pass was to copy them, too, so they have stalled.
    Missing,
}

impl AsOf {
    /// A source that has all its records at this time.
    pub(crate) fn at(time_us: u64) -> AsOf {
        AsOf { time_us: Some(time_us), last_pass_us: Some(time_us), ..AsOf::default() }
    }

    /// The number of stalled logs. All hidden ones count as one.
    pub(crate) fn n_stalled(&self) -> usize {
        self.stalled.len() + usize::from(self.hidden == HiddenLogs::Missing)
    }

    pub(crate) fn encode(&self) -> String {
        let mut lines = Vec::new();
        lines.extend(self.time_us.map(|time| format!("time {time}\n")));
        lines.extend(self.last_pass_us.map(|time| format!("last-pass {time}\n")));
        lines.extend(self.stalled.iter().map(|log| format!("stalled {log}\n")));
        lines.extend(self.excluded.iter().map(|log| format!("excluded {log}\n")));
        lines.extend(self.only.iter().map(|log| format!("only {log}\n")));
        lines.extend(self.deleted.iter().map(|log| format!("deleted {log}\n")));
        match self.hidden {
            HiddenLogs::None => {}
            HiddenLogs::Unwanted => lines.push("hidden unwanted\n".to_owned()),
            HiddenLogs::Missing => lines.push("hidden missing\n".to_owned()),
        }
        lines.push(format!("stored-access {}\n", self.has_stored_access));

        let text = lines.concat();
        format!("{text}{}", checksum_line(&text))
    }

    /// `None` if the text is damaged. Lines that a later version has added are skipped.
    pub(crate) fn decode(text: &str) -> Option<AsOf> {
        let (lines, last_line) = text.split_at(text.rfind("checksum ")?);
        if last_line != checksum_line(lines) {
            return None;
        }

        let mut as_of = AsOf::default();
        for line in lines.lines() {
            let (key, value) = line.split_once(' ')?;
            match key {
                "time" => as_of.time_us = Some(value.parse().ok()?),
                "last-pass" => as_of.last_pass_us = Some(value.parse().ok()?),
                "stalled" => as_of.stalled.extend([LogName::new(value).ok()?]),
                "excluded" => as_of.excluded.extend([LogName::new(value).ok()?]),
                "only" => as_of.only = Some(value.parse().ok()?),
                "deleted" => as_of.deleted.extend([LogName::new(value).ok()?]),
                "stored-access" => as_of.has_stored_access = value.parse().ok()?,
                "hidden" if value == "unwanted" => as_of.hidden = HiddenLogs::Unwanted,
                "hidden" => as_of.hidden = HiddenLogs::Missing,
                _ => {}
            }
        }
        Some(as_of)
    }
}

fn checksum_line(text: &str) -> String {
    format!("checksum {:08x}\n", checksum::of(text.as_bytes()))
}
