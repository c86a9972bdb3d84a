//! Setup that reads from a directory and from a server share.

use std::fs::File;
use std::io::{self, IsTerminal, Write, stdout};
use std::os::fd::AsFd;

use indicatif::ProgressBar;

use super::args::ReadArgs;
use super::printer::Printer;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::log_failure::REMOVED;
use crate::cli::reporting::progress;
use crate::log::{LogError, Offset, RecordRef};
use crate::text::format::RecordFormat;
use crate::text::offset_spec::OffsetSpec;
use crate::text::read_range::ReadRange;

/// The time before which no record is printed. Its offset isn't enough: if no record has reached the time yet, older
/// ones may still be appended.
pub(super) fn start_time(offset: OffsetSpec, now_us: u64) -> Option<u64> {
    let OffsetSpec::Times { from, .. } = offset else { return None };
    from.map(|time| time.to_micros(now_us))
}

/// What `--offset` means for a cursor or a group that exists.
pub(super) const fn without_start(spec: OffsetSpec) -> OffsetSpec {
    match spec {
        OffsetSpec::Range { to, .. } => OffsetSpec::Range { from: None, to },
        OffsetSpec::Times { to, .. } => OffsetSpec::Times { from: None, to },
        _ => OffsetSpec::Start,
    }
}

/// Syncs standard output if it is a file, so that no power cut keeps the cursor and loses the records.
pub(super) fn sync_output() -> io::Result<()> {
    let output = File::from(stdout().as_fd().try_clone_to_owned()?);
    if output.metadata()?.is_file() { output.sync_data() } else { Ok(()) }
}

/// A printer for a range of a log that ends before offset `next`.
pub(super) fn printer<'a, W: Write>(
    args: &ReadArgs,
    format: RecordFormat,
    context: &'a Context,
    out: &'a mut W,
    (range, next): (ReadRange, Offset),
) -> Printer<'a, W> {
    let filter = args.filter.to_filter();
    // The bar counts the records that are scanned.
    let count = if filter.is_none() && !args.filters_decoded() { args.count } else { None };
    Printer {
        filter,
        decoder: args.decoder.clone(),
        text: Vec::new(),
        context,
        out,
        format,
        partition: args.partition.number,
        delimiter: args.delimiter.unwrap_or(b'\n'),
        range,
        start_time_us: None,
        remaining: args.count,
        skips_corrupt: args.skip_corrupt,
        progress: progress_bar(context, args.follow, range, count, next),
        n_printed: 0,
        written: None,
        position: range.from,
        skipped: false,
    }
}

/// Appends a record to `text` as it is to be printed. Returns `false` if it doesn't match once it is decoded.
pub(super) fn render(
    args: &ReadArgs,
    format: &RecordFormat,
    record: &RecordRef<'_>,
    partition: Option<u32>,
    text: &mut Vec<u8>,
) -> Result<bool, Failure> {
    let delimiter = args.delimiter.unwrap_or(b'\n');
    if let Some(decoder) = &args.decoder {
        return decoder.render(record, format, partition, delimiter, text);
    }
    // Writing to a `Vec` never fails.
    let _ = match partition {
        Some(partition) => format.write_of_partition(record, partition, delimiter, text),
        None => format.write(record, delimiter, text),
    };
    Ok(true)
}

/// Adds a hint with values of `--offset` that work.
pub(super) fn advise(error: &LogError) -> Failure {
    let failure = Failure::from(error);
    match error {
        LogError::OutOfRange { lowest, next, .. } if lowest == next => {
            failure.hint("the log is empty; `--offset start --follow` waits for its next record")
        }
        LogError::OutOfRange { offset, lowest, .. } if offset < lowest => failure
            .hint(format!("{REMOVED}; `--offset start` begins at the oldest one that is left")),
        LogError::OutOfRange { .. } => {
            failure.hint("`--offset start` and `--offset -10` (the newest 10) work with any log")
        }
        _ => failure,
    }
}

/// The progress bar of a read. It is hidden with `--follow`, which has no end, and if records go to the terminal, where
/// they would garble it.
fn progress_bar(
    context: &Context,
    follow: bool,
    range: ReadRange,
    count: Option<u64>,
    next: Offset,
) -> ProgressBar {
    if follow || stdout().is_terminal() {
        return ProgressBar::hidden();
    }
    let end = range.to.map_or(next, |to| to.min(next));
    let n_records = end.since(range.from).min(count.unwrap_or(u64::MAX));
    progress::of_records(context, "reading", n_records)
}
