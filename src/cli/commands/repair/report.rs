//! The output of `repair`: the steps of each log, the advice, and the verdict.

use std::collections::BTreeMap;
use std::io::{self, Write};

use serde::Serialize;

use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::output::{counted, is_zero, named, print_result};
use crate::cli::reporting::place::{Place, Placed};
use crate::cli::reporting::suggestions::Scope;
use crate::cli::system::readable_records::ReadableRecords;
use crate::cli::system::restore_advice::RestoreAdvice;
use crate::log::{Finding, LogName, Offset, RepairStep};
use crate::text::printable::printable;

/// The result for one log.
#[derive(Default)]
pub(super) struct LogRepair {
    pub(super) log: LogName,
    pub(super) done: Vec<RepairStep>,
    pub(super) left: Vec<RepairStep>,
    pub(super) quarantine: Option<String>,
    /// The intact records that the steps which are left would discard.
    pub(super) readable: Option<ReadableRecords>,
    /// The intact records that the steps which are done have discarded.
    pub(super) discarded: Option<ReadableRecords>,
    /// The damage that no step repairs.
    pub(super) unrepairable: Vec<Finding>,
    /// Whether the log is compacted, and has a step that loses data.
    pub(super) may_lose_keys: bool,
    /// The exit code of a failure, which standard error has.
    pub(super) failure: Option<Exit>,
}

/// The result for all logs that the command covers.
pub(super) struct Summary {
    covers_several: bool,
    is_plan: bool,
    logs: Vec<LogRepair>,
    /// The exit code of the failure to read the catalog, without which the named logs are unknown.
    pub(super) catalog_exit: Option<Exit>,
}

impl LogRepair {
    fn loses_data(&self) -> bool {
        self.left.iter().any(RepairStep::loses_data)
    }

    fn is_damaged(&self) -> bool {
        self.loses_data() || !self.unrepairable.is_empty()
    }

    fn exit(&self) -> Exit {
        match self.failure {
            Some(exit) => exit,
            None if self.is_damaged() => Exit::Damaged,
            None if self.left.is_empty() => Exit::Done,
            None => Exit::NeedsRecovery,
        }
    }
}

impl Summary {
    pub(super) const fn new(covers_several: bool, is_plan: bool) -> Summary {
        Summary { covers_several, is_plan, logs: Vec::new(), catalog_exit: None }
    }

    pub(super) fn exit(&self) -> Exit {
        Exit::worst(self.logs.iter().map(LogRepair::exit).chain(self.catalog_exit))
    }

    /// Adds the result for a log, and prints its steps. `context` is that of the log.
    pub(super) fn add(
        &mut self,
        repair: LogRepair,
        context: &Context,
        out: &mut impl Write,
    ) -> io::Result<()> {
        let prefix = if self.covers_several { format!("{}: ", repair.log) } else { String::new() };
        if !context.is_json() {
            for step in &repair.done {
                writeln!(out, "{prefix}done: {}", step.describe())?;
            }
            for step in &repair.left {
                let loss = if step.loses_data() { " (loses data)" } else { "" };
                let word = if self.is_plan { "planned" } else { "left" };
                writeln!(out, "{prefix}{word}: {}{loss}", step.describe())?;
            }
            if let Some(readable) = &repair.readable {
                writeln!(out, "{prefix}{}", context.complete(&readable.warning()))?;
            }
            for Finding { kind, message, .. } in &repair.unrepairable {
                let message = printable(message);
                writeln!(out, "{prefix}can't be repaired: {}: {message}", kind.as_str())?;
            }
            if let Some(discarded) = &repair.discarded {
                writeln!(out, "{prefix}{}", discarded.loss())?;
            }
            if let Some(quarantine) = &repair.quarantine {
                writeln!(out, "{prefix}the discarded bytes are in {quarantine}")?;
            }
            out.flush()?;
        }

        self.logs.push(repair);
        Ok(())
    }

    /// Names the commands that take the steps which are left. `quarantine` is that flag, if it was given.
    pub(super) fn advise(&self, quarantine: &str, context: &Context) {
        if let Some(logs) = self.logs_that(|repair| repair.may_lose_keys) {
            context.note(&format!(
                "{logs}: in a compacted log, a key whose newest record is lost vanishes, or gets an older value back, \
                 also if it was deleted"
            ));
        }
        if context.is_json() && !self.covers_several {
            return;
        }
        if self.has_unrepairable() {
            context
                .note("`proglog verify` says what to do about the damage that can't be repaired");
        }
        let left = || self.logs.iter().flat_map(|repair| &repair.left);
        self.advise_restore(context);
        if left().any(|step| !step.loses_data()) {
            let what = if left().any(RepairStep::loses_data) { "what loses nothing" } else { "it" };
            context.note(&format!("`proglog repair --yes` does {what}"));
        }

        let mut by_topic = BTreeMap::<&str, Vec<&LogName>>::new();
        for repair in self.logs.iter().filter(|repair| repair.loses_data()) {
            by_topic.entry(repair.log.topic()).or_default().push(&repair.log);
        }
        for logs in by_topic.values() {
            let scope = match logs[..] {
                _ if !self.covers_several => context.scope.clone(),
                [log] => Scope::Log(log.clone().into()),
                _ => Scope::Topic(logs[0].topic_name()),
            };
            let names = named("log", &Vec::from_iter(logs.iter().map(|log| log.as_str())));
            Context { scope, ..context.clone() }.note(&format!(
                "`proglog repair --yes --accept-loss{quarantine}` accepts the losses that are listed for {}, and no \
                 others",
                names.unwrap_or_default()
            ));
        }
    }

    /// Says how a backup saves the records that the steps which are left would discard.
    fn advise_restore(&self, context: &Context) {
        // An unfinished copy has to be finished instead.
        let discards =
            |step: &RepairStep| step.loses_data() && *step != RepairStep::AcceptIncompleteCopy;
        let mut advice = RestoreAdvice::default();
        for repair in self.logs.iter().filter(|repair| repair.left.iter().any(discards)) {
            advice.add(&repair.log, true);
        }
        advice.notes(&context.root).iter().for_each(|note| context.note(note));
    }

    /// Prints the last line of the text, or the JSON document.
    pub(super) fn print_verdict(&self, context: &Context, out: &mut impl Write) -> io::Result<()> {
        let place = &Place::directory(&context.root);
        let mut sentence = self.sentence();
        if self.logs.iter().any(|repair| !repair.done.is_empty()) {
            sentence += &format!(" ({place})");
        }
        print_result(out, context.output, &sentence, &Placed { document: self.document(), place })
    }

    fn sentence(&self) -> String {
        let n_done: u64 = self.logs.iter().map(|repair| repair.done.len() as u64).sum();
        let n_left: u64 = self.logs.iter().map(|repair| repair.left.len() as u64).sum();
        let failed = self.logs_that(|repair| repair.failure.is_some());
        let failed = failed.or(self.catalog_exit.map(|_| "the named logs".to_owned()));
        let done = counted(n_done, "step");
        let left = counted(n_left, "step");
        let has_only_steps = failed.is_none() && !self.has_unrepairable();
        let steps = match (n_done, n_left) {
            (0, 0) if has_only_steps => "nothing to repair".to_owned(),
            (_, 0) if has_only_steps => format!("{done} done, nothing is left to repair"),
            _ if self.is_plan => format!("{left} planned, nothing was changed"),
            _ => format!("{done} done, {left} left"),
        };
        if !self.covers_several {
            return if self.has_unrepairable() { steps + "; the log is damaged" } else { steps };
        }
        let mut sentence = format!("{}: {steps}", counted(self.logs.len() as u64, "log"));
        if let Some(logs) = self.logs_that(LogRepair::is_damaged) {
            sentence += &format!("; damaged: {logs}");
        }
        if let Some(logs) = failed {
            sentence += &format!("; failed for {logs}");
        }
        sentence
    }

    fn has_unrepairable(&self) -> bool {
        self.logs.iter().any(|repair| !repair.unrepairable.is_empty())
    }

    fn logs_that(&self, holds: impl Fn(&LogRepair) -> bool) -> Option<String> {
        let logs = self.logs.iter().filter(|repair| holds(repair));
        named("log", &Vec::from_iter(logs.map(|repair| repair.log.as_str())))
    }

    fn document(&self) -> RepairDocument<'_> {
        if !self.covers_several {
            return RepairDocument::new(&self.logs, false);
        }
        let logs = self.logs.chunks(1).map(|one| RepairDocument {
            log: Some(one[0].log.as_str()),
            ..RepairDocument::new(one, false)
        });
        let default = self.logs.iter().find(|repair| repair.log.is_default());
        let all = RepairDocument::new(&self.logs, true);
        RepairDocument {
            failed: all.failed || self.catalog_exit.is_some(),
            quarantine: default.and_then(|repair| repair.quarantine.as_deref()),
            logs: Some(logs.collect()),
            ..all
        }
    }
}

/// The steps that were done and those that are left, as JSON.
#[derive(Serialize)]
struct RepairDocument<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    log: Option<&'a str>,
    changed: bool,
    loses_data: bool,
    #[serde(skip_serializing_if = "is_zero")]
    readable_records: u64,
    #[serde(skip_serializing_if = "is_zero")]
    discarded_readable_records: u64,
    #[serde(skip_serializing_if = "is_zero")]
    unrepairable_findings: u64,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    failed: bool,
    done: Vec<StepDocument<'a>>,
    left: Vec<StepDocument<'a>>,
    quarantine: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    logs: Option<Vec<RepairDocument<'a>>>,
}

#[derive(Serialize)]
struct StepDocument<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    log: Option<&'a str>,
    step: &'static str,
    segment: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    first_offset: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_offset: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    bytes: Option<u64>,
    loses_data: bool,
    message: String,
}

impl<'a> RepairDocument<'a> {
    /// The document for some logs together. With `names_logs`, each step names its log.
    fn new(logs: &'a [LogRepair], names_logs: bool) -> RepairDocument<'a> {
        let mut done = Vec::new();
        let mut left = Vec::new();
        for repair in logs {
            let log = names_logs.then(|| repair.log.as_str());
            done.extend(repair.done.iter().map(|step| StepDocument::new(log, step)));
            left.extend(repair.left.iter().map(|step| StepDocument::new(log, step)));
        }
        let readable = logs.iter().filter_map(|repair| repair.readable.as_ref());
        let discarded = logs.iter().filter_map(|repair| repair.discarded.as_ref());
        RepairDocument {
            log: None,
            changed: !done.is_empty(),
            loses_data: logs.iter().any(LogRepair::loses_data),
            readable_records: readable.map(|readable| readable.count).sum(),
            discarded_readable_records: discarded.map(|discarded| discarded.count).sum(),
            unrepairable_findings: logs.iter().map(|repair| repair.unrepairable.len() as u64).sum(),
            failed: logs.iter().any(|repair| repair.failure.is_some()),
            done,
            left,
            quarantine: logs.first().and_then(|repair| repair.quarantine.as_deref()),
            logs: None,
        }
    }
}

impl<'a> StepDocument<'a> {
    fn new(log: Option<&'a str>, step: &RepairStep) -> StepDocument<'a> {
        let last = |end: Offset| Some(end.0.saturating_sub(1));
        let (name, segment, first_offset, last_offset, bytes) = match step {
            RepairStep::CutTornTail(tail) => {
                ("cut_torn_tail", tail.segment, Some(tail.offset.0), None, Some(tail.bytes))
            }
            RepairStep::RebuildIndex { segment } => ("rebuild_index", *segment, None, None, None),
            RepairStep::RemoveEmpty { segment } => ("remove_empty", *segment, None, None, None),
            RepairStep::GiveUp { segment, offsets, bytes } => {
                ("give_up", *segment, Some(offsets.start.0), last(offsets.end), Some(*bytes))
            }
            RepairStep::GiveUpMore { segment, bytes, .. } => {
                ("give_up_more", *segment, None, None, Some(*bytes))
            }
            RepairStep::Quarantine { segment, bytes } => {
                ("quarantine", *segment, None, None, Some(*bytes))
            }
            RepairStep::AcceptIncompleteCopy => {
                ("accept_incomplete_copy", Offset(0), None, None, None)
            }
            RepairStep::AcceptLostStart { offsets } => {
                ("accept_lost_start", offsets.start, Some(offsets.start.0), last(offsets.end), None)
            }
            RepairStep::LeaveGap { offsets } => {
                ("leave_gap", offsets.start, Some(offsets.start.0), last(offsets.end), None)
            }
            RepairStep::AcceptUnknownOutcomes => {
                ("accept_unknown_outcomes", Offset(0), None, None, None)
            }
            RepairStep::AbortTransactions { offset } => {
                ("abort_transactions", Offset(0), Some(offset.0), None, None)
            }
        };

        StepDocument {
            log,
            step: name,
            segment: segment.0,
            first_offset,
            last_offset,
            bytes,
            loses_data: step.loses_data(),
            message: step.describe(),
        }
    }
}
