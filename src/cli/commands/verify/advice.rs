//! What can be done about the findings of `verify`, the cheapest way first.

use std::mem;
use std::path::Path;

use super::checked::Checked;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::node_advice;
use crate::cli::system::log_dir;
use crate::cli::system::restore_advice::RestoreAdvice;
use crate::log::{Finding, FindingKind, Report, Verdict, advice_on_deleted_segments};

/// The notes for all logs of a check.
#[derive(Default)]
pub(super) struct Advice {
    /// The damaged logs of a standalone directory, and those of a node without peers.
    standalone: RestoreAdvice,
    of_lone_node: RestoreAdvice,
    notes: Vec<String>,
    /// Whether a note says how to read past damage. One log serves as the example.
    has_named_read: bool,
    /// How a node comes to repair its logs, and what to do if it doesn't.
    node_repair: Vec<String>,
    last_resort: Option<String>,
    /// The advice if some damage is beyond a node's repair. It takes the place of those two.
    node_obstacle: Option<String>,
}

impl Advice {
    /// Adds one log, whose context is `of_log`. Commands that can cover all logs of the check get the target
    /// `of_checked`, so that many logs share one note.
    pub(super) fn add(&mut self, checked: &Checked, of_log: &Context, of_checked: &Context) {
        let report = &checked.report;
        if has(report, FindingKind::IncompleteCopy) {
            return self.note(log_dir::finish_copy(&of_log.root));
        }

        // `repair` rejects a node's log.
        let node = log_dir::node_of(&of_log.dir);
        let is_of_cluster = node.is_some() || has(report, FindingKind::MemberFile);
        if checked.missing.is_some() {
            // The hint of its failure says the rest.
            if !is_of_cluster {
                self.standalone.add(&of_log.log, false);
            }
            return;
        }

        let note = match report.verdict() {
            Verdict::Sound if report.findings.is_empty() => return,
            Verdict::Sound => "move files that aren't the log's out of its directory",
            Verdict::NeedsRecovery if is_of_cluster => "the node recovers it when it starts",
            Verdict::NeedsRecovery => {
                "the next append recovers it, and so does `proglog repair --yes`"
            }
            Verdict::Damaged if is_of_cluster => {
                return self.add_of_node(report, node.unwrap_or(&of_log.dir), of_log);
            }
            Verdict::Damaged => return self.add_standalone(report, of_log, of_checked),
        };
        self.note(of_checked.complete(note));
    }

    /// Prints the notes.
    pub(super) fn print(self, context: &Context) {
        let restores =
            [self.of_lone_node.for_topics(&context.root), self.standalone.notes(&context.root)];
        let of_node = match self.node_obstacle {
            Some(advice) => vec![advice],
            None => Vec::from_iter(self.node_repair.into_iter().chain(self.last_resort)),
        };
        let notes = restores.into_iter().flatten().chain(self.notes).chain(of_node);
        notes.for_each(|note| context.note(&note));
    }

    fn note(&mut self, note: String) {
        if !self.notes.contains(&note) {
            self.notes.push(note);
        }
    }

    fn add_of_node(&mut self, report: &Report, node: &Path, of_log: &Context) {
        use FindingKind::{CorruptRecord, MissingEntry, MissingRecords, MissingStore, Overlap};
        if node_advice::is_alone(node) {
            self.of_lone_node.add(&of_log.log, has_only(report, &[CorruptRecord]));
        }
        if !has_only(report, &[CorruptRecord, MissingEntry, MissingRecords, MissingStore, Overlap])
        {
            self.node_obstacle.get_or_insert_with(|| node_advice::replace(node));
        } else if self.node_obstacle.is_none() {
            self.node_obstacle = node_advice::for_obstacle(node);
        }

        if self.last_resort.is_none() {
            self.node_repair.push(node_advice::START.to_owned());
            self.last_resort = Some(node_advice::after_start(node));
        }
        if has(report, CorruptRecord) {
            self.node_repair.push(format!(
                "the node finds damage inside a segment only with its scrub or a read, so then run `proglog read \
                 --log={} --server ADDR > /dev/null` with its address",
                of_log.log_in_hints()
            ));
        }
    }

    fn add_standalone(&mut self, report: &Report, of_log: &Context, of_checked: &Context) {
        use FindingKind::{CorruptRecord, MissingRecords, MissingStore, RevivedKeys};
        if !has_only(report, &[RevivedKeys]) {
            self.standalone.add(&of_log.log, has_only(report, &[CorruptRecord, MissingRecords]));
            self.note(of_checked.complete("`proglog repair` shows what else can be done"));
        }
        let oldest = report.lowest_offset;
        let stops_reads = |it: &Finding| {
            [CorruptRecord, MissingRecords, MissingStore].contains(&it.kind) && it.offset >= oldest
        };
        if report.findings.iter().any(stops_reads) && !mem::replace(&mut self.has_named_read, true)
        {
            self.note(of_log.complete(
                "`proglog read --skip-corrupt` prints the intact records, also those after the damage",
            ));
        }
        if report.findings.iter().any(|it| it.kind == MissingRecords && it.offset < oldest) {
            self.note(of_log.complete(&format!(
                "if the oldest segments were removed on purpose, `proglog truncate --before {oldest}` accepts that. \
                 Until then, backups keep those records"
            )));
        }
        let lacks_oldest = |it: &Finding| it.kind == MissingRecords && it.offset <= oldest;
        if report.findings.iter().any(lacks_oldest) {
            self.note(advice_on_deleted_segments(!of_log.log.is_default()));
        }
        if has(report, RevivedKeys) {
            self.note(format!(
                "restore the whole log {} from a backup, or delete those keys again. The next compaction ends this \
                 finding, but keeps the keys",
                of_log.log
            ));
        }
    }
}

fn has(report: &Report, kind: FindingKind) -> bool {
    report.findings.iter().any(|finding| finding.kind == kind)
}

/// Whether all damage is of these kinds.
fn has_only(report: &Report, kinds: &[FindingKind]) -> bool {
    report.findings.iter().all(|finding| !finding.kind.is_damage() || kinds.contains(&finding.kind))
}
