//! `proglog topics restore`: brings topics from a directory into a running server. `log/restore` explains the steps.

mod args;
mod report;

use std::collections::BTreeSet;
use std::io::Write;
use std::path::Path;

use futures_util::future::join;

pub(super) use self::args::RestoreArgs;
use self::report::Sent;
use crate::backup::{BackupError, Source};
use crate::bucket::BucketUrl;
use crate::cli::commands::restore::source::{self, Choice};
use crate::cli::parsing::settings::home;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::quoted;
use crate::cli::reporting::place::Place;
use crate::cli::reporting::progress;
use crate::cli::system::blocking_client::BlockingClient;
use crate::cli::system::log_dir;
use crate::cli::target::Target;
use crate::log::fs::DirLock;
use crate::log::restore::RestoredLog;
use crate::log::restore::source::{ChunkReader, SourceLog};
use crate::log::{CatalogReader, LogEntry, LogError, LogName, Offset};
use crate::wire::v1::RestoreChunk;

const STAYS_HIDDEN: &str =
    "unfinished topics stay hidden until you repeat this command, or run `proglog topics delete`";

pub(super) fn run(
    args: &RestoreArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let address = check(args)?;
    let from = &home::directory(&args.from);
    let of_source = |failure| explain_source(failure, from);
    let _lock = lock(from).map_err(of_source)?;
    let choice = Choice {
        topics: &args.topics,
        ids: &args.ids,
        includes_deleted: args.include_deleted,
        accepts_loss: args.accept_loss,
    };
    let (source, deleted) = source::open(from, &choice, context)?;
    let Target::Directory(dir) = &source else { anyhow::bail!("the source isn't a directory") };
    let dir = dir.catalog()?;
    let sources = examine(&source, dir, args).map_err(of_source)?;

    let server = args.server.connect(address, &LogName::default(), false, &[])?.0;
    let logs = Run { server: &server, dir, from, context }.restore(&sources, args.accept_loss)?;
    let place = Place::Server(server.client.address().to_owned());
    Ok(report::print(&logs, &deleted, &place, context, out)?)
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

fn lock(from: &Path) -> Result<DirLock, Failure> {
    let lock = CatalogReader::open(from)?.lock_as_source()?;
    log_dir::check_complete(from)?;
    Ok(lock)
}

/// Finds all logs of the topics, and fails for any damage that opening them shows.
fn examine(
    source: &dyn Source,
    dir: &CatalogReader,
    args: &RestoreArgs,
) -> Result<Vec<SourceLog>, Failure> {
    let failed = |error: BackupError| Failure::from(&error);
    let catalog = dir.load()?;
    let mut logs = Vec::new();
    for topic in &args.topics {
        for entry in catalog.topic(topic).map_err(LogError::from)? {
            let bounds = source.bounds_to_copy(entry, Offset(0)).map_err(failed)?;
            bounds.damage.map_or_else(|| source.check_outcomes(entry), Err).map_err(failed)?;
            logs.push(SourceLog::new(dir, entry, bounds.offsets.start, &args.alterations())?);
        }
    }
    RestoredLog::validate_all(&restored(&logs)).map_err(LogError::from)?;
    Ok(logs)
}

fn restored(logs: &[SourceLog]) -> Vec<RestoredLog> {
    logs.iter().map(|log| log.restored.clone()).collect()
}

/// One run, from the first request on.
struct Run<'a> {
    server: &'a BlockingClient,
    dir: &'a CatalogReader,
    from: &'a Path,
    context: &'a Context,
}

impl Run<'_> {
    fn restore(&self, sources: &[SourceLog], accepts_loss: bool) -> Result<Vec<Sent>, Failure> {
        let Run { server, context, .. } = *self;
        let mut logs = restored(sources);
        let begun = match server.call(server.client.begin_restore(&mut logs, false)) {
            // The flag may have been given for another reason, so the loss is never silent.
            Err(failure) if accepts_loss && failure.code == "beyond_retention" => {
                tracing::warn!("{}; other partitions may lose records, too", failure.message);
                server.call(server.client.begin_restore(&mut logs, true))
            }
            begun => begun,
        };
        let server_limit = begun.map_err(explain_server)?;
        let n_before =
            |log: &SourceLog, offset: Offset| offset.min(log.end).since(log.restored.offsets.start);
        let bar = progress::of_records(
            context,
            "restoring",
            sources.iter().map(|log| n_before(log, log.end)).sum(),
        );
        let mut tallies = Vec::new();
        for (source, log) in sources.iter().zip(&logs) {
            let n_done = bar.position();
            let show = |offset| bar.set_position(n_done + n_before(source, offset));
            let mut reader =
                source.open(self.dir, server_limit).map_err(|error| self.read_failed(error))?;
            self.send(&mut reader, &log.entry, &show)?;
            tallies.push(reader.tally);
        }
        bar.finish_and_clear();
        let unknown = "`proglog topics list` shows whether the topics are restored";
        let published = server.call(server.client.publish_restore(&logs));
        published.map_err(|failure| explain_unfinished(failure).warn_if_unknown(unknown))?;
        Ok(logs.into_iter().zip(tallies).collect())
    }

    /// Sends all chunks of a log. While one is in flight, the next one is read.
    fn send(
        &self,
        reader: &mut ChunkReader<'_>,
        log: &LogEntry,
        show: &dyn Fn(Offset),
    ) -> Result<(), Failure> {
        let mut next = reader.chunk_at(Offset(0));
        while let Some((head, frames)) = next.map_err(|error| self.read_failed(error))? {
            let chunk = RestoreChunk::of(&log.name, log.id, head, frames);
            let sending = self.server.client.append_to_restore(&chunk);
            let (sent, ahead) =
                self.server.block_on(join(sending, async { reader.chunk_at(head.end) }));
            let end = sent.map_err(|error| explain_unfinished(Failure::from(&error)))?;
            show(end);
            next = if end == head.end { ahead } else { reader.chunk_at(end) };
        }
        Ok(())
    }

    fn read_failed(&self, error: LogError) -> Failure {
        add_hint(explain_source(error.into(), self.from), STAYS_HIDDEN)
    }
}

fn add_hint(failure: Failure, addition: &str) -> Failure {
    let hint =
        failure.hint.as_ref().map_or(addition.to_owned(), |hint| format!("{hint}; {addition}"));
    failure.hint(hint)
}

/// Replaces hints that would be taken to be about the server.
fn explain_source(failure: Failure, from: &Path) -> Failure {
    let dir = quoted(from.as_os_str());
    let hint = match &*failure.code {
        "no_such_log" => "--from names the DEST of a `proglog backup`".to_owned(),
        "no_such_topic" => format!("`proglog -d {dir} topics list` shows the topics of the backup"),
        "topic_has_hole" => {
            format!("`proglog -d {dir} logs create NAME~N` adds the missing partition, empty")
        }
        "in_use" => {
            "stop the backup or the server that uses it, or wait for the other restore".to_owned()
        }
        "cluster_member" => format!(
            "`proglog -d {dir} backup DEST --log NAME` copies a topic out of a node's directory"
        ),
        "incomplete_copy" => return failure,
        _ if failure.exit == Exit::Damaged => {
            format!("`proglog -d {dir} verify --all` lists the damage")
        }
        _ => return failure,
    };
    failure.hint(hint)
}

/// Explains the failure of a request after the first one.
fn explain_unfinished(failure: Failure) -> Failure {
    let is_superseded = ["log_replaced", "no_such_topic", "topic_exists"].contains(&&*failure.code);
    let failure = explain_server(failure);
    if is_superseded { failure } else { add_hint(failure, STAYS_HIDDEN) }
}

fn explain_server(failure: Failure) -> Failure {
    let hint = match &*failure.code {
        "topic_exists" => {
            "restore it under another name with --as NAME; or stop its clients, save its records with `proglog backup \
             DEST --log NAME --server HOST:PORT`, delete it, repeat this command, and append the saved records again, \
             as docs/undo.md shows"
        }
        "group_active" => "stop the group's consumers, since they could skip records",
        "log_replaced" => "another `topics restore` of this topic has begun meanwhile",
        "no_such_topic" => "somebody has cancelled the restore by deleting the topic",
        "record_too_large" => "start the server with a greater --max-record-bytes",
        "message_too_long" | "batch_too_large" => {
            "restore fewer topics at a time, or start the server with a greater --max-record-bytes"
        }
        _ => return failure,
    };
    failure.hint(hint)
}
