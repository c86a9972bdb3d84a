//! `proglog topics restore`: brings topics from a directory or a bucket into a running server. `backup/restore` is
//! its engine.

mod args;
mod bucket;
mod directory;
mod hints;
mod replacement_report;
mod report;
mod schema_imports;

use std::borrow::Borrow;
use std::collections::BTreeSet;
use std::io::Write;
use std::ops::Range;
use std::path::Path;

use futures_util::future::join;
use indicatif::ProgressBar;
use serde_json::json;

use self::bucket::ChosenBucketState;
use self::directory::LockedDir;
use self::hints::{explain, explain_source};
use self::report::Report;
use crate::backup::Observer;
use crate::backup::restore::{
    Newer, NewerTopic, Options, Placement, Replacement, Restore, RestoreError, RestorePlan, Server,
    SourceDir, Uncopied, is_of, restored,
};
use crate::cli::commands::restore::removed::{self, Removed};
use crate::cli::commands::restore::source::Choice;
use crate::cli::parsing::gap_args::{advise_on_gaps, advise_on_streams};
use crate::cli::parsing::settings::home;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::place::Place;
use crate::cli::reporting::progress;
use crate::cli::system::blocking_client::BlockingClient;
use crate::client::{CatalogVersion, ClientError};
use crate::error::StableCode;
use crate::locks::Mutex;
use crate::log::copies::backup::log_copy::SourceOutcomes;
use crate::log::copies::restore::source::{Alterations, SourceLog};
use crate::log::copies::restore::{RestoredLog, Swap};
use crate::log::{
    CatalogReader, FrameForm, Frames, GroupSummary, LogEntry, LogError, LogId, LogName,
    LogSettings, LogSummary, Offset, TopicSummary,
};
use crate::text::words::{counted, named};
use crate::wire::v1::{CheckRestoreResponse, RestoreChunk};

pub(super) use self::args::RestoreArgs;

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
    let options = args.options();
    let Some(url) = args.bucket_url() else {
        let command = RestoreRun { args, options: &options, bucket: None, context };
        return command.run(args.backup_dir(), || Ok(connect()?.0), out);
    };

    let server = connect()?.0;
    let checked = check_server(&server, args, &options).map_err(|error| explain(error, args))?;
    let state = ChosenBucketState::choose(&args.bucket, url, &args.topics, context)?;
    let (dir, _folder) = state.download(args.accept_loss, context)?;
    let command = RestoreRun { args, options: &options, bucket: Some((&state, &checked)), context };
    command.run(&dir, || Ok(&server), out).map_err(|error| state.explain(error, &dir))
}

/// Makes those checks of the server that need no records, so that nothing is downloaded in vain.
fn check_server<'a>(
    server: &'a BlockingClient,
    args: &RestoreArgs,
    options: &'a Options,
) -> Result<RestorePlan<'a>, RestoreError> {
    let first_log = |topic: &LogName| {
        let name = args.new_name.as_ref().unwrap_or(topic).clone();
        RestoredLog {
            entry: LogEntry::new(name, LogId::random(), LogSettings::default()),
            ..RestoredLog::default()
        }
    };
    let mut logs = Vec::from_iter(args.topics.iter().map(first_log));
    let is_replacement = args.replace && Replacement::is_needed(server, &logs)?;
    logs.iter_mut().for_each(|log| log.entry.is_replacement = is_replacement);
    RestorePlan::check(server, &logs, options)
}

/// What it takes to carry out a run, and to report on it.
struct RestoreRun<'a> {
    args: &'a RestoreArgs,
    options: &'a Options,
    /// The state that was downloaded, and what the server has said before that.
    bucket: Option<(&'a ChosenBucketState, &'a RestorePlan<'a>)>,
    context: &'a Context,
}

impl RestoreRun<'_> {
    /// Restores from a directory. A bad one is reported before the server is needed.
    fn run<S: Borrow<BlockingClient>>(
        &self,
        path: &Path,
        connect: impl FnOnce() -> Result<S, Failure>,
        out: &mut impl Write,
    ) -> anyhow::Result<()> {
        let RestoreRun { args, options, context, .. } = *self;
        let choice = Choice {
            topics: &args.topics,
            ids: &args.ids,
            includes_deleted: args.include_deleted,
            accepts_loss: args.accept_loss,
        };
        let dir = LockedDir::open(path, &choice, context)?;
        let backup = dir.source()?;
        let gaps = args.gaps.to_gaps(&self.topics_without_loss(backup)?);
        let alterations = Alterations { gaps, ..options.alterations.clone() };
        let sources = dir.examine(&args.topics, &alterations)?;
        let newer = open(args, backup, &sources, context)?;
        let newer = match &newer {
            Some((dir, topics)) => Some(Newer { dir: dir.source()?, topics }),
            None => None,
        };

        let server = connect()?;
        let server: &BlockingClient = server.borrow();
        let place = Place::Server(server.client.address().to_owned());
        let failed = |error| explain(error, args);
        if args.replace && Replacement::is_needed(server, &restored(&sources)).map_err(failed)? {
            let run = Replacement::compare(server, backup, &sources, options).map_err(failed)?;
            self.replace(run, &dir, &place, out)
        } else {
            let run = Restore::plan(server, backup, sources, newer, options).map_err(failed)?;
            self.restore(run, &dir, &place, out)
        }
    }

    /// The topics whose readers can't know any offset that the backup lacks.
    fn topics_without_loss(&self, backup: SourceDir<'_>) -> Result<Vec<LogName>, Failure> {
        if self.args.new_name.is_some() {
            return Ok(self.args.topics.clone());
        }
        Ok(Vec::from_iter(backup.read(|dir| dir.final_topics())?))
    }

    /// Tells of the gaps in the logs of deleted topics.
    fn note_gaps(&self, backup: SourceDir<'_>, logs: &[&SourceLog]) -> Result<(), Failure> {
        let RestoreRun { args, context, .. } = *self;
        let without_loss = self.topics_without_loss(backup)?;
        let gaps = args.gaps.to_gaps(&without_loss);
        let topics = BTreeSet::from_iter(logs.iter().map(|log| log.entry.name.topic_name()));

        let with_gap = Vec::from_iter(topics.iter().filter(|it| gaps.n_offsets_after(it) > 0));
        if let Some(topics) = named("topic", &Vec::from_iter(with_gap.iter().map(|it| it.as_str())))
        {
            context.note(&format!(
                "{topics}: a gap of {} follows the backup's records, so that new records don't get the offsets of \
                 lost ones; --skip-offsets has to exceed what any partition has lost",
                counted(gaps.n_offsets, "offset")
            ));
            advise_on_gaps(context, args.dry_run);
        }
        if gaps.n_offsets > 0 && topics.iter().any(|topic| !without_loss.contains(topic)) {
            advise_on_streams(context);
        }
        Ok(())
    }

    fn restore(
        &self,
        mut run: Restore<'_>,
        dir: &LockedDir,
        place: &Place,
        out: &mut impl Write,
    ) -> anyhow::Result<()> {
        let RestoreRun { args, context, .. } = *self;
        // A topic under another name is only for a look, so a second run can follow.
        if let Some((state, _)) = self.bucket
            && args.new_name.is_none()
        {
            let is_free = |topic: &&LogName| !is_taken(&run.plan, topic.as_str());
            let free = args.topics.iter().filter(is_free).map(|topic| (topic, None));
            state.check_not_early(&Vec::from_iter(free), args.accept_loss)?;
        }
        let removed = find_removed(&run.plan, dir.source()?, &run.sources)?;
        removed::check(&removed, args.accept_loss)?;
        let logs = run
            .run(&RestoreProgress::new(context, args.dry_run))
            .map_err(|it| explain(it, args))?;

        check_uncopied(&run.uncopied().map_err(Failure::from)?, args)?;
        if run.plan.loses_records() {
            replacement_report::warn_of_retention(
                run.sources.iter().map(|log| (&log.restored.entry, log.end)),
            );
        }
        let report = Report {
            logs: &logs,
            deleted: &dir.deleted,
            removed: &removed,
            left_out: &run.left_out,
            is_dry_run: args.dry_run,
            existing_topics: run.plan.existing_topics(),
            state_time: self.bucket.map(|(state, _)| state.time()),
        };
        report.print(place, context, out)?;
        // With --replace, a topic that wasn't deleted would keep its offsets.
        let is_deleted = |log: &&SourceLog| !is_taken(&run.plan, log.entry.name.topic());
        let deleted = Vec::from_iter(run.sources.iter().filter(is_deleted));
        self.note_gaps(dir.source()?, &deleted)?;
        self.advise_flush();
        Ok(())
    }

    fn replace(
        &self,
        mut run: Replacement<'_>,
        dir: &LockedDir,
        place: &Place,
        out: &mut impl Write,
    ) -> anyhow::Result<()> {
        let RestoreRun { args, context, .. } = *self;
        let failed = |error| explain(error, args);
        if let Some((state, checked)) = self.bucket {
            state.check_not_early(&run.deleted_topics(), args.accept_loss)?;
            state
                .check_not_late(&run.intact_topics(checked).map_err(failed)?, args.topics.len())?;
        }
        run.plan().map_err(failed)?;
        let mut removed = Vec::new();
        if let Some(plan) = &run.plan {
            for topic in &run.topics {
                removed.extend(find_removed(plan, dir.source()?, &topic.sources)?);
            }
        }
        removed::check(&removed, args.accept_loss)?;
        run.run(&RestoreProgress::new(context, args.dry_run)).map_err(failed)?;
        let missing = run.missing_schemas().map_err(failed)?;

        replacement_report::warn(&run);
        let report = Report {
            logs: &[],
            deleted: &dir.deleted,
            removed: &removed,
            left_out: &run.left_out,
            is_dry_run: args.dry_run,
            existing_topics: &[],
            state_time: self.bucket.map(|(state, _)| state.time()),
        };
        replacement_report::print(&report, &run, &missing, place, context, out)?;
        let deleted = run.topics.iter().filter(|topic| !topic.keeps_offsets());
        self.note_gaps(dir.source()?, &Vec::from_iter(deleted.flat_map(|topic| &topic.sources)))?;
        if !run.topics.is_empty() {
            self.advise_flush();
        }

        let is_futile = run.topics.is_empty() && !missing.is_empty();
        replacement_report::check_sound(run)?;
        if is_futile && !args.accept_loss {
            return Err(schema_imports::failure(&missing).into());
        }
        Ok(())
    }

    fn advise_flush(&self) {
        if self.bucket.is_some() && !self.args.dry_run {
            self.context.note(
                "the server's bucket has the restored records only once it has uploaded them again; \
                 `proglog bucket flush` does that now",
            );
        }
    }
}

fn is_taken(plan: &RestorePlan<'_>, topic: &str) -> bool {
    plan.existing_topics().iter().any(|taken| taken == topic)
}

/// The records that the restore brings back although the backup's source had removed them.
fn find_removed(
    plan: &RestorePlan<'_>,
    backup: SourceDir<'_>,
    sources: &[SourceLog],
) -> Result<Vec<Removed>, Failure> {
    let starts = backup.read(|dir| dir.source_starts())?;
    let find = |log: &SourceLog| {
        let start = starts.get(&log.entry.id)?;
        let mut limits = log.restored.entry.settings;
        let retention = plan.retention_of(&limits);
        limits.retain_age = retention.max_age;
        limits.retain_bytes = retention.max_bytes;
        Removed::find(backup.reader, &log.entry, log.offsets(), start, limits)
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
    server.call(server.client.cancel_restore(&topics))?;
    let names = Vec::from_iter(args.topics.iter().map(LogName::as_str));
    let list = named("topic", &names).unwrap_or_default();
    let sentence = format!("cancelled any unfinished restore of {list}");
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
    args.gaps.check()?;
    if let Some(topic) = args.gaps.topics().find(|topic| !args.topics.contains(topic)) {
        let message = format!("--gap-in or --no-gap-in names {topic}, which isn't restored");
        return Err(Failure::usage(message).hint("give the name that the topic has in the backup"));
    }
    if args.new_name.is_some() && args.topics.len() > 1 {
        return Err(Failure::usage("--as renames only one topic")
            .hint("restore the others in a run of their own"));
    }
    match args.bucket_url() {
        Some(_) if !args.ids.is_empty() => {
            return Err(Failure::usage("--id is for a backup in a directory")
                .hint("--at chooses the copy in a bucket"));
        }
        Some(_) if args.append_from.is_some() => {
            let hint = "add --replace in its place, or first download the topic with `proglog -d DIR restore URL --log NAME`";
            return Err(Failure::usage("--append-from is for a backup in a directory").hint(hint));
        }
        None if args.bucket.at.is_some() => {
            return Err(Failure::usage("--at is for a backup in a bucket: s3://NAME/PREFIX"));
        }
        _ => {}
    }
    args.server.server.as_deref().ok_or_else(|| {
        Failure::usage("`topics restore` needs a running server")
            .hint("add --server HOST:PORT; `proglog restore` copies a backup into a new directory")
    })
}

/// What the command supplies to the engine: its server, and a progress bar.
struct RestoreProgress<'a> {
    context: &'a Context,
    verb: &'static str,
    bar: Mutex<ProgressBar>,
}

impl RestoreProgress<'_> {
    fn new(context: &Context, is_dry_run: bool) -> RestoreProgress<'_> {
        let verb = if is_dry_run { "checking" } else { "restoring" };
        RestoreProgress { context, verb, bar: Mutex::new(ProgressBar::hidden()) }
    }
}

impl Observer for RestoreProgress<'_> {
    fn note(&self, text: &str) {
        self.context.note(text);
    }

    fn note_topics(&self, _: &[LogEntry]) {}

    fn begin_progress(&self, n_offsets: u64) {
        *self.bar.lock() = progress::of_records(self.context, self.verb, n_offsets);
    }

    fn add_progress(&self, n_offsets: u64) {
        self.bar.lock().inc(n_offsets);
    }

    fn end_progress(&self) {
        self.bar.lock().finish_and_clear();
    }
}

impl Server for BlockingClient {
    fn check_restore(
        &self,
        logs: &[RestoredLog],
        accepts_loss: bool,
    ) -> Result<CheckRestoreResponse, ClientError> {
        self.block_on(self.client.check_restore(logs, accepts_loss))
    }

    fn begin_restore(
        &self,
        logs: &mut [RestoredLog],
        accepts_loss: bool,
    ) -> Result<Option<u64>, ClientError> {
        self.block_on(self.client.begin_restore(logs, accepts_loss))
    }

    fn append_to_restore(
        &self,
        chunk: &RestoreChunk,
        meanwhile: &mut dyn FnMut(),
    ) -> Result<Offset, ClientError> {
        self.block_on(join(self.client.append_to_restore(chunk), async { meanwhile() })).0
    }

    fn publish_restore(&self, logs: &[RestoredLog]) -> Result<(), ClientError> {
        self.block_on(self.client.publish_restore(logs))
    }

    fn replace_topics(&self, swap: &Swap) -> Result<(), ClientError> {
        self.block_on(self.client.replace_topics(swap))
    }

    fn cancel_restore(&self, topics: &[(LogName, Option<LogId>)]) -> Result<(), ClientError> {
        self.block_on(self.client.cancel_restore(topics))
    }

    fn node_names(&self) -> Result<Vec<String>, ClientError> {
        self.block_on(self.client.node_names())
    }

    fn list_groups(&self) -> Result<Vec<GroupSummary>, ClientError> {
        self.block_on(self.client.list_groups())
    }

    fn describe_topic(&self, topic: &LogName) -> Result<TopicSummary, ClientError> {
        self.block_on(self.client.describe_topic(topic))
    }

    fn describe_log(&self, log: &LogName) -> Result<LogSummary, ClientError> {
        self.block_on(self.client.describe_log(log))
    }

    fn catalog(&self, topic: &LogName) -> Result<CatalogVersion, ClientError> {
        self.block_on(self.client.catalog(Some(topic)))
    }

    fn outcomes(&self, log: &LogEntry, end: Offset) -> Result<SourceOutcomes, ClientError> {
        self.block_on(self.of(log).outcomes(log, end))
    }

    fn frames(&self, log: &LogEntry, range: Range<Offset>) -> Result<Frames, ClientError> {
        self.block_on(self.of(log).frames(range, FrameForm::Expanded))
    }

    fn start_of(&self, log: &LogEntry) -> Result<Offset, ClientError> {
        Ok(self.block_on(self.of(log).info(&[]))?.lowest)
    }

    fn first_lost(&self, log: &LogEntry) -> Result<Option<Offset>, ClientError> {
        Ok(self.block_on(self.of(log).info(&[]))?.first_lost)
    }
}

// `topics restore --append-from`: opens the directory with the topics that producers have created again.

/// Finds those of the restored topics that the directory has. `None` without `--append-from`.
fn open(
    args: &RestoreArgs,
    backup: SourceDir<'_>,
    restored: &[SourceLog],
    context: &Context,
) -> Result<Option<(LockedDir, Vec<NewerTopic>)>, Failure> {
    let Some(path) = &args.append_from else { return Ok(None) };
    let root = home::directory(path);
    let catalog = CatalogReader::open(&root).and_then(|reader| reader.load());
    let catalog = catalog.map_err(|error| explain_source(error.into(), &root))?;

    let mut names = args.topics.clone();
    names.retain(|name| catalog.topic(name).is_ok());
    if names.is_empty() {
        // Examining the topics then reports that they are missing.
        names.clone_from(&args.topics);
    }
    let choice = Choice { topics: &names, ids: &[], includes_deleted: false, accepts_loss: false };
    let dir = LockedDir::open(path, &choice, context)?;

    let mut topics = Vec::new();
    for name in &names {
        let old = Vec::from_iter(restored.iter().filter(|log| is_of(name, log)));
        let logs = dir.examine(std::slice::from_ref(name), &Alterations::default())?;
        if logs[0].entry.id == old[0].entry.id {
            let message = format!("--append-from and --from have the same copy of {name}");
            let hint = "choose the older copy with --id, or leave out --append-from";
            return Err(Failure::usage(message).hint(hint));
        }
        let placement = Placement::choose(&args.options(), backup, &old, logs.len())?;
        topics.push(NewerTopic { logs, placement });
    }
    Ok(Some((dir, topics)))
}

// A dry run's check that deleting a live topic would lose none of its records.

/// Warns if a live topic has records that none of the named directories has. With the flags of the last dry run before
/// a deletion, it fails instead.
fn check_uncopied(uncopied: &Uncopied, args: &RestoreArgs) -> Result<(), Failure> {
    let Some(logs) = named("log", &uncopied.logs) else { return Ok(()) };
    let message = format!(
        "{logs}: the live topic has up to {} that no named copy has, so deleting it would lose them",
        counted(uncopied.n_offsets, "record")
    );
    if args.append_from.is_none() && !args.include_deleted {
        tracing::warn!("{message}; --replace keeps them");
        return Ok(());
    }
    Err(Failure::new(StableCode::UncopiedRecords, message).hint(
        "restore with --replace, which keeps them and needs no deletion; or stop all producers, and back the topic up again",
    ))
}
