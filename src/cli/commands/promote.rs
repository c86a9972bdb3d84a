//! `proglog promote`: makes a standby or a restored backup the successor of a lost site.

mod report;

use std::io::Write;

use clap::Args;

use self::report::{Occasion, Report};
use super::backup::make_files_private;
use super::cluster::hints::start_line;
use super::cluster::init;
use crate::cli::parsing::gap_args::GapArgs;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::quoted;
use crate::cli::system::{log_dir, unfinished_copy};
use crate::cluster::{StoppedServer, parse_name};
use crate::error::StableCode;
use crate::log::copies::backup::promotion_plan::{PromotionPlan, PromotionStage};
use crate::log::copies::promotion::{LogLoss, PromotionSurvey};
use crate::log::fs::DirLock;
use crate::log::{CatalogReader, Consent, LogError, LogName, LogReader};
use crate::text::time::now_us;

const DETAILS: &str = "\
A copy lacks the newest records of its source. If new records got their offsets, a consumer that had
read the lost ones would skip the new ones. So this command ends each partition with a gap, and moves
the cursors at its end past that gap. Only _schemas and topics named *-changelog get none. Open
transactions are aborted, and no `backup` can continue the directory. Until it has run, `serve`,
`append` and `cluster init` reject a backup or a restored copy.

Without --yes it prints the copy's time and its plan, and exits with 2. That works while `backup
--follow` runs. If the command is interrupted, run it again: a directory is promoted only once, by its
first plan. It never touches a bucket. Without --node-name it reads only the ends of the segments, and
`proglog verify --all` checks the rest.

With --output json, each log has a line with `copied_to`, its old end, and `next_offset`.

Exit codes: 3 the copy is unfinished or damaged, or needs --accept-loss; 5 the directory is a node's,
or has changed since its promotion; 6 it is in use.

Examples:
  proglog -d /var/lib/proglog promote                            show the plan
  proglog -d /var/lib/proglog promote --yes                      for a standalone server
  proglog -d /var/lib/proglog promote --yes --node-name log-d    for the first node of a new cluster
  proglog -d /var/lib/proglog promote --yes --skip-offsets 0     for a trial, or if the copy lacks nothing";

/// Make a standby or a restored backup the successor of a lost server or cluster
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(crate) struct PromoteArgs {
    /// Carry out the plan
    #[arg(short, long)]
    yes: bool,

    /// Also make the directory the first node of a new cluster, with this name, as `cluster init` does
    #[arg(long, env = "PROGLOG_NODE_NAME", value_name = "NAME", value_parser = parse_name)]
    node_name: Option<String>,

    #[command(flatten)]
    gaps: GapArgs,

    /// Promote the copy although logs have stalled, lack records, or were hidden from its backup
    #[arg(long)]
    accept_loss: bool,
}

/// One run of the command.
struct Promoter<'a> {
    args: &'a PromoteArgs,
    reader: &'a CatalogReader,
    context: &'a Context,
}

pub(crate) fn run(
    args: &PromoteArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    let reader = &CatalogReader::open(&context.root).map_err(|error| explain(&error))?;
    if reader.is_of_named_log() {
        let message = format!("{} holds only one named log", quoted(context.root.as_os_str()));
        return Err(Failure::usage(message)
            .hint("name the directory that has the folder logs/")
            .into());
    }
    let default_log = LogReader::open(&context.root)?;
    log_dir::check(&default_log, &context.root)?;
    let promoter = Promoter { args, reader, context };
    make_files_private();

    if !args.yes {
        promoter.preview(default_log.has_writer(), out)?;
        if let Some(name) = &args.node_name {
            context.note(&format!(
                "the directory then becomes {name}, the first node of a new cluster"
            ));
        }
        let failure = Failure::usage("nothing was changed");
        return Err(failure.hint("run the same command with --yes to carry out this plan").into());
    }
    if reader.check_standalone().is_err() && reader.promotion_stage().is_some() {
        promoter.confirm_node(out)?;
    } else {
        promoter.promote(out)?;
    }
    Ok(Exit::Done)
}

impl Promoter<'_> {
    fn report<'a>(
        &'a self,
        plan: &'a PromotionPlan,
        occasion: Occasion,
    ) -> Result<Report<'a>, LogError> {
        let catalog = self.reader.load()?;
        let as_of = self.reader.as_of();
        let gaps = self.args.gaps.to_gaps(&[]);
        Ok(Report { occasion, plan, catalog, as_of, gaps, context: self.context })
    }

    fn preview(&self, has_writer: bool, out: &mut impl Write) -> anyhow::Result<()> {
        if let Some(stage) = self.reader.promotion_stage() {
            let PromotionSurvey { plan, lost } = self.repeated_survey(stage, None, out)?;
            let report = self.report(&plan, Occasion::Repetition)?;
            report.print(out)?;
            report.warn_of(&report::describe_losses(&lost), self.args.accept_loss);
            return Ok(());
        }

        self.reader.check_standalone().map_err(|error| explain(&error))?;
        match self.check_finished() {
            // A running backup marks its copy for moments, and may well finish it.
            Err(failure) if has_writer => {
                self.context.warn(&format!("for now, {}", failure.message))
            }
            checked => checked?,
        }
        let PromotionSurvey { plan, lost } = self.survey(None)?;
        let report = self.report(&plan, Occasion::Preview)?;
        report.print(out)?;
        report.warn_of(&report.losses(&lost), self.args.accept_loss);
        Ok(())
    }

    fn promote(&self, out: &mut impl Write) -> anyhow::Result<()> {
        if self.args.accept_loss {
            self.mark_missing_as_lost()?;
        }

        let lock = self.lock()?;
        let (plan, occasion) = match self.reader.promotion_stage() {
            Some(stage) => {
                let PromotionSurvey { plan, lost } =
                    self.repeated_survey(stage, Some(&lock), out)?;
                self.check_consent(&report::describe_losses(&lost))?;
                (plan, Occasion::Repetition)
            }
            None => (self.begin(&lock)?, Occasion::Promotion),
        };
        let finished = self.reader.finish_promotion(&plan, lock, now_us());
        let lock = finished.map_err(|error| self.advise_repeating(&error))?;
        let report = self.report(&plan, occasion)?;
        report.print(out)?;
        report.warn_of(&report.losses(&[]), true);

        let dir = quoted(self.context.root.as_os_str());
        let Some(name) = &self.args.node_name else {
            self.context.note(&format!(
                "{dir} is promoted, and `proglog -d {dir} serve` serves it; add your other flags, such as --kafka-addr"
            ));
            return Ok(());
        };
        if let Some(quarantine) = self.reader.quarantine_unlisted()? {
            self.context.warn(&format!(
                "a node can't keep the copies that the backup had set aside, so they are now in {}",
                quoted(quarantine.as_os_str())
            ));
        }
        drop(lock);
        init::run_for(name, self.context, out).map(drop)
    }

    fn lock(&self) -> Result<DirLock, Failure> {
        self.reader.lock().map_err(|error| explain(&error))
    }

    /// Fails if the copy is unfinished, as a whole or in one topic.
    fn check_finished(&self) -> Result<(), Failure> {
        let dir = &self.context.root;
        log_dir::check_complete(dir)?;
        self.reader.load()?.logs().try_for_each(|log| unfinished_copy::check(self.reader, dir, log))
    }

    /// Checks the topics of the flags, and makes a plan.
    fn survey(&self, lock: Option<&DirLock>) -> Result<PromotionSurvey, Failure> {
        self.args.gaps.check()?;
        let catalog = self.reader.load()?;
        let is_missing = |topic: &&LogName| catalog.logs_of_topic(topic).next().is_none();
        if let Some(topic) = self.args.gaps.topics().find(is_missing) {
            let message = format!("the copy has no topic `{topic}`");
            let failure = Failure::new(StableCode::NoSuchTopic, message);
            return Err(failure.hint("`proglog topics list` shows its topics"));
        }
        Ok(self.reader.survey(&self.args.gaps.to_gaps(&[]), lock)?)
    }

    /// Repairs the logs that lack segments, so that they reach their known ends again.
    fn mark_missing_as_lost(&self) -> Result<(), Failure> {
        let lock = self.lock()?;
        let lost = match self.reader.promotion_stage() {
            None => {
                self.check_finished()?;
                self.survey(Some(&lock))?.lost
            }
            Some(stage @ PromotionStage::Begun) => {
                let plan = self.reader.stored_plan(stage)?;
                self.reader.save_lost_ends(&plan, &lock)?;
                self.reader.find_lost_since(&plan, Some(&lock))?
            }
            // The directory may be in service by now, and have a backup that is better than accepting the loss.
            Some(PromotionStage::Finished) => return Ok(()),
        };
        // A repair of the default log takes that lock itself.
        drop(lock);

        for loss @ LogLoss { log, .. } in &lost {
            self.context.warn(&report::describe_loss(loss));
            let (repaired, _) = self.reader.repair(log, Consent::AcceptLoss, None)?;
            for step in repaired.done.iter().filter(|step| step.loses_data()) {
                self.context.warn(&format!("repaired {}: {}", log.name, step.describe()));
            }
        }
        Ok(())
    }

    /// Checks a copy that nobody has begun to promote, and stores its plan.
    fn begin(&self, lock: &DirLock) -> Result<PromotionPlan, Failure> {
        self.check_finished()?;
        let PromotionSurvey { plan, lost } = self.survey(Some(lock))?;
        self.check_consent(&self.report(&plan, Occasion::Preview)?.losses(&lost))?;
        self.reader.begin_promotion(&plan, lock)?;
        Ok(plan)
    }

    /// Fails if there are losses, unless the flags accept them.
    fn check_consent(&self, losses: &[String]) -> Result<(), Failure> {
        if losses.is_empty() || self.args.accept_loss {
            return Ok(());
        }
        let message = format!("nothing was changed, because {}", losses.join("; and "));
        Err(Failure::new(StableCode::IncompleteCopy, message).hint(
            "promote a better copy if you have one, or add --accept-loss to go on without the lost records",
        ))
    }

    /// The plan of an earlier run, and what was lost since. If that run has finished, any change is an error.
    fn repeated_survey(
        &self,
        stage: PromotionStage,
        lock: Option<&DirLock>,
        out: &mut impl Write,
    ) -> anyhow::Result<PromotionSurvey> {
        let plan = self.reader.stored_plan(stage)?;
        let dir = quoted(self.context.root.as_os_str());
        if stage == PromotionStage::Begun {
            self.context.note(&format!("the promotion of {dir} has begun already, with this plan"));
            return Ok(PromotionSurvey { lost: self.reader.find_lost_since(&plan, lock)?, plan });
        }

        if let Err(failure) = self.check_unchanged(&plan, lock) {
            self.report(&plan, Occasion::Repetition)?.print_logs(out)?;
            return Err(failure.into());
        }
        self.context.note(&format!("{dir} was promoted already, with this plan"));
        Ok(PromotionSurvey { plan, lost: Vec::new() })
    }

    /// Fails unless the logs are as a finished promotion has left them. Logs that were used would need new gaps.
    fn check_unchanged(&self, plan: &PromotionPlan, lock: Option<&DirLock>) -> Result<(), Failure> {
        let dir = quoted(self.context.root.as_os_str());
        let promote_copy = format!("promote a copy: `proglog -d NEW_DIR restore {dir}` makes one");
        if let Some(log) = self.reader.find_changed_since(plan, lock)? {
            let message =
                format!("{dir} was promoted with this plan, and log {log} has changed since");
            let hint = format!("a directory is promoted only once. For new gaps, {promote_copy}");
            return Err(Failure::new(StableCode::Promoted, message).hint(hint));
        }

        let losses = report::describe_losses(&self.reader.find_lost_since(plan, lock)?);
        if losses.is_empty() {
            return Ok(());
        }
        let message = format!("{dir} was promoted with this plan, but {}", losses.join("; and "));
        Err(Failure::new(StableCode::IncompleteCopy, message).hint(format!(
            "`proglog -d {dir} verify --all` says how to repair it. If that finds no damage, {promote_copy}"
        )))
    }

    /// Repeats the result of a run that has made the directory a node.
    fn confirm_node(&self, out: &mut impl Write) -> anyhow::Result<()> {
        let dir = &self.context.root;
        let node = StoppedServer::inspect(dir).map_err(|error| explain(&error))?;
        let plan = self.repeated_survey(PromotionStage::Finished, None, out)?.plan;
        let name = node.membership.server.map(|server| server.name).unwrap_or_default();
        if self.args.node_name.as_ref() != Some(&name) {
            let message = format!("{} has become the node {name}", quoted(dir.as_os_str()));
            let failure = Failure::new(StableCode::ClusterMember, message);
            return Err(failure.hint(start_line(dir, &name)).into());
        }
        self.report(&plan, Occasion::Repetition)?.print(out)?;
        self.context.note(&start_line(dir, &name));
        Ok(())
    }

    fn advise_repeating(&self, error: &LogError) -> Failure {
        Failure::from(error).hint(format!(
            "the promotion of {} hasn't finished: remove the cause, and run the same `promote` again",
            quoted(self.context.root.as_os_str())
        ))
    }
}

fn explain(error: &LogError) -> Failure {
    let hint = match error {
        LogError::InUse { .. } => {
            "stop the `backup --follow` or the server that uses it, and keep its service from starting again"
        }
        LogError::NoSuchLog { .. } => {
            "name the directory of a standby or a restored backup with --dir"
        }
        LogError::ClusterMember { .. } => {
            "promote a backup of the cluster instead. If only this node is left, `proglog cluster recover` makes it a \
             cluster of its own"
        }
        _ => return Failure::from(error),
    };
    Failure::from(error).hint(hint)
}
