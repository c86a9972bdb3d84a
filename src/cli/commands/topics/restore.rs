//! `proglog topics restore`: brings topics from a directory into a running server. `log/copies/restore` has the steps.
//!
//! A dry run takes the same way as a real one. Only `transfer` differs: it verifies each chunk instead of sending it.

mod args;
mod directory;
mod hints;
mod newer;
mod plan;
mod report;
mod transfer;

use std::collections::BTreeSet;
use std::io::Write;

pub(super) use self::args::RestoreArgs;
use self::directory::SourceDir;
use self::newer::Newer;
use self::plan::Plan;
use self::report::Report;
use self::transfer::Transfer;
use crate::bucket::BucketUrl;
use crate::cli::commands::restore::removed::{self, Removed};
use crate::cli::commands::restore::source::Choice;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::place::Place;
use crate::log::copies::restore::source::SourceLog;
use crate::log::{LogError, LogName};

pub(super) fn run(
    args: &RestoreArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let address = check(args)?;
    let choice = Choice {
        topics: &args.topics,
        ids: &args.ids,
        includes_deleted: args.include_deleted,
        accepts_loss: args.accept_loss,
    };
    let backup = SourceDir::open(&args.from, &choice, context)?;
    let mut sources = backup.examine(&args.topics, &args.alterations())?;
    let newer = Newer::open(args, &backup, &sources, context)?;
    for topic in newer.iter().flat_map(|newer| &newer.topics) {
        topic.add_counts(&mut sources);
    }

    let server = args.server.connect(address, &LogName::default(), false, &[])?.0;
    let mut plan = Plan::check(&server, &sources, args)?;
    let left_out = plan.leave_out_expired(&backup, &mut sources)?;
    let removed = find_removed(&backup, &sources, &plan)?;
    removed::check(&removed, args.accept_loss)?;
    plan.check_room(&sources, newer.as_ref().map_or(0, Newer::stored_bytes))?;

    let transfer = Transfer::begin(&mut plan, &sources)?;
    let logs = transfer.finish(&backup, &sources, newer.as_ref(), context)?;
    let report = Report {
        logs: &logs,
        deleted: &backup.deleted,
        removed: &removed,
        left_out: &left_out,
        is_dry_run: args.dry_run,
        existing_topics: plan.existing_topics(),
    };
    let place = Place::Server(server.client.address().to_owned());
    Ok(report.print(&place, context, out)?)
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
    if let Some(url) = args.from.to_str().filter(|text| BucketUrl::is_meant(text)) {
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

/// The records that the restore brings back although the backup's source had removed them.
fn find_removed(
    backup: &SourceDir,
    sources: &[SourceLog],
    plan: &Plan<'_>,
) -> Result<Vec<Removed>, Failure> {
    let starts = backup.read(|dir| dir.source_starts())?;
    let dir = backup.read(Ok)?;
    let find = |log: &SourceLog| {
        let restored = log.restored.offsets.start..log.end;
        let removed = Removed::among(&log.entry.name, restored, starts.get(&log.entry.id)?)?;
        let mut limits = log.restored.entry.settings;
        let retention = plan.retention_of(&limits);
        limits.retain_age = retention.max_age;
        limits.retain_bytes = retention.max_bytes;
        Some(removed.under(limits, dir, &log.entry))
    };
    Ok(sources.iter().filter_map(find).collect())
}
