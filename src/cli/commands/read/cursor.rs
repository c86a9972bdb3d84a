//! `read --cursor`: prints what is new, in steps, and moves the cursor after each.
//!
//! Invariant: the cursor moves only past records that were written, and by compare-and-set, so that of two readers only
//! one moves it.

use std::io::{self, Write};
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};

use super::args::ReadArgs;
use super::chomp::chomped;
use super::command::{CommandFailure, CommandInput};
use super::follow;
use super::setup::{printer, start_time, sync_output, without_start};
use super::unused_flags::note_overridden_start;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::held_back::note_stop;
use crate::cli::reporting::output::quoted;
use crate::cli::system::signals::stop_flag;
use crate::cli::target::{Bounds, Target};
use crate::error::StableCode;
use crate::log::{CursorUpdate, Expected, LogEntry, Offset, ReadStop};
use crate::text::format::RecordFormat;
use crate::text::offset_spec::OffsetSpec;
use crate::text::read_range::ReadRange;
use crate::text::time::now_us;

/// A reader of one cursor.
struct Consumer<'a> {
    name: &'a str,
    args: &'a ReadArgs,
    format: RecordFormat,
    context: &'a Context,
    target: Target,
    log: LogEntry,
    /// Where the cursor is stored; `None` until it is created.
    stored: Option<Offset>,
    /// The range that is left to read.
    range: ReadRange,
    remaining: Option<u64>,
    /// Records before this time are skipped, if it is the start of a new cursor.
    start_time_us: Option<u64>,
    has_skipped: bool,
    /// The offsets from the first to the last record of the latest batch.
    written: Option<Range<Offset>>,
}

/// Prints the records from the cursor on, or feeds them to the command.
pub(super) fn read(
    name: &str,
    args: &ReadArgs,
    format: RecordFormat,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    let target = match &args.server.server {
        #[cfg(feature = "program")]
        Some(address) => {
            Target::Server(super::server::connect(address, args, &format, context, &[])?.0)
        }
        _ => Target::directory(&context.root),
    };
    let log = target.log_for_cursors(&context.log)?;

    let cursor = target.cursors(&log, Some(name))?.pop().map(|status| status.cursor);
    // Each run would deliver the same records, and only then fail to move the cursor.
    cursor.iter().try_for_each(|cursor| target.check_movable(&log, cursor))?;
    let stored = cursor.map(|cursor| cursor.offset);
    if stored.is_some() {
        let command = format!("proglog cursors set {} OFFSET", quoted(name.as_ref()));
        note_overridden_start(args, &format!("the cursor {name}"), &command, context);
    }

    // The start of `--offset` may be gone by now.
    let range = target
        .resolve(&log, if stored.is_some() { without_start(args.offset) } else { args.offset })?;
    let range = ReadRange { from: stored.unwrap_or(range.from), ..range };
    let start_time_us = start_time(args.offset, now_us()).filter(|_| stored.is_none());

    let mut consumer = Consumer {
        name,
        args,
        format,
        context,
        target,
        log,
        stored,
        range,
        remaining: args.count,
        start_time_us,
        has_skipped: false,
        written: None,
    };
    // After a failure the next run has to start here, too, wherever `--offset` points by then.
    consumer.commit()?;

    let stopping = if args.follow { stop_flag()? } else { Default::default() };
    consumer.step(&stopping, out)?;
    while args.follow && consumer.wait(&stopping)? {
        consumer.step(&stopping, out)?;
    }
    Ok(if consumer.has_skipped { Exit::Damaged } else { Exit::Done })
}

impl Consumer<'_> {
    /// Handles the records that are there now, in batches.
    fn step(&mut self, stopping: &AtomicBool, out: &mut impl Write) -> anyhow::Result<()> {
        let Bounds { offsets, stop, .. } = self.bounds()?;
        let stable = offsets.end;
        let end = self.range.to.map_or(stable, |to| to.min(stable)).max(self.range.from);
        loop {
            let from = self.range.from;
            self.batch(end, stopping, out)?;
            if self.remaining == Some(0) || stopping.load(Ordering::SeqCst) {
                return Ok(());
            }
            if self.range.from >= end || self.range.from == from {
                break;
            }
        }
        if !self.args.follow && end >= stable {
            note_stop(self.context, &self.log.name, stop);
        }
        Ok(())
    }

    /// Handles the next records before `end`, and moves the cursor. After a failed read, those before it still count.
    fn batch(
        &mut self,
        end: Offset,
        stopping: &AtomicBool,
        out: &mut impl Write,
    ) -> anyhow::Result<()> {
        let printed = if self.args.command.is_empty() {
            let printed = self.print(end, out);
            // After a failed write it is unknown what was written.
            if printed.as_ref().is_err_and(|error| error.is::<io::Error>()) {
                return printed;
            }
            out.flush()?;
            sync_output()?;
            printed
        } else {
            let mut input = CommandInput::new(&self.args.command);
            let printed = self.print(end, &mut input);
            input.finish().map_err(|failure| self.command_failed(failure, stopping))?;
            printed
        };
        self.commit()?;
        printed
    }

    /// Leaves the cursor at the first record that the command got, so that `+1` skips that one also after a filter.
    fn command_failed(
        &mut self,
        CommandFailure { message, has_run }: CommandFailure,
        stopping: &AtomicBool,
    ) -> Failure {
        let failure = |message| Failure::new(StableCode::CommandFailed, message);
        let Some(Range { start: first, end }) = self.written.take().filter(|_| has_run) else {
            return failure(format!("{message}; the cursor stays where it was"))
                .hint("the next run gets the same records again");
        };

        self.range.from = first;
        // The command's failure matters more. The hint's `--expect` notices if this one has failed.
        let _ = self.commit();

        let last = end.0 - 1;
        let (offsets, advice) = if first.0 == last {
            (format!("offset {first}"), format!("`{}` skips it", self.skip_command(first)))
        } else {
            (
                format!("offsets {first} to {last}"),
                "--batch-records 1 finds the one that fails".to_owned(),
            )
        };
        // The signal may have reached the command, too, so no record is to blame.
        let advice =
            if stopping.load(Ordering::SeqCst) { "a signal has stopped this one" } else { &advice };
        failure(format!("{message} with {offsets} as its input; the cursor stays at {first}"))
            .hint(format!("the next run gets the same input again; {advice}"))
            .field("first_offset", first.0)
            .field("last_offset", last)
    }

    fn skip_command(&self, offset: Offset) -> String {
        format!("proglog cursors set {} +1 --expect {offset}", quoted(self.name.as_ref()))
    }

    fn commit(&mut self) -> Result<(), Failure> {
        // A new cursor that waits for its start time isn't stored yet: it would forget that time.
        let has_started = self.start_time_us.is_none_or(|time_us| time_us <= now_us());
        if has_started && self.stored != Some(self.range.from) {
            let update = CursorUpdate::new(self.name, self.range.from);
            self.target
                .set_cursor(&self.log, update.expecting(Expected::unchanged(self.stored)))?;
            self.stored = Some(self.range.from);
        }
        Ok(())
    }

    /// The log's offsets now. Fails if the cursor isn't in the log: it is never moved silently.
    fn bounds(&self) -> Result<Bounds, Failure> {
        self.target.resolve(&self.log, OffsetSpec::From(self.range.from.0)).map_err(|failure| match failure.exit {
            Exit::NotInLog => failure.hint(format!(
                "that is where the cursor is; to give up what is gone, move it: `proglog cursors set {} start`",
                quoted(self.name.as_ref())
            )),
            _ => failure,
        })?;
        self.target.bounds(&self.log, Offset(0))
    }

    fn print(&mut self, end: Offset, out: &mut impl Write) -> anyhow::Result<()> {
        let mut out = chomped(self.args, out);
        let range = ReadRange { from: self.range.from, to: Some(end) };
        let mut printer =
            printer(self.args, self.format.clone(), self.context, &mut out, (range, end));
        // Between two batches on standard output, `--chomp` would join two records.
        let is_divisible = !self.args.chomp || !self.args.command.is_empty();
        let batch_records = if is_divisible { self.args.batch_records } else { None };
        printer.remaining = self.remaining.into_iter().chain(batch_records).min();
        printer.start_time_us = self.start_time_us;

        let printed = match &self.target {
            Target::Directory(dir) => dir
                .reader(&self.log)?
                .scan(range.from)
                .map_err(Into::into)
                .and_then(|mut scan| printer.print(&mut scan).map(drop)),
            #[cfg(feature = "program")]
            Target::Server(server) => super::server::print_range(server, self.args, &mut printer),
        };
        printer.progress.finish_and_clear();

        // Records at the end may be missing, so that nothing was printed for them.
        let is_at_end = printed.is_ok() && printer.remaining != Some(0);
        let end = self.reached(end)?.max(printer.position);
        self.range.from = if is_at_end { end } else { printer.position };
        self.start_time_us = self.start_time_us.filter(|_| printer.n_printed == 0);
        self.remaining = self.remaining.map(|remaining| remaining - printer.n_printed);
        self.has_skipped |= printer.skipped;
        self.written = printer.written;
        printed
    }

    /// How far a read up to `end` has come. In a backup, it may have met a transaction that the catalog doesn't know.
    fn reached(&self, end: Offset) -> Result<Offset, Failure> {
        let stop = match &self.target {
            Target::Directory(dir) => dir.reader(&self.log)?.stop(),
            #[cfg(feature = "program")]
            Target::Server(_) => None,
        };
        let stop = stop.filter(|stop| stop.offset() < end);
        note_stop(self.context, &self.log.name, stop);
        Ok(stop.map_or(end, ReadStop::offset))
    }

    /// Waits for another record. `false` if there is to be no further step.
    fn wait(&self, stopping: &AtomicBool) -> anyhow::Result<bool> {
        let ReadRange { from, to } = self.range;
        if self.remaining == Some(0)
            || to.is_some_and(|to| from >= to)
            || stopping.load(Ordering::SeqCst)
        {
            return Ok(false);
        }
        match &self.target {
            Target::Directory(dir) => {
                follow::wait_for(&*dir.reader(&self.log)?, from, self.context, stopping)
            }
            #[cfg(feature = "program")]
            Target::Server(server) => {
                Ok(super::server::wait_for(server, from, self.context, stopping)?)
            }
        }
    }
}
