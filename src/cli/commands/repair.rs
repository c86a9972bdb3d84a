//! `proglog repair`: prints a plan, and carries it out only with consent: `--yes` for the steps that lose nothing, and
//! `--accept-loss` for those that lose data.

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use clap::Args;
use serde::Serialize;

use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{counted, print_json, quoted};
use crate::cli::reporting::place::{Place, Placed};
use crate::cli::system::{log_dir, named_log};
use crate::log::{
    self, CatalogReader, Consent, LogConfig, LogEntry, LogError, LogReader, Offset, RepairStep,
};
use crate::text::remedy::RESTORE_FIRST;

const DETAILS: &str = "\
Without --yes it prints a plan and changes nothing. If a backup or a bucket has the damaged records, discard
nothing: run `proglog backup` or `proglog bucket flush` once more, and then `proglog restore`.

  --yes                 cut torn tails, rebuild indexes, remove empty leftovers: loses nothing
  --yes --accept-loss   also discard the damaged records that the plan names; first their bytes are
                        saved in a quarantine folder; all offsets stay the same

The quarantine folder is DIR.quarantine, next to the log. It is DIR/quarantine if the log's directory is
a mount point or nothing may be created next to it. New files belong to the log's owner, also if root runs
the repair.

Exit codes: 0 nothing is left to do, 7 steps are left that lose nothing, 3 steps are left that lose data.

Examples:
  proglog repair
  proglog repair --yes
  proglog repair --yes --accept-loss
  proglog repair --yes --accept-loss --quarantine /var/tmp/quarantine";

/// Show what can be done about damage; do it with --yes
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(crate) struct RepairArgs {
    /// Carry out the steps that lose nothing
    #[arg(short, long)]
    yes: bool,

    /// With --yes: also discard damaged records; their bytes are saved in a quarantine folder
    #[arg(long)]
    accept_loss: bool,

    /// Where to save damaged files, in a numbered folder for each repair
    #[arg(long, env = "PROGLOG_QUARANTINE", value_name = "DIR")]
    quarantine: Option<PathBuf>,
}

/// Prints the plan, or the steps that were carried out.
pub(crate) fn run(
    args: RepairArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    let outcome = carry_out(&args, context)?;
    if outcome.done.is_empty() && outcome.left.is_empty() {
        log_dir::check(&LogReader::open(&context.dir)?, &context.dir)?;
    }
    let place = &Place::directory(&context.root);
    if context.is_json() {
        print_json(out, &Placed { document: outcome.document(), place })?;
    } else {
        outcome.print(place, out)?;
        if outcome.left.iter().any(could_be_restored) {
            context.note(RESTORE_FIRST);
        }
        if let Some(advice) = outcome.advice(&args) {
            context.note_for_directory(advice);
        }
    }
    if outcome.done.iter().chain(&outcome.left).any(RepairStep::loses_data) && is_compacted(context)
    {
        context.note("this log is compacted: a key whose newest record is lost vanishes, or gets an older value back, also if it was deleted");
    }
    if outcome.done.contains(&RepairStep::AcceptIncompleteCopy) {
        note_damaged_logs(context)?;
    }
    Ok(outcome.exit())
}

/// Whether a step gives up what a backup may still have. An unfinished copy has to be finished instead.
fn could_be_restored(step: &RepairStep) -> bool {
    step.loses_data() && *step != RepairStep::AcceptIncompleteCopy
}

/// Names the logs that an accepted copy leaves damaged: compacted ones that end before their keys' newest values.
fn note_damaged_logs(context: &Context) -> Result<(), LogError> {
    let reader = CatalogReader::open(&context.root)?;
    let dir = quoted(context.root.as_os_str());
    for entry @ LogEntry { name, .. } in reader.load()?.logs() {
        if reader.read(entry).is_ok_and(|log| !log.recovery().damage.is_empty()) {
            context.note(&format!(
                "{name} is still damaged: `proglog -d {dir} --log={name} repair --yes --accept-loss` accepts it, too"
            ));
        }
    }
    Ok(())
}

/// Whether the log is set to be compacted, or has been.
fn is_compacted(context: &Context) -> bool {
    named_log::find(&context.root, &context.log).is_ok_and(|(_, log)| log.settings.compact)
        || LogReader::open(&context.dir).is_ok_and(|log| log.pack_status().was_compacted())
}

fn carry_out(args: &RepairArgs, context: &Context) -> anyhow::Result<Outcome> {
    if !args.yes {
        let left = log::plan_repair(&context.dir)?.steps;
        return Ok(Outcome { planned_only: true, done: Vec::new(), left, quarantine: None });
    }
    let _lock = named_log::lock(context, &LogConfig::default())?;
    let consent = if args.accept_loss { Consent::AcceptLoss } else { Consent::Lossless };
    let repaired = match &args.quarantine {
        Some(quarantine) => log::repair_with_quarantine(&context.dir, consent, quarantine),
        None => log::repair(&context.dir, consent),
    };
    let repaired = repaired.map_err(|error| advise(&error, args.quarantine.as_deref()))?;
    let quarantine = repaired.quarantine.map(|path| path.display().to_string());
    Ok(Outcome { planned_only: false, done: repaired.done, left: repaired.left, quarantine })
}

/// Names `--quarantine` if the copies can't be written.
fn advise(error: &LogError, chosen: Option<&Path>) -> Failure {
    let failure = Failure::from(error);
    let (LogError::Io { path, .. }
    | LogError::DiskFull { path, .. }
    | LogError::NotADirectory { path }) = error
    else {
        return failure;
    };
    let is_quarantine = |dir: &Path| dir.to_string_lossy().ends_with("quarantine");
    let is_of_quarantine = match chosen {
        Some(chosen) => path.starts_with(chosen) || chosen.starts_with(path),
        None => path.ancestors().take(3).any(is_quarantine),
    };
    if !is_of_quarantine {
        return failure;
    }
    failure.hint("--quarantine DIR saves the damaged files elsewhere; it needs free space for their whole segments")
}

struct Outcome {
    planned_only: bool,
    done: Vec<RepairStep>,
    left: Vec<RepairStep>,
    quarantine: Option<String>,
}

impl Outcome {
    fn loses_data(&self) -> bool {
        self.left.iter().any(RepairStep::loses_data)
    }

    fn exit(&self) -> Exit {
        match self.left.is_empty() {
            true => Exit::Done,
            false if self.loses_data() => Exit::Damaged,
            false => Exit::NeedsRecovery,
        }
    }

    fn print(&self, place: &Place, out: &mut impl Write) -> io::Result<()> {
        for step in &self.done {
            writeln!(out, "done: {}", step.describe())?;
        }
        for step in &self.left {
            let loss = if step.loses_data() { " (loses data)" } else { "" };
            let word = if self.planned_only { "planned" } else { "left" };
            writeln!(out, "{word}: {}{loss}", step.describe())?;
        }
        if let Some(quarantine) = &self.quarantine {
            writeln!(out, "the discarded bytes are in {quarantine}")?;
        }
        if self.done.is_empty() {
            writeln!(out, "{}", self.sentence())?;
        } else {
            writeln!(out, "{} ({place})", self.sentence())?;
        }
        out.flush()
    }

    fn sentence(&self) -> String {
        let done = self.done.len() as u64;
        let left = self.left.len() as u64;
        match (done, left) {
            (0, 0) => "nothing to repair".into(),
            (_, 0) => format!("{} done, nothing is left to repair", counted(done, "step")),
            (0, _) if self.planned_only => {
                format!("{} planned, nothing was changed", counted(left, "step"))
            }
            _ => format!("{} done, {} left", counted(done, "step"), counted(left, "step")),
        }
    }

    fn advice(&self, args: &RepairArgs) -> Option<&'static str> {
        if self.left.is_empty() {
            None
        } else if !self.loses_data() {
            Some("`proglog repair --yes` does it")
        } else if args.accept_loss || args.yes {
            Some("`proglog repair --yes --accept-loss` does it; intact records aren't touched")
        } else {
            Some(
                "`proglog repair --yes` does what loses nothing, `proglog repair --yes \
                 --accept-loss` the rest, too; intact records aren't touched",
            )
        }
    }

    fn document(&self) -> RepairDocument<'_> {
        RepairDocument {
            changed: !self.done.is_empty(),
            loses_data: self.loses_data(),
            done: self.done.iter().map(StepDocument::new).collect(),
            left: self.left.iter().map(StepDocument::new).collect(),
            quarantine: self.quarantine.as_deref(),
        }
    }
}

/// The steps that were done and those that are left, as JSON.
#[derive(Serialize)]
struct RepairDocument<'a> {
    changed: bool,
    loses_data: bool,
    done: Vec<StepDocument>,
    left: Vec<StepDocument>,
    quarantine: Option<&'a str>,
}

#[derive(Serialize)]
struct StepDocument {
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

impl StepDocument {
    fn new(step: &RepairStep) -> StepDocument {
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
            RepairStep::AcceptUnknownOutcomes => {
                ("accept_unknown_outcomes", Offset(0), None, None, None)
            }
            RepairStep::AbortTransactions { offset } => {
                ("abort_transactions", Offset(0), Some(offset.0), None, None)
            }
        };
        let segment = segment.0;
        let loses_data = step.loses_data();
        let message = step.describe();
        StepDocument { step: name, segment, first_offset, last_offset, bytes, loses_data, message }
    }
}
