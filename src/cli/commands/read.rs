//! `proglog read`: prints records, and with `--follow` waits for more. It never writes to the log and holds no lock, so
//! it works while a writer runs.

mod chomp;
mod follow;
mod printer;
#[cfg(feature = "program")]
mod server;

use std::io::{IsTerminal, Write, stdout};

use clap::Args;
use indicatif::ProgressBar;

use self::chomp::ChompWriter;
use self::printer::Printer;
use crate::cli::parsing::local_time;
use crate::cli::parsing::server_args::ServerArgs;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::progress;
use crate::cli::system::log_dir;
use crate::log::{LogError, LogReader, Offset};
use crate::text::format::RecordFormat;
use crate::text::offset_spec::OffsetSpec;
use crate::text::read_range::{ReadRange, resolve};
use crate::text::time::now_us;
use crate::text::values::parse_delimiter;

const DETAILS: &str = "\
Offsets:
  start          the first record still kept (the default)
  end            after the newest record; for --follow
  N              from offset N on; nothing yet, if N is the next offset
  -N             the newest N records
  A:B            from A up to, not including, B; also A: and :B
  @TIME          from that time on: 2026-12-19, '2026-12-19 10:00' (local time), RFC 3339,
                 today, yesterday, a Unix time, or how long ago: 90s, 1h30m, 2d
  @TIME:TIME     from one time up to, not including, another

A format with a percent sign is a template:
  %v %b          the value; the same in base64
  %k %h          the key; the headers as name:value,...
  %o %s          the offset; the size
  %t %T          the time; the same in microseconds
  %p             the position in the segment's store
  \\n \\t \\r \\0    a line end and other characters; \\\\ and %% stand for themselves
The delimiter follows each record, unless the template ends in \\n, \\0 or \\c.

Examples:
  proglog read --offset 10:20 --format json
  proglog read --offset -10 --follow
  proglog read --offset @-1h --format '%o %t %v'
  proglog read > lines          gives back the lines that were appended
  proglog read --chomp > lines  the same, if the last line had no end
  proglog read -n 1 --format raw > photo.jpg
  proglog read --follow --server localhost:8400

`value` prints a line end after each record, even if the last line had none when it was appended;
--chomp leaves out the last one. `raw` prints only the bytes. With --skip-corrupt the exit code is still
3 if something was skipped.";

/// Print records from an offset on
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(crate) struct ReadArgs {
    /// What to read: start, end, N, -N, A:B, A:, :B, @TIME, @TIME:TIME
    #[arg(short, long, env = "PROGLOG_OFFSET", value_name = "OFFSET", default_value = "start")]
    #[arg(allow_hyphen_values = true, value_parser = local_time::offset_spec)]
    offset: OffsetSpec,

    /// Stop after this many records
    #[arg(short = 'n', long, env = "PROGLOG_COUNT", value_name = "N")]
    count: Option<u64>,

    /// Wait for more records at the end
    #[arg(short, long)]
    follow: bool,

    /// value, json, base64, hex, raw, or a template such as '%o %v' [default: value]
    ///
    /// With --output json the default is json.
    #[arg(long, env = "PROGLOG_FORMAT", value_name = "FORMAT", value_parser = RecordFormat::parse)]
    format: Option<RecordFormat>,

    /// The byte that ends a record: a character, \n, \t, \0 or 0x1F [default: \n]
    #[arg(long, env = "PROGLOG_DELIMITER", value_name = "BYTE", value_parser = parse_delimiter)]
    delimiter: Option<u8>,

    /// Print no delimiter after the last record, as in a file whose last line has no end
    #[arg(long, conflicts_with = "follow")]
    chomp: bool,

    /// Skip damaged records, and report which are missing
    #[arg(long)]
    skip_corrupt: bool,

    #[command(flatten)]
    pub(crate) server: ServerArgs,
}

/// Prints the requested records.
pub(crate) fn run(args: ReadArgs, context: &Context, out: &mut impl Write) -> anyhow::Result<Exit> {
    let by_output = if context.is_json() { RecordFormat::Json } else { RecordFormat::Value };
    let format = args.format.clone().unwrap_or(by_output);
    check_delimiter(&args, &format)?;
    local_time::note(context, args.offset.time_points());
    if args.chomp {
        let delimiter = args.delimiter.unwrap_or(b'\n');
        return print(args, format, context, &mut ChompWriter::new(out, delimiter));
    }
    print(args, format, context, out)
}

/// Refuses `--delimiter` and `--chomp` for formats that print no delimiter. With `--format raw`, `--chomp` would remove
/// the last byte of a value.
fn check_delimiter(args: &ReadArgs, format: &RecordFormat) -> Result<(), Failure> {
    let flag = match args {
        _ if format.has_delimiter() => return Ok(()),
        ReadArgs { delimiter: Some(_), .. } => "--delimiter",
        ReadArgs { chomp: true, .. } => "--chomp",
        _ => return Ok(()),
    };
    let message = "is for formats that end a record with a delimiter: not json, not raw";
    Err(Failure::usage(format!("{flag} {message}")))
}

fn print(
    args: ReadArgs,
    format: RecordFormat,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    #[cfg(feature = "program")]
    if let Some(address) = &args.server.server {
        return server::print(address, &args, format, context, out);
    }
    let log = LogReader::open(&context.dir)?;
    if !args.follow {
        log_dir::check(&log, &context.dir)?;
    } else if log_dir::check_waiting(&log, &context.dir)? {
        let dir = context.dir.display();
        context.note(&format!("{dir} is empty: waiting for a log to be started in it"));
    }
    // The next offset is a valid start, too: a script that has read everything asks for it, and gets no record yet.
    let now_us = now_us();
    let range = resolve(args.offset, &log, true, now_us).map_err(|error| advise(&error))?;
    let mut scan = log.scan(range.from)?;
    let mut printer = printer(&args, format, context, out, (range, log.next_offset()));
    printer.start_time_us = start_time(args.offset, now_us);
    let printed = if args.follow {
        follow::follow(&log, &mut scan, &mut printer)
    } else {
        printer.print(&mut scan).map(drop)
    };
    printer.progress.finish_and_clear();
    printed?;
    Ok(if printer.skipped { Exit::Damaged } else { Exit::Done })
}

/// The time before which no record is printed. Its offset isn't enough: if no record has reached the time yet, older
/// ones may still be appended.
fn start_time(offset: OffsetSpec, now_us: u64) -> Option<u64> {
    let OffsetSpec::Times { from, .. } = offset else { return None };
    from.map(|time| time.to_micros(now_us))
}

/// A printer for a range of a log that ends before offset `next`.
fn printer<'a, W: Write>(
    args: &ReadArgs,
    format: RecordFormat,
    context: &'a Context,
    out: &'a mut W,
    (range, next): (ReadRange, Offset),
) -> Printer<'a, W> {
    Printer {
        context,
        out,
        format,
        delimiter: args.delimiter.unwrap_or(b'\n'),
        range,
        start_time_us: None,
        remaining: args.count,
        skips_corrupt: args.skip_corrupt,
        progress: progress_bar(context, args.follow, range, args.count, next),
        n_printed: 0,
        skipped: false,
    }
}

/// Adds a hint with values of `--offset` that work.
fn advise(error: &LogError) -> Failure {
    let failure = Failure::from(error);
    match error {
        LogError::OutOfRange { lowest, next, .. } if lowest == next => {
            failure.hint("the log is empty; `--offset start --follow` waits for its next record")
        }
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
