//! `proglog append`: inputs become records at the end of the log.

mod append_loop;
mod batch;
mod environment;
mod inputs;
mod record_fault;
#[cfg(feature = "program")]
mod server;
mod tally;

use std::ffi::OsString;
use std::io::{ErrorKind, IsTerminal, Write, stdin};
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use clap::Args;

use self::append_loop::{AppendLoop, DecodeOptions};
use self::batch::{BatchLimits, Batcher, Sink};
use self::inputs::{Event, Input, InputReader};
use self::tally::Tally;
use crate::cli::parsing::log_args::LogArgs;
use crate::cli::parsing::server_args::ServerArgs;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::log_failure::RAISE_RECORD_LIMIT;
use crate::cli::reporting::output::print_json;
use crate::cli::reporting::{progress, recovery_notes};
use crate::cli::system::signals::on_stop;
use crate::log::{Header, Log, LogConfig, LogError, MAX_RECORD_BYTES_LIMIT, Offset};
use crate::text::NewRecord;
use crate::text::decode::InputFormat;
use crate::text::time::parse_duration;
use crate::text::values::{parse_bytes, parse_delimiter, parse_header, parse_positive};

const EXAMPLES: &str = "\
Examples:
  echo hello | proglog append
  proglog append access.log                       each line is a record
  proglog append --format raw photo.jpg           the file is one record
  proglog append -k user-7 -H source:web < lines
  proglog read --format json | proglog --dir copy append --format json
  tail -f app.log | proglog append --fsync interval:1s
  tail -f app.log | proglog append --server localhost:8400

A line ends with its delimiter alone: a carriage return before it belongs to the record. The last line
needs no delimiter. With --format json, blank lines are skipped. If a record is invalid, the ones before
it are appended, and the message names its line.";

/// Append records: each line of the files, or of standard input
#[derive(Args, Clone, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct AppendArgs {
    /// Files to read; `-` or none is standard input
    #[arg(value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,

    /// The command that appends the words in `files`, if they are no files.
    #[arg(skip)]
    pub(crate) meant_record: Option<String>,

    /// The format of the input
    #[arg(long, env = "PROGLOG_FORMAT", value_enum, default_value = "line")]
    format: InputFormat,

    /// The byte that ends a record of --format line: a character, \n, \t, \0 or 0x1F [default: \n]
    #[arg(long, env = "PROGLOG_DELIMITER", value_name = "BYTE", value_parser = parse_delimiter)]
    delimiter: Option<u8>,

    /// Key of each record (with --format json: of those without one)
    #[arg(short, long, env = "PROGLOG_KEY")]
    key: Option<OsString>,

    /// Header of each record (with --format json: of those without any); repeatable
    #[arg(short = 'H', long, env = "PROGLOG_HEADER", value_name = "NAME:VALUE")]
    #[arg(value_parser = parse_header)]
    header: Vec<Header>,

    /// Append only if the first record gets this offset, else exit with 5
    #[arg(long, env = "PROGLOG_EXPECT_OFFSET", value_name = "N")]
    expect_offset: Option<u64>,

    /// Start a new log at this offset, as for a copy of a log whose oldest records are gone
    ///
    /// If the log has records already, the next one has to get this offset, else the exit code is 5.
    #[arg(long, env = "PROGLOG_FIRST_OFFSET", value_name = "N")]
    first_offset: Option<u64>,

    #[command(flatten)]
    pub(crate) server: ServerArgs,

    #[command(flatten)]
    log: LogArgs,

    /// Maximum number of records in one write
    #[arg(long, env = "PROGLOG_BATCH_RECORDS", value_name = "N", default_value = "10000")]
    #[arg(value_parser = parse_positive)]
    batch_records: u64,

    /// Maximum size of one write; a single larger record is still written
    #[arg(long, env = "PROGLOG_BATCH_BYTES", value_name = "SIZE", default_value = "1MiB")]
    #[arg(value_parser = parse_bytes)]
    batch_bytes: u64,

    /// How long a batch that isn't full waits for more input
    #[arg(long, env = "PROGLOG_LINGER", value_name = "DURATION", default_value = "0s")]
    #[arg(value_parser = parse_duration)]
    linger: Duration,

    /// Print the offset of each record, one per line, once it is acknowledged
    #[arg(long)]
    print_offsets: bool,

    /// Flags about the records that the environment sets, to be named in a note.
    #[arg(skip)]
    from_environment: Vec<&'static str>,
}

/// Appends all inputs and prints a summary.
pub(crate) fn run(
    args: AppendArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    if args.delimiter.is_some() && args.format != InputFormat::Line {
        let message = "--delimiter is for --format line: the other formats have their own";
        let hint = "leave out --delimiter (also PROGLOG_DELIMITER)";
        return Err(Failure::usage(message).hint(hint).into());
    }
    if args.first_offset.is_some() && args.server.server.is_some() {
        return Err(Failure::usage("--first-offset is for a directory, not for a server").into());
    }
    let inputs = Input::all(&args.files);
    inputs::check(&inputs).map_err(|failure| match &args.meant_record {
        Some(command) => failure.hint(format!("to append the words themselves, use `{command}`")),
        None => failure,
    })?;
    let prints_offsets = args.print_offsets;
    let dir = args.server.server.is_none().then_some(&*context.dir);
    inputs.iter().try_for_each(|input| input.check_is_no_output(dir, prints_offsets))?;
    let from_environment = environment::note(&args.from_environment);
    let ended = match args.server.server.clone() {
        #[cfg(feature = "program")]
        Some(address) => server::append(&address, args, inputs, context, out),
        None => append_to_directory(args, inputs, context, out),
    };
    // After a failure, too: a format that the environment sets may be the cause.
    from_environment.iter().for_each(|note| context.note(note));
    let (tally, signal) = ended?;
    if !prints_offsets {
        check_printed(summarize(&tally, context, out), &tally)?;
    }
    tally.note_of_times().iter().for_each(|note| context.note(note));
    if signal.is_some() {
        context.note("stopped by a signal: the rest of the input was not appended");
    }
    Ok(signal.map_or(Exit::Done, Exit::by_signal))
}

const MANY_WRITERS: &str =
    "a server takes records from many at once: `proglog serve` and `proglog append --server`";

/// How long to wait for another writer to end.
const WRITER_WAIT: Duration = Duration::from_secs(2);

/// The hint for a record that is larger than any log accepts.
const SPLIT_RECORD: &str = "no log accepts larger records: split it";

/// What was appended, and the signal that stopped the command, if any.
type AppendOutcome = (Tally, Option<i32>);

fn append_to_directory(
    args: AppendArgs,
    inputs: Vec<Input>,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<AppendOutcome> {
    let initial_offset = Offset(args.first_offset.unwrap_or_default());
    let log = open_soon(&context.dir, &LogConfig { initial_offset, ..args.log.to_config() });
    let log = log.map_err(|error| match error {
        LogError::InUse { .. } => Failure::from(&error).hint(MANY_WRITERS),
        _ => Failure::from(&error),
    })?;
    recovery_notes::print(context, log.recovery());
    check_ready(&log, args.first_offset.or(args.expect_offset)).map_err(|error| match error {
        LogError::OffsetMismatch { expected, next } if args.first_offset.is_some() => {
            Failure::from(&error).hint(continue_copy(expected, next))
        }
        _ => Failure::from(&error),
    })?;
    let is_highest = args.log.max_record_bytes == MAX_RECORD_BYTES_LIMIT;
    let target = Target {
        sink: &log,
        last_timestamp_us: log.last_timestamp_us(),
        next_offset: Some(log.next_offset()),
        max_record_bytes: args.log.max_record_bytes,
        // A batch is never split between segments, so a larger one would exceed the size that was asked for.
        max_batch_bytes: args.log.segment_bytes,
        raise_limit: if is_highest { SPLIT_RECORD } else { RAISE_RECORD_LIMIT },
    };
    let appended = append_all(args, inputs, &target, context, out);
    let closed = log.close();
    let (tally, signal) = appended?;
    closed.map_err(|error| not_closed(&error, &tally))?;
    Ok((tally, signal))
}

/// The hint for a `--first-offset` that isn't where the log ends. That offset alone would append the same records again.
fn continue_copy(first: Offset, next: Offset) -> String {
    if first > next {
        return "the log exists and ends before that offset, and a log has no gaps: copy into a new directory".into();
    }
    format!(
        "the log has records already: copy into a new directory; or, if this copy has left none of its source's records \
         out, continue it with only the newer ones, which `proglog read --offset {next} --format json` prints, and \
         that offset as the first"
    )
}

/// Opens the log. Short appends from scripts may come at the same time, so another writer may soon be done.
fn open_soon(dir: &Path, config: &LogConfig) -> Result<Log, LogError> {
    let deadline = Instant::now() + WRITER_WAIT;
    loop {
        // This waits a little by itself.
        match Log::open(dir, config.clone()) {
            Err(LogError::InUse { .. }) if Instant::now() < deadline => {}
            opened => return opened,
        }
    }
}

/// The log that records go to, and its limits.
struct Target<'a, S> {
    sink: &'a S,
    /// The time of the newest record, if it is known.
    last_timestamp_us: Option<u64>,
    /// The offset of the next record, if it is known.
    next_offset: Option<Offset>,
    max_record_bytes: u64,
    max_batch_bytes: u64,
    /// The hint for a record that is over the limit.
    raise_limit: &'static str,
}

/// Fails before any input is read if the log would refuse every record.
fn check_ready(log: &Log, expected: Option<u64>) -> Result<(), LogError> {
    if let Some(refusal) = log.refusal() {
        return Err(refusal);
    }
    let next = log.next_offset();
    match expected.map(Offset) {
        Some(expected) if expected != next => Err(LogError::OffsetMismatch { expected, next }),
        _ => Ok(()),
    }
}

fn append_all<S: Sink>(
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

fn not_closed(error: &LogError, tally: &Tally) -> Failure {
    let mut failure = Failure::from(error);
    failure.message = format!("{}; {}", failure.message, tally.describe());
    if tally.records > 0 {
        failure = failure
            .hint("see with `proglog info` what the log holds before you append any of them again");
    }
    failure
}

fn summarize(tally: &Tally, context: &Context, out: &mut impl Write) -> std::io::Result<()> {
    if context.is_json() {
        print_json(out, &tally.document())
    } else {
        writeln!(out, "{}", tally.sentence())?;
        out.flush()
    }
}

/// Ignores a standard output that was closed: its reader doesn't want the summary.
fn check_printed(printed: std::io::Result<()>, tally: &Tally) -> Result<(), Failure> {
    match printed {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(tally.not_printed(&error)),
        _ => Ok(()),
    }
}
