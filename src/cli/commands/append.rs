//! `proglog append`: inputs become records at the end of the log.

mod append_loop;
mod args;
mod batch;
mod environment;
mod inputs;
mod pipeline;
mod record_fault;
#[cfg(feature = "program")]
mod server;
mod tally;

use std::io::{ErrorKind, Write};
use std::time::{Duration, Instant};

pub(crate) use self::args::AppendArgs;
use self::batch::LogSink;
use self::inputs::Input;
use self::pipeline::{AppendOutcome, Target, append_all};
use self::tally::Tally;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::log_failure::RAISE_RECORD_LIMIT;
use crate::cli::reporting::output::print_result;
use crate::cli::reporting::recovery_notes;
use crate::cli::system::{log_dir, named_log};
use crate::log::{Log, LogConfig, LogError, LogSet, MAX_RECORD_BYTES_LIMIT, Offset};
use crate::text::decode::InputFormat;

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
    if args.first_offset.is_some() && !context.log.is_default() {
        return Err(
            Failure::usage("--first-offset is for a default log: a named one begins at 0").into()
        );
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
        None => {
            log_dir::check_complete(&context.root)?;
            append_to_directory(args, inputs, context, out)
        }
    };
    // The notes are printed after a failure, too: a format from the environment may be the cause.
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

const RAISE_NAMED_LIMIT: &str =
    "if it is meant to fit, raise the limit with `proglog logs set NAME --max-record-bytes SIZE`";

fn append_to_directory(
    args: AppendArgs,
    inputs: Vec<Input>,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<AppendOutcome> {
    let initial_offset = Offset(args.first_offset.unwrap_or_default());
    let opened = open_soon(context, &LogConfig { initial_offset, ..args.log.to_config() });
    let (log, logs) = opened.map_err(|error| match error {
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
    let LogConfig { max_record_bytes, segment_bytes, .. } = *log.config();
    let is_highest = max_record_bytes == MAX_RECORD_BYTES_LIMIT;
    let requires_keys = match &logs {
        Some(logs) => logs.list()?.get(&context.log).map_err(LogError::from)?.settings.compact,
        None => false,
    };
    let target = Target {
        sink: &LogSink { log: &log, requires_keys },
        last_timestamp_us: log.last_timestamp_us(),
        next_offset: Some(log.next_offset()),
        max_record_bytes,
        // A batch is never split between segments, so a larger one would exceed the size that was asked for.
        max_batch_bytes: segment_bytes,
        raise_limit: match is_highest {
            true => SPLIT_RECORD,
            false if context.log.is_default() => RAISE_RECORD_LIMIT,
            false => RAISE_NAMED_LIMIT,
        },
    };
    let appended = append_all(args, inputs, &target, context, out);
    let closed = log.close();
    let (tally, signal) = appended?;
    closed.map_err(|error| not_closed(&error, &tally))?;
    Ok((tally, signal))
}

/// The hint for a `--first-offset` that isn't where the log ends. That offset alone would append the same records
/// again.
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
fn open_soon(context: &Context, config: &LogConfig) -> Result<(Log, Option<LogSet>), LogError> {
    let deadline = Instant::now() + WRITER_WAIT;
    loop {
        // This waits a little by itself.
        match named_log::open(&context.root, &context.log, config) {
            Err(LogError::InUse { .. }) if Instant::now() < deadline => {}
            opened => return opened,
        }
    }
}

/// Fails before any input is read if the log would reject every record.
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
    print_result(out, context.output, &tally.sentence(), &tally.document())
}

/// Ignores a standard output that was closed: its reader doesn't want the summary.
fn check_printed(printed: std::io::Result<()>, tally: &Tally) -> Result<(), Failure> {
    match printed {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(tally.not_printed(&error)),
        _ => Ok(()),
    }
}
