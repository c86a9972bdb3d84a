//! `proglog repair`: prints a plan, and carries it out only with consent: `--yes` for the steps that lose nothing, and
//! `--accept-loss` for those that lose data.
//!
//! Invariant: records are discarded only in the log or the topic that the command names, or else in the default log.

mod report;

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use clap::Args;

use self::report::{LogRepair, Summary};
use crate::cli::parsing::partition_args::PartitionArgs;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::suggestions::{Scope, flag};
use crate::cli::system::readable_records::ReadableRecords;
use crate::cli::system::{log_dir, named_log};
use crate::log::{
    CatalogReader, Consent, LogEntry, LogError, LogName, LogReader, RepairStep, Repaired,
};

const DETAILS: &str = "\
Without --yes it prints a plan and changes nothing. If a backup or a bucket has the damaged records, discard
nothing: the plan says how to restore the topic alone if that works, and otherwise all logs.

  --yes                 cut torn tails, rebuild indexes, remove empty leftovers: loses nothing
  --yes --accept-loss   also discard the records that the plan names; first their bytes are
                        saved in a quarantine folder; all offsets stay the same

Without --log or --topic, the plan and --yes cover every log of the directory, but --accept-loss only the
default log. If there are named logs, JSON has the result of each in `logs`; `quarantine` is the default
log's, and the other fields are about all.

The quarantine folder is DIR.quarantine, next to the log. It is DIR/quarantine if the log's directory is
a mount point or nothing may be created next to it. New files belong to the log's owner, also if root runs
the repair.

Exit codes: 0 nothing is left to do, 7 steps are left that lose nothing, 3 steps are left that lose data,
there is damage that no step repairs, or a promotion has yet to be finished.

Examples:
  proglog repair
  proglog repair --yes
  proglog repair --yes --accept-loss --topic orders
  proglog repair --yes --accept-loss --quarantine /var/tmp/quarantine";

/// Show what can be done about damage; do it with --yes
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(crate) struct RepairArgs {
    /// Carry out the steps that lose nothing
    #[arg(short, long)]
    yes: bool,

    /// With --yes: also discard damaged records, in the log or topic that is named, or else in the default log; their
    /// bytes are saved in a quarantine folder
    #[arg(long)]
    accept_loss: bool,

    /// Repair all partitions of this topic
    #[arg(short, long, value_name = "NAME", value_parser = LogName::parse_topic)]
    pub(crate) topic: Option<LogName>,

    #[command(flatten)]
    pub(crate) partition: PartitionArgs,

    /// Where to save damaged files, in a numbered folder for each repair
    #[arg(long, env = "PROGLOG_QUARANTINE", value_name = "DIR")]
    quarantine: Option<PathBuf>,
}

/// One run of the command in a directory.
struct Repairer<'a> {
    args: &'a RepairArgs,
    reader: &'a CatalogReader,
    context: &'a Context,
}

/// Prints the plan, or the steps that were carried out. The last line is the verdict.
pub(crate) fn run(
    args: RepairArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    let (reader, entry) = named_log::entry(context)?;
    let repairer = Repairer { args: &args, reader: &reader, context };
    let covers_several = match context.scope {
        Scope::Unnamed => !matches!(named_log::n_others(context), Ok(0)),
        Scope::Log(_) => false,
        Scope::Topic(_) => true,
    };
    let mut summary = Summary::new(covers_several, !args.yes);
    if covers_several {
        repairer.repair_several(&mut summary, out)?;
    } else {
        // The default log's own lock keeps a server out.
        let needs_lock = args.yes && !entry.name.is_default();
        let _lock = needs_lock.then(|| reader.lock()).transpose()?;
        summary.add(repairer.repair(&entry)?, context, out)?;
        named_log::note_others("repair", context);
    }
    if context.scope == Scope::Unnamed && summary.catalog_exit.is_none() {
        named_log::note_unlisted(&reader, context)?;
    }

    let quarantine = args.quarantine.map(|path| flag("--quarantine", path.as_os_str()));
    summary.advise(&quarantine.unwrap_or_default(), context);
    summary.print_verdict(context, out)?;

    // Damage can stop a promotion halfway, so the logs may be repaired then. But only `promote` can finish it.
    if summary.exit() == Exit::Done {
        log_dir::check_not_half_promoted(&context.root)?;
    }
    Ok(summary.exit())
}

impl Repairer<'_> {
    /// Repairs the topic or all logs, even after one has failed.
    fn repair_several(&self, summary: &mut Summary, out: &mut impl Write) -> anyhow::Result<()> {
        let &Repairer { args, reader, context } = self;
        reader.check_standalone()?;
        if args.topic.is_none() {
            match self.repair(&LogEntry::default()) {
                // The writer may be a server, which has all logs.
                Err(failure) if failure.exit == Exit::InUse => return Err(failure.into()),
                repaired => self.add(&LogName::default(), repaired, summary, out)?,
            }
        }

        let _lock = args.yes.then(|| reader.lock()).transpose()?;
        let catalog = match reader.load() {
            Err(error) if args.topic.is_none() => {
                summary.catalog_exit = Some(context.report(error.into()));
                return Ok(());
            }
            loaded => loaded?,
        };
        let entries = match &args.topic {
            Some(topic) => catalog.topic(topic).map_err(LogError::from)?,
            None => catalog.logs().filter(|entry| !entry.name.is_default()).collect(),
        };
        for entry in entries {
            self.add(&entry.name, self.repair(entry), summary, out)?;
        }
        Ok(())
    }

    fn add(
        &self,
        log: &LogName,
        repaired: Result<LogRepair, Failure>,
        summary: &mut Summary,
        out: &mut impl Write,
    ) -> io::Result<()> {
        let context = &self.context.of_log(log);
        let repair = repaired.unwrap_or_else(|mut failure| {
            failure.message = format!("{log}: {}", failure.message);
            let exit = context.report(failure.field("log", log.as_str()));
            LogRepair { log: log.clone(), failure: Some(exit), ..LogRepair::default() }
        });
        summary.add(repair, context, out)
    }

    /// Plans the repair of one log, and takes the steps that the flags allow there.
    fn repair(&self, entry: &LogEntry) -> Result<LogRepair, Failure> {
        let &Repairer { args, reader, context } = self;
        let is_named_by_flags = entry.name.is_default() || context.scope != Scope::Unnamed;
        let accepts_loss = args.yes && args.accept_loss && is_named_by_flags;
        // The intact records can only be counted before they are discarded. The repair itself reports any failure.
        let plan = accepts_loss.then(|| reader.plan_repair(entry).ok()).flatten();
        let discarded =
            plan.and_then(|(plan, _)| ReadableRecords::find(&plan.steps, reader, entry));

        let (Repaired { done, mut left, quarantine }, mut unrepairable) = if args.yes {
            let consent = if accepts_loss { Consent::AcceptLoss } else { Consent::Lossless };
            let quarantine = args.quarantine.as_deref();
            reader.repair(entry, consent, quarantine).map_err(|error| advise(&error, quarantine))?
        } else {
            let (plan, unrepairable) = reader.plan_repair(entry)?;
            (Repaired { left: plan.steps, ..Repaired::default() }, unrepairable)
        };
        if left.iter().any(RepairStep::loses_data) {
            // Those steps may end some of these findings, such as the older times of an overlapping segment.
            unrepairable.clear();
        }
        if !is_named_by_flags {
            // The default log has this step for the whole directory.
            left.retain(|step| *step != RepairStep::AcceptIncompleteCopy);
        }
        if entry.name.is_default() && done.is_empty() && left.is_empty() {
            log_dir::check(&LogReader::open(&context.root)?, &context.root)?;
        }

        let was_compacted =
            || reader.read(entry).is_ok_and(|log| log.pack_status().was_compacted());
        let loses_data = done.iter().chain(&left).any(RepairStep::loses_data);
        Ok(LogRepair {
            log: entry.name.clone(),
            readable: ReadableRecords::find(&left, reader, entry),
            discarded,
            unrepairable,
            may_lose_keys: loses_data && (entry.settings.compact || was_compacted()),
            done,
            left,
            quarantine: quarantine.map(|path| path.display().to_string()),
            failure: None,
        })
    }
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
