//! What can be done about the findings of `verify`.

use super::Checked;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::node_advice;
use crate::cli::system::log_dir;
use crate::log::{Finding, FindingKind, Verdict};

/// The notes for one log, whose context is `of_log`. Commands that can cover all logs of the check get the target
/// `of_checked`, so that many logs share one note.
pub(super) fn of(checked: &Checked, of_log: &Context, of_checked: &Context) -> Vec<String> {
    if checked.missing.is_some() {
        return Vec::new();
    }
    let report = &checked.report;
    let has = |kind| report.findings.iter().any(|finding| finding.kind == kind);
    if has(FindingKind::IncompleteCopy) {
        return vec![log_dir::finish_copy(&of_log.root)];
    }

    // `repair` rejects a node's log.
    let node = log_dir::node_of(&of_log.dir);
    let is_of_cluster = node.is_some() || has(FindingKind::MemberFile);
    let note = match report.verdict() {
        Verdict::Sound if report.findings.is_empty() => return Vec::new(),
        Verdict::Sound => "move files that aren't the log's out of its directory",
        Verdict::NeedsRecovery if is_of_cluster => "the node recovers it when it starts",
        Verdict::NeedsRecovery => "the next append recovers it, and so does `proglog repair --yes`",
        Verdict::Damaged if is_of_cluster => {
            let mut notes = Vec::new();
            if has(FindingKind::CorruptRecord) && !has(FindingKind::MemberFile) {
                notes.push(
                    "a running node mends damaged records from its peers, once a read or its scrub has found them; \
                     replace it only if it doesn't start, or if `proglog cluster status` says so"
                        .to_owned(),
                );
            }
            notes.push(node_advice::replace(node.unwrap_or(&of_log.dir)));
            return notes;
        }
        Verdict::Damaged => return on_damage(checked, of_log, of_checked),
    };
    vec![of_checked.complete(note)]
}

/// Names the remedies for damage in a standalone log, the exact one first.
fn on_damage(checked: &Checked, of_log: &Context, of_checked: &Context) -> Vec<String> {
    let report = &checked.report;
    let damage = || report.findings.iter().filter(|finding| finding.kind.is_damage());
    let is_revival = |finding: &Finding| finding.kind == FindingKind::RevivedKeys;
    let mut notes = Vec::new();
    if !damage().all(is_revival) {
        notes.push(log_dir::restore_first(&of_log.root));
        notes.push(of_checked.complete("`proglog repair` shows what else can be done"));
    }
    let oldest = report.lowest_offset;
    if damage()
        .any(|finding| finding.kind == FindingKind::MissingRecords && finding.offset < oldest)
    {
        notes.push(of_log.complete(&format!(
            "if the oldest segments were removed on purpose, `proglog truncate --before {oldest}` accepts that. Until \
             then, backups keep those records"
        )));
    }
    if damage().any(is_revival) {
        notes.push(format!(
            "restore the whole log {} from a backup, or delete those keys again. The next compaction ends this \
             finding, but keeps the keys",
            of_log.log
        ));
    }
    notes
}
