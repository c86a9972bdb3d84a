//! Connects the reader thread, the append loop and the target log.

use std::io::{IsTerminal, Write, stdin};
use std::os::unix::ffi::OsStringExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;

use super::append_loop::{AppendLoop, DecodeOptions};
use super::args::AppendArgs;
use super::batch::{BatchLimits, Batcher, Sink};
use super::inputs::{self, Event, Input, InputReader};
use super::tally::Tally;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::progress;
use crate::cli::system::signals::on_stop;
use crate::log::Offset;
use crate::text::NewRecord;

/// The tally of appended records, and the signal that stopped the command, if any.
pub(super) type AppendOutcome = (Tally, Option<i32>);

/// The log that records go to, and its limits.
pub(super) struct Target<'a, S> {
    pub(super) sink: &'a S,
    /// The time of the newest record, if it is known.
    pub(super) last_timestamp_us: Option<u64>,
    /// The offset of the next record, if it is known.
    pub(super) next_offset: Option<Offset>,
    pub(super) max_record_bytes: u64,
    pub(super) max_batch_bytes: u64,
    /// The hint for a record that is over the limit.
    pub(super) raise_limit: &'static str,
}

pub(super) fn append_all<S: Sink>(
    args: AppendArgs,
    inputs: Vec<Input>,
    target: &Target<'_, S>,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<AppendOutcome> {
    if inputs.contains(&Input::Stdin) && stdin().is_terminal() {
        context.note("reading records from the terminal, one per line; Ctrl-D ends the input");
    }
    let total = inputs::total_bytes(&inputs);
    let delimiter = args.format.delimiter(args.delimiter);
    let limit = args.format.max_piece_bytes(target.max_record_bytes);
    let (sender, events) = inputs::channel();
    let stopping = Arc::new(AtomicBool::new(false));
    let reader = InputReader {
        inputs,
        delimiter,
        limit,
        events: sender.clone(),
        stopping: Arc::clone(&stopping),
    };
    // Watch for signals before reading starts, so that everything that is read is appended.
    on_stop(move |signal| {
        let _ = sender.send(Event::Signal(signal));
        stopping.store(true, Ordering::SeqCst);
    })?;
    reader.start();
    let bytes = args.batch_bytes.min(target.max_batch_bytes);
    let limits = BatchLimits { records: args.batch_records, bytes };
    let batcher = Batcher::new(target.sink, limits)
        .newest_time(target.last_timestamp_us)
        .expect_offset(args.expect_offset.map(Offset))
        .print_offsets(args.print_offsets.then_some(out as &mut dyn Write));
    let key = args.key.map(|key| Bytes::from(key.into_vec()));
    let defaults = NewRecord { key, headers: args.header, ..NewRecord::default() };
    let mut append_loop = AppendLoop::new(
        &events,
        batcher,
        DecodeOptions { format: args.format, delimiter, defaults },
    );
    append_loop.linger = args.linger;
    append_loop.raise_limit = target.raise_limit;
    append_loop.next_offset = target.next_offset;
    if total.is_some() {
        append_loop.progress = progress::of_bytes(context, "appending", total);
    }
    let ended = append_loop.run();
    append_loop.progress.finish_and_clear();
    Ok((append_loop.batcher.tally(), ended?))
}
