//! `proglog topics restore`: brings topics from a directory into a running server. `log/copies/restore` has the steps.
//!
//! A dry run takes the same way as a real one. Only `transfer` differs: it verifies each chunk instead of sending it.
//! `replace` is the way for topics that exist.

mod args;
mod directory;
mod groups;
mod hints;
mod newer;
mod plan;
mod replace;
mod report;
mod transfer;
mod uncopied;

use std::collections::BTreeSet;
use std::io::Write;

use serde_json::json;

pub(super) use self::args::RestoreArgs;
use self::directory::{SourceDir, restored};
use self::newer::Newer;
use self::plan::Plan;
use self::report::Report;
use self::transfer::Transfer;
use crate::bucket::BucketUrl;
use crate::cli::commands::restore::removed;
use crate::cli::commands::restore::source::Choice;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::place::Place;
use crate::cli::system::blocking_client::BlockingClient;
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
    let backup = SourceDir::open(args.backup_dir(), &choice, context)?;
    let mut sources = backup.examine(&args.topics, &args.alterations())?;
    let newer = Newer::open(args, &backup, &sources, context)?;
    for topic in newer.iter().flat_map(|newer| &newer.topics) {
        topic.add_counts(&mut sources);
        topic.add_cursors(&mut sources);
    }

    let server = connect()?.0;
    if args.replace && replace::is_needed(&server, &sources)? {
        return replace::run(&server, &backup, sources, args, context, out);
    }
    let mut plan = Plan::check(&server, &restored(&sources), args)?;
    let left_out = plan.leave_out_expired(&backup, &mut sources)?;
    let removed = plan.find_removed(&backup, &sources)?;
    removed::check(&removed, args.accept_loss)?;
    sources.iter_mut().for_each(|source| groups::raise_to_start(&mut source.restored));
    let n_bytes = sources.iter().map(|log| log.stored_bytes).sum::<u64>();
    plan.check_room(&restored(&sources), n_bytes + newer.as_ref().map_or(0, Newer::stored_bytes))?;

    let transfer = Transfer::begin(&mut plan, restored(&sources))?;
    let logs = transfer.finish(&backup, &sources, newer.as_ref(), context)?;
    uncopied::check(&plan, args, (&backup, &sources), newer.as_ref())?;
    if plan.loses_records() {
        groups::warn_of_retention(sources.iter().map(|log| (&log.restored.entry, log.end)));
    }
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
