//! `proglog topics restore`: brings topics from a directory into a running server. `backup/restore` is its engine.

mod args;
mod directory;
mod engine;
mod groups;
mod hints;
mod newer;
mod replacement_report;
mod report;
mod uncopied;

use std::collections::BTreeSet;
use std::io::Write;

use serde_json::json;

pub(super) use self::args::RestoreArgs;
use self::directory::LockedDir;
use self::engine::Progress;
use self::hints::explain;
use self::report::Report;
use crate::backup::restore::{Newer, Plan, Replacement, Restore, SourceDir};
use crate::bucket::BucketUrl;
use crate::cli::commands::restore::removed::{self, Removed};
use crate::cli::commands::restore::source::Choice;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::place::Place;
use crate::cli::system::blocking_client::BlockingClient;
use crate::log::copies::restore::source::SourceLog;
use crate::log::{LogError, LogName};
use crate::service::UPGRADE_NEEDED;
use crate::text::words::named;

pub(super) fn run(
    args: &RestoreArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let address = check(args)?;
    let connect = || args.server.connect(address, &LogName::default(), false, &[]);
    if args.cancel {
        return cancel(&connect()?.0, args, context, out);
    }
    let choice = Choice {
        topics: &args.topics,
        ids: &args.ids,
        includes_deleted: args.include_deleted,
        accepts_loss: args.accept_loss,
    };
    let options = args.options();
    let dir = LockedDir::open(args.backup_dir(), &choice, context)?;
    let backup = dir.source()?;
    let sources = dir.examine(&args.topics, &options.alterations)?;
    let newer = newer::open(args, backup, &sources, context)?;
    let newer = match &newer {
        Some((dir, topics)) => Some(Newer { dir: dir.source()?, topics }),
        None => None,
    };

    let server = connect()?.0;
    let place = Place::Server(server.client.address().to_owned());
    let command = Command { args, dir: &dir, place, context };
    let failed = |error| explain(error, args);
    if args.replace && Replacement::is_needed(&server, &sources).map_err(failed)? {
        command
            .replace(Replacement::plan(&server, backup, &sources, &options).map_err(failed)?, out)
    } else {
        command
            .restore(Restore::plan(&server, backup, sources, newer, &options).map_err(failed)?, out)
    }
}

/// What it takes to carry out a planned run, and to report on it.
struct Command<'a> {
    args: &'a RestoreArgs,
    dir: &'a LockedDir,
    place: Place,
    context: &'a Context,
}

impl Command<'_> {
    fn restore(&self, mut run: Restore<'_>, out: &mut impl Write) -> anyhow::Result<()> {
        let Command { args, dir, context, .. } = *self;
        let removed = find_removed(&run.plan, dir.source()?, &run.sources)?;
        removed::check(&removed, args.accept_loss)?;
        let logs =
            run.run(&Progress::new(context, args.dry_run)).map_err(|it| explain(it, args))?;

        uncopied::check(&run.uncopied().map_err(Failure::from)?, args)?;
        if run.plan.loses_records() {
            groups::warn_of_retention(run.sources.iter().map(|log| (&log.restored.entry, log.end)));
        }
        let report = Report {
            logs: &logs,
            deleted: &dir.deleted,
            removed: &removed,
            left_out: &run.left_out,
            is_dry_run: args.dry_run,
            existing_topics: run.plan.existing_topics(),
        };
        Ok(report.print(&self.place, context, out)?)
    }

    fn replace(&self, mut run: Replacement<'_>, out: &mut impl Write) -> anyhow::Result<()> {
        let Command { args, dir, context, .. } = *self;
        let mut removed = Vec::new();
        if let Some(plan) = &run.plan {
            for topic in &run.topics {
                removed.extend(find_removed(plan, dir.source()?, &topic.sources)?);
            }
        }
        removed::check(&removed, args.accept_loss)?;
        run.run(&Progress::new(context, args.dry_run)).map_err(|it| explain(it, args))?;

        replacement_report::warn(&run);
        let report = Report {
            logs: &[],
            deleted: &dir.deleted,
            removed: &removed,
            left_out: &run.left_out,
            is_dry_run: args.dry_run,
            existing_topics: &[],
        };
        Ok(replacement_report::print(&report, &run, &self.place, context, out)?)
    }
}

/// The records that the restore brings back although the backup's source had removed them.
fn find_removed(
    plan: &Plan<'_>,
    backup: SourceDir<'_>,
    sources: &[SourceLog],
) -> Result<Vec<Removed>, Failure> {
    let starts = backup.read(|dir| dir.source_starts())?;
    let find = |log: &SourceLog| {
        let removed = Removed::among(&log.entry.name, log.offsets(), starts.get(&log.entry.id)?)?;
        let mut limits = log.restored.entry.settings;
        let retention = plan.retention_of(&limits);
        limits.retain_age = retention.max_age;
        limits.retain_bytes = retention.max_bytes;
        Some(removed.under(limits, backup.reader, &log.entry))
    };
    Ok(sources.iter().filter_map(find).collect())
}

/// Drops the staged logs of the topics, if there are any.
fn cancel(
    server: &BlockingClient,
    args: &RestoreArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let topics = Vec::from_iter(args.topics.iter().map(|topic| (topic.clone(), None)));
    server.call(server.client.cancel_restore(&topics)).map_err(|failure| {
        if failure.code != UPGRADE_NEEDED {
            return failure;
        }
        failure.hint(
            "if `proglog topics list` shows the topic as hidden, `proglog topics delete NAME --yes` cancels its restore",
        )
    })?;
    let names = Vec::from_iter(args.topics.iter().map(LogName::as_str));
    let sentence = format!(
        "cancelled any unfinished restore of {}",
        named("topic", &names).unwrap_or_default()
    );
    let document = json!({"topics": names, "cancelled": true});
    let place = Place::Server(server.client.address().to_owned());
    Ok(place.print_result(out, context.output, &sentence, &document)?)
}

/// Rejects flags that don't fit together, and returns the server's address.
fn check(args: &RestoreArgs) -> Result<&str, Failure> {
    for name in args.topics.iter().chain(&args.new_name) {
        name.check_changeable_topic().map_err(LogError::from)?;
    }
    if BTreeSet::from_iter(&args.topics).len() < args.topics.len() {
        return Err(Failure::usage("a topic is named twice"));
    }
    if args.new_name.is_some() && args.topics.len() > 1 {
        return Err(Failure::usage("--as renames only one topic")
            .hint("restore the others in a run of their own"));
    }
    if let Some(url) = args.backup_dir().to_str().filter(|text| BucketUrl::is_meant(text)) {
        let hint = format!(
            "`proglog -d DIR restore {url} --log {}` copies a topic into one",
            args.topics[0]
        );
        return Err(Failure::usage("--from takes a directory, not a bucket").hint(hint));
    }
    args.server.server.as_deref().ok_or_else(|| {
        Failure::usage("`topics restore` needs a running server")
            .hint("add --server HOST:PORT; `proglog restore` copies a backup into a new directory")
    })
}
