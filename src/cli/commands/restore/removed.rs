//! Tells of the records that a restore brings back although the source of the backup had removed them.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;

use serde_json::{Value, json};

use crate::backup::Source;
use crate::cli::reporting::failure::Failure;
use crate::cli::target::Target;
use crate::error::StableCode;
use crate::log::copies::backup::notes::SourceStart;
use crate::log::{CatalogReader, LogEntry, LogName, LogSettings, Offset};
use crate::text::time::now_us;
use crate::text::words::{counted, named, named_up_to, offset_range};

/// The restored offsets of one log that lie below the start of its source.
pub(crate) struct Removed {
    log: LogName,
    offsets: Range<Offset>,
    may_revive_keys: bool,
    /// The first of these offsets that the limits of the restored log don't remove again.
    kept_from: Offset,
    /// The groups whose offsets lie behind these records.
    groups_beyond: Vec<String>,
}

impl Removed {
    /// Examines the log `stored` in `dir`, of which the `restored` offsets get `limits`. `None` if the source still had
    /// all of them.
    pub(crate) fn find(
        dir: &CatalogReader,
        stored: &LogEntry,
        restored: Range<Offset>,
        start: &SourceStart,
        limits: LogSettings,
    ) -> Option<Removed> {
        let offsets = restored.start..restored.end.min(start.offset);
        if offsets.is_empty() {
            return None;
        }
        // The restore itself reports a log that can't be read.
        let retained = dir.first_retained(stored, limits, now_us()).unwrap_or_default();
        Some(Removed {
            log: stored.name.clone(),
            may_revive_keys: restored.start < start.gap_start,
            kept_from: retained.clamp(offsets.start, offsets.end),
            groups_beyond: groups_from(stored, offsets.end),
            offsets,
        })
    }

    /// The offsets that come back to stay.
    const fn staying(&self) -> Range<Offset> {
        self.kept_from..self.offsets.end
    }

    pub(crate) fn to_json(&self) -> Value {
        let Range { start, end } = self.offsets;
        json!({"log": self.log.as_str(), "first_offset": start.0, "end_offset": end.0})
    }
}

/// Like [`check`], for a restore of all logs. That replaces a lost directory, so it only warns.
pub(super) fn warn_of_all(source: &Target, from: &Path) -> Result<(), Failure> {
    let dir = CatalogReader::open(from)?;
    let starts = dir.source_starts()?;
    let find = |log: &LogEntry| {
        let start = starts.get(&log.id)?;
        // The restore itself reports a log that can't be opened.
        let restored = source.bounds_to_copy(log, Offset(0)).ok()?.offsets;
        Removed::find(&dir, log, restored, start, log.settings)
    };
    check(&Vec::from_iter(source.logs(None)?.iter().filter_map(find)), true)
}

/// Warns of the removed records that stay, and fails if deleted keys could return with them.
pub(crate) fn check(removed: &[Removed], accepts_loss: bool) -> Result<(), Failure> {
    let risky = removed.iter().filter(|it| it.may_revive_keys).map(|it| it.log.as_str());
    if let Some(logs) = named("log", &Vec::from_iter(risky)) {
        let risk = format!(
            "{logs}: the source has removed records that the backup never got, so deleted keys could return"
        );
        if !accepts_loss {
            let failure = Failure::new(StableCode::DeletedKeys, risk);
            return Err(failure.hint("add --accept-loss to restore the older records, and to accept that deleted keys may return with them"));
        }
        tracing::warn!("{risk}");
    }
    let staying = Vec::from_iter(removed.iter().filter(|it| !it.staying().is_empty()));
    let names = Vec::from_iter(staying.iter().map(|it| it.log.as_str()));
    if let Some((logs, first)) = named("log", &names).zip(staying.first()) {
        let n_offsets = staying.iter().map(|it| it.offsets.end.since(it.kept_from)).sum();
        tracing::warn!(
            "{logs}: the restore brings back {} that the backup's source no longer had, beginning with {} of {}. \
             The restored limits keep them. If `truncate` had removed them on purpose, repeat it",
            counted(n_offsets, "offset"),
            offset_range(&first.staying()),
            first.log
        );
    }
    warn_of_jumps(staying.iter().flat_map(|it| it.groups_beyond.iter().cloned()));
    Ok(())
}

/// The groups whose offset in a log is `offset` or more.
pub(super) fn groups_from(log: &LogEntry, offset: Offset) -> Vec<String> {
    let beyond = log.cursors().filter(|cursor| cursor.is_group && cursor.offset >= offset);
    beyond.map(|cursor| cursor.name.clone()).collect()
}

/// Names groups whose offsets the backup has copied after the restored records were removed.
pub(super) fn warn_of_jumps(groups: impl Iterator<Item = String>) {
    let groups = Vec::from_iter(BTreeSet::from_iter(groups));
    if let Some(groups) = named_up_to("group", &groups, usize::MAX) {
        tracing::warn!(
            "{groups}: the backup's offsets are from after the removal, so they may have jumped over the records that \
             come back. `groups reset` moves a group back to those"
        );
    }
}
