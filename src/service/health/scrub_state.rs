//! What the scrub remembers across restarts: its progress, and the damage that it or any read has found.
//!
//! Only the scrub's checks save the state, so that no read waits for that. The serialized names are part of the format.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::finding::Finding;
use super::repairs::Repairs;
use crate::locks::{Condvar, Mutex};
use crate::log::{
    CorruptReason, FileDamage, FileFault, LogError, LogId, LogName, LogReader, ScrubbedDir,
};
use crate::text::remedy;

#[derive(Debug)]
pub(crate) struct ScrubState {
    pub(crate) dir: ScrubbedDir,
    /// The time from the start of one pass to that of the next; `None` if there are no passes.
    pub(crate) interval: Option<Duration>,
    /// The known damage in the files that the next start needs, apart from the segments of the logs. It isn't saved,
    /// because the scrub checks those files soon after each start.
    file_faults: Mutex<Vec<FileFault>>,
    pub(crate) repairs: Repairs,
    /// `None` on a node, whose status has the advice.
    advice: Option<Advice>,
    shared: Mutex<SharedScrubState>,
    woken: Condvar,
    /// What the disk holds.
    saved: Mutex<SavedScrub>,
}

#[derive(Debug, Default)]
struct SharedScrubState {
    stored: SavedScrub,
    has_changed_findings: bool,
    is_stopping: bool,
    n_read_bytes: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct SavedScrub {
    progress: ScrubProgress,
    /// At most one for each file, the oldest first.
    findings: Vec<Finding>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ScrubProgress {
    /// When the last pass began, in Unix microseconds.
    pub(crate) begun_us: Option<u64>,
    /// When the last pass ended that skipped nothing.
    pub(crate) completed_us: Option<u64>,
    /// Where the pass continues; `None` between two passes.
    pub(crate) position: Option<ScrubPosition>,
    /// Whether the last pass has failed to check some log.
    pub(crate) has_skipped: bool,
}

/// A pass goes through the logs in the order of their names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ScrubPosition {
    pub(crate) log: String,
    pub(crate) offset: u64,
}

impl ScrubState {
    /// Reads the state. If that fails, the scrub begins anew, and its first pass finds the damage again.
    pub(crate) fn load(dir: &Path, interval: Option<Duration>, is_node: bool) -> ScrubState {
        let dir = ScrubbedDir::new(dir);
        let stored = read(&dir).unwrap_or_else(|error| {
            let path = dir.state_path();
            tracing::warn!(%error, "{} can't be read, so the scrub forgets its progress and its findings", path.display());
            SavedScrub::default()
        });
        ScrubState::new(dir, stored, interval, is_node)
    }

    /// The state of a node that runs no scrub. It only collects findings, and touches no file.
    pub(crate) fn unsaved(dir: &Path) -> ScrubState {
        ScrubState::new(ScrubbedDir::new(dir), SavedScrub::default(), None, true)
    }

    fn new(
        dir: ScrubbedDir,
        stored: SavedScrub,
        interval: Option<Duration>,
        is_node: bool,
    ) -> ScrubState {
        let advice = (!is_node).then(Advice::default);
        let saved = Mutex::new(stored.clone());
        let shared = Mutex::new(SharedScrubState { stored, ..SharedScrubState::default() });
        ScrubState {
            dir,
            interval,
            file_faults: Mutex::default(),
            repairs: Repairs::default(),
            advice,
            shared,
            woken: Condvar::default(),
            saved,
        }
    }

    /// Saves the state, if it has changed.
    pub(crate) fn save(&self) -> Result<(), LogError> {
        let mut saved = self.saved.lock();
        let stored = self.shared.lock().stored.clone();
        if stored == *saved {
            return Ok(());
        }
        let failed =
            |error: serde_json::Error| LogError::io("write", &self.dir.state_path(), error.into());
        self.dir.save_state(&serde_json::to_vec(&stored).map_err(failed)?)?;
        *saved = stored;
        Ok(())
    }

    pub(crate) fn progress(&self) -> ScrubProgress {
        self.shared.lock().stored.progress.clone()
    }

    pub(crate) fn update_progress(&self, update: impl FnOnce(&mut ScrubProgress)) {
        update(&mut self.shared.lock().stored.progress);
    }

    pub(crate) fn count_read(&self, n_bytes: u64) {
        self.shared.lock().n_read_bytes += n_bytes;
    }

    pub(super) fn n_read_bytes(&self) -> u64 {
        self.shared.lock().n_read_bytes
    }

    pub(crate) fn findings(&self) -> Vec<Finding> {
        self.shared.lock().stored.findings.clone()
    }

    pub(super) fn n_findings(&self) -> u64 {
        self.shared.lock().stored.findings.len() as u64
    }

    pub(crate) fn file_faults(&self) -> Vec<FileFault> {
        self.file_faults.lock().clone()
    }

    /// Takes the result of a check of the server's own files, and logs what has changed.
    pub(crate) fn replace_file_faults(&self, found: Vec<FileFault>) {
        let mut known = self.file_faults.lock();
        for new in found.iter().filter(|new| known.iter().all(|old| old.path != new.path)) {
            tracing::error!("{}", new.message);
        }
        for old in known.iter().filter(|old| found.iter().all(|new| new.path != old.path)) {
            tracing::warn!("{} was damaged, and is now sound or gone", old.path.display());
        }
        *known = found;
    }

    /// Describes the oldest finding, and counts the others.
    pub(crate) fn summary(&self) -> Option<String> {
        match &self.shared.lock().stored.findings[..] {
            [] => None,
            [only] => Some(only.to_string()),
            all @ [first, ..] => {
                Some(format!("{first}, and {} files are damaged in all", all.len()))
            }
        }
    }

    /// Records the error of a read if it shows damage in a segment, and returns whether it does.
    pub(crate) fn note(&self, error: &LogError) -> bool {
        let Some((id, log, damage)) = self.dir.locate(error) else { return false };
        let finding = Finding::new(id, log, damage);
        if let (Some(advice), LogError::StoreLost { .. }) = (&self.advice, error) {
            advice.rule_out_replacement(&finding);
        }
        self.replace(&[], Some(finding));
        true
    }

    /// Records the error of an operation on a node's log, if it shows damage in a segment or in the file `outcomes`.
    pub(crate) fn note_in(&self, name: &LogName, id: LogId, error: &LogError) {
        let is_about_outcomes = match error {
            LogError::Corrupt(found) => found.reason == CorruptReason::UnknownOutcome,
            other => matches!(other, LogError::OutcomesDamaged { .. }),
        };
        let damage = if is_about_outcomes {
            let reason = error.to_string();
            Some(FileDamage { segment: None, offsets: None, reason, foreign: None })
        } else {
            self.dir.locate(error).map(|(_, _, damage)| damage)
        };
        self.replace(&[], damage.map(|damage| Finding::new(id, name.to_string(), damage)));
    }

    /// Replaces the findings that a file had before a check by the result of that check. What a read has found in the
    /// meantime stays.
    pub(crate) fn replace(&self, outdated: &[Finding], found: Option<Finding>) {
        if outdated.is_empty() && found.is_none() {
            return;
        }
        if let Some(found) = &found
            && !self.shared.lock().stored.findings.iter().any(|known| known.is_in_same_file(found))
        {
            self.prepare_advice(found);
        }

        let mut shared = self.shared.lock();
        let findings = &mut shared.stored.findings;
        let before = findings.clone();
        findings.retain(|known| !outdated.contains(known) || Some(known) == found.as_ref());
        if let Some(found) = found {
            if outdated.is_empty() && !findings.iter().any(|known| known.is_in_same_file(&found)) {
                self.log(&found, findings);
            }
            add(findings, found);
        } else {
            for Finding { log, segment, .. } in outdated {
                tracing::warn!(log, segment, "records that were damaged are now sound or gone");
            }
        }
        if *findings != before {
            shared.has_changed_findings = true;
            self.woken.notify_all();
        }
    }

    /// Logs a finding that a check has confirmed. This reads files.
    pub(crate) fn log_again(&self, finding: &Finding) {
        self.prepare_advice(finding);
        self.log(finding, &self.findings());
    }

    fn log(&self, finding: &Finding, all: &[Finding]) {
        let advice = self.advice(finding, all);
        let advice = advice.as_deref().unwrap_or("`proglog cluster status` says what to do");
        tracing::error!("{finding}; {advice}");
    }

    fn prepare_advice(&self, finding: &Finding) {
        if let Some(advice) = &self.advice {
            advice.examine(&self.dir, finding);
        }
    }

    /// What to do about one of `all` findings of a standalone server.
    pub(super) fn advice(&self, finding: &Finding, all: &[Finding]) -> Option<String> {
        self.advice.as_ref().map(|advice| advice.of(finding, all))
    }

    /// Waits for this long, unless the server stops or the findings change. Continues with whether they have changed.
    pub(crate) fn wait(&self, timeout: Duration) -> ControlFlow<(), bool> {
        let is_quiet =
            |shared: &mut SharedScrubState| !shared.is_stopping && !shared.has_changed_findings;
        let mut shared = self.woken.wait_timeout_while(self.shared.lock(), timeout, is_quiet);
        if shared.is_stopping {
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(std::mem::take(&mut shared.has_changed_findings))
    }

    pub(crate) fn stop(&self) {
        self.shared.lock().is_stopping = true;
        self.woken.notify_all();
    }
}

fn read(dir: &ScrubbedDir) -> Result<SavedScrub, Box<dyn std::error::Error>> {
    let Some(bytes) = dir.load_state()? else { return Ok(SavedScrub::default()) };
    Ok(serde_json::from_slice(&bytes)?)
}

/// Adds a finding, or widens the offsets of the one that its file has already.
fn add(findings: &mut Vec<Finding>, found: Finding) {
    let Some(known) = findings.iter_mut().find(|known| known.is_in_same_file(&found)) else {
        return findings.push(found);
    };
    known.foreign = found.foreign.or(known.foreign);
    let both = known.offsets.take().into_iter().chain(found.offsets);
    known.offsets = both.reduce(|one, other| one.start.min(other.start)..one.end.max(other.end));
}

/// What a standalone server advises for its damage: the cheapest way that works, and then the dearer ones.
#[derive(Debug, Default)]
pub(super) struct Advice {
    /// The ids of the logs that `topics restore --replace` can't mend.
    irreplaceable: Mutex<BTreeSet<u64>>,
}

impl Advice {
    /// Looks at the ends of the log's segments, as `verify` does for its advice.
    pub(super) fn examine(&self, dir: &ScrubbedDir, finding: &Finding) {
        let Ok(name) = LogName::new(&finding.log) else { return };
        if name.is_default() || self.irreplaceable.lock().contains(&finding.log_id) {
            return;
        }
        // The files of a log end before its active segment if that was deleted.
        let is_replaceable = |log: LogReader| {
            finding.segment.is_some_and(|base| base < log.append_offset().0)
                && remedy::is_replaceable(&log)
        };
        let log = LogReader::open(&dir.path_of(&name, LogId(finding.log_id)));
        if finding.foreign.is_some() || !log.is_ok_and(is_replaceable) {
            self.rule_out_replacement(finding);
        }
    }

    fn rule_out_replacement(&self, finding: &Finding) {
        self.irreplaceable.lock().insert(finding.log_id);
    }

    /// The advice for one of `all` findings. Never blocks.
    pub(super) fn of(&self, finding: &Finding, all: &[Finding]) -> String {
        let restore_all = remedy::restore_all_of_server("ADDR");
        let advice = format!(
            "{restore_all}. If the backup lacks them, stop the server, and run `proglog repair` for this log"
        );
        if finding.foreign.is_some() {
            return format!(
                "{advice}. If the server rejects a file that you know to be the right one, stop it, and delete \
                 logs/scrub.json"
            );
        }
        let Some(topic) = topic_of(finding) else { return advice };

        let irreplaceable = self.irreplaceable.lock();
        let is_in_the_way = |other: &Finding| {
            irreplaceable.contains(&other.log_id) && topic_of(other).as_ref() == Some(&topic)
        };
        if all.iter().chain([finding]).any(is_in_the_way) {
            return advice;
        }
        format!("{}. If that doesn't suit you, {advice}", remedy::restore_topic(&topic, "ADDR"))
    }
}

/// `None` for the default log.
fn topic_of(finding: &Finding) -> Option<LogName> {
    let name = LogName::new(&finding.log).ok()?;
    (!name.is_default()).then(|| name.topic_name())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const GOLDEN: &str = include_str!("../../../tests/data/scrub-v1.json");

    #[test]
    fn the_state_of_a_directory_without_named_logs_is_in_its_file() {
        let dir = tempfile::tempdir().unwrap();
        let state = ScrubState::load(dir.path(), None, false);
        state.update_progress(|progress| progress.completed_us = Some(7));
        state.save().unwrap();
        assert!(dir.path().join("logs/scrub.json").exists());
        assert_eq!(ScrubState::load(dir.path(), None, false).progress().completed_us, Some(7));
    }

    #[test]
    fn the_golden_state_is_read_and_written() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("logs/scrub.json");
        fs::create_dir(dir.path().join("logs")).unwrap();
        fs::write(&path, GOLDEN).unwrap();
        let state = ScrubState::load(dir.path(), None, false);
        assert!(
            state.summary().unwrap().starts_with("log orders~1 is damaged at offsets 200 to 209")
        );
        state.update_progress(|progress| progress.has_skipped = true);
        state.save().unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), GOLDEN.trim_end().replace("false", "true"));

        fs::write(&path, &GOLDEN[..50]).unwrap();
        assert_eq!(ScrubState::load(dir.path(), None, false).progress(), ScrubProgress::default());
    }
}
