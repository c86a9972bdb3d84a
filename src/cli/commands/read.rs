//! `proglog read`: prints records, and with `--follow` waits for more. It never writes to the log and holds no writer's
//! lock, so it works while a writer runs.

mod args;
mod chomp;
mod command;
mod cursor;
#[cfg(feature = "program")]
mod decoding;
mod filter_args;
mod follow;
mod group;
mod group_offsets;
mod hints;
mod latest;
mod merge;
#[cfg(not(feature = "program"))]
mod no_decoding;
mod output;
mod printer;
mod range_args;
#[cfg(feature = "program")]
mod server;
mod setup;
mod tail;
mod terminal;
mod topic;
mod unused_flags;
pub(crate) mod watchdog;

use std::io::Write;
use std::sync::Arc;

pub(crate) use self::args::ReadArgs;
use self::chomp::ChompWriter;
use self::hints::Hints;
use self::latest::Latest;
#[cfg(not(feature = "program"))]
use self::no_decoding as decoding;
use self::output::RecordOutput;
use self::setup::{advise, printer, render, start_time};
use crate::cli::parsing::local_time;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::system::log_dir;
use crate::cli::target::{Scanner, Target};
use crate::log::{CatalogReader, LogEntry, LogName, LogReader, RecordRef};
use crate::text::format::RecordFormat;
use crate::text::offset_spec::OffsetSpec;
use crate::text::read_range::resolve_in_directory;
use crate::text::time::now_us;

/// Prints the requested records.
pub(crate) fn run(
    mut args: ReadArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    args.narrow_offset()?;
    args.filter.compile()?;
    let log = args.topic.as_ref().unwrap_or(&context.log);
    let decoder =
        args.decoding.decoder(log, &mut args.filter, &args.server, args.skip_corrupt, context)?;
    let decoder = decoder.map(Arc::new);
    args.decoder.clone_from(&decoder);
    unused_flags::note(&args, context);

    let mut out = RecordOutput::new(out, args.format.as_ref(), args.delimiter.unwrap_or(b'\n'));
    let hints = Hints::start(&args, context, Arc::clone(&out.has_written));
    let exit = read(args, context, &mut out)?;

    if let Some(hints) = hints {
        hints.give();
    }
    if let Some(decoder) = decoder {
        decoder.finish();
    }
    Ok(exit)
}

fn read(args: ReadArgs, context: &Context, out: &mut impl Write) -> anyhow::Result<Exit> {
    let by_output = if context.is_json() { RecordFormat::Json } else { RecordFormat::Value };
    let format = args.format.clone().unwrap_or(by_output);
    check_delimiter(&args, &format)?;
    local_time::note(context, args.offset.time_points());

    match Start::of(&args, &context.log)? {
        Start::Group { name, topic } => group::read(name, topic, &args, &format, context, out),
        Start::Cursor(name) => cursor::read(name, &args, format, context, out),
        Start::Offset => {
            note_evicted(&args, context);
            if args.chomp {
                let delimiter = args.delimiter.unwrap_or(b'\n');
                return print(args, format, context, &mut ChompWriter::new(out, delimiter));
            }
            print(args, format, context, out)
        }
    }
}

/// What decides where a read starts.
enum Start<'a> {
    Group { name: &'a str, topic: &'a LogName },
    Cursor(&'a str),
    Offset,
}

impl Start<'_> {
    /// Finds the start, and rejects the flags that don't fit it.
    fn of<'a>(args: &'a ReadArgs, log: &LogName) -> Result<Start<'a>, Failure> {
        let has_range = args.range.is_given() || args.offset != OffsetSpec::Start;
        if args.latest && (args.commits() || has_range) {
            let hint = "leave out --offset, --since, --until, --tail, --cursor and --group; `--last` prints the newest \
                        record";
            return Err(Failure::usage("--latest reads the whole log").hint(hint));
        }

        let usage = |message: &str, hint: &str| Err(Failure::usage(message).hint(hint));
        match (&args.group, &args.cursor, &args.topic) {
            (Some(_), Some(_), _) => {
                usage("--cursor and --group both say where to start", "leave one out")
            }
            (Some(_), None, _) if args.range.n_last().is_some() => usage(
                "--tail would make a group skip records",
                "leave out --group; `--offset -N` starts a new group at the newest N records",
            ),
            (Some(name), None, Some(topic)) => Ok(Start::Group { name, topic }),
            (Some(_), None, None) if args.partition.number.is_some() => usage(
                "--group reads all partitions of a topic",
                "leave out --partition, or use --cursor",
            ),
            (Some(_), None, None) if !log.is_default() => usage(
                "--group needs a topic",
                &format!("use `--topic {}` in place of --log, or use --cursor", log.topic()),
            ),
            (Some(_), None, None) => {
                usage("--group needs a topic", "add --topic NAME; for one log, use --cursor")
            }
            (None, Some(name), None) => Ok(Start::Cursor(name)),
            (None, Some(_), Some(_)) => usage(
                "a cursor belongs to one log, not to a topic",
                "read one partition, as with --partition 0, or use --group instead of --cursor",
            ),
            (None, None, _) if !args.command.is_empty() => usage(
                "a command after `--` needs a cursor or a group",
                "name one with --cursor or --group, or use a pipe",
            ),
            (None, None, _) if args.batch_records.is_some() => usage(
                "--batch-records needs a cursor or a group",
                "name one with --cursor or --group, or use --count",
            ),
            (None, None, _) => Ok(Start::Offset),
        }
    }
}

/// Says that a directory lacks a log's oldest records, if a read without an offset would leave them out silently.
fn note_evicted(args: &ReadArgs, context: &Context) {
    let has_start = matches!(
        args.offset,
        OffsetSpec::End
            | OffsetSpec::From(_)
            | OffsetSpec::Range { from: Some(_), .. }
            | OffsetSpec::Times { from: Some(_), .. }
    );
    // A read with a start fails if it needs an evicted record, and a server reads those from its bucket.
    if has_start || args.server.server.is_some() {
        return;
    }

    // Reading the log reports whatever is wrong with the directory.
    let Ok(catalog) = CatalogReader::open(&context.root).and_then(|reader| reader.load()) else {
        return;
    };
    let is_read = |log: &&LogEntry| {
        args.topic.as_ref().map_or(log.name == context.log, |topic| topic.covers(&log.name))
    };
    if let Some(log) = catalog.logs().filter(is_read).find(|log| log.eviction.has_records()) {
        context.note(&format!(
            "the records of {} before offset {} are only in the server's bucket; --server reads them, too",
            log.name, log.eviction.end
        ));
    }
}

/// Rejects `--delimiter` and `--chomp` for formats that print no delimiter. With `--format raw`, `--chomp` would remove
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
    if let Some(name) = &args.topic {
        return topic::print(name, &args, &format, context, out);
    }
    if args.latest {
        return print_latest(args, format, context, out);
    }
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

    let now_us = now_us();
    let range =
        resolve_in_directory(args.offset, args.span_end(), &log, log.first_readable(), now_us)
            .map_err(|error| advise(&error))?;
    let scanner: Scanner<'_> = &|request, take| request.run_on_files(&log, take);
    let range = tail::narrow(&args, scanner, range, log.stable_offset())?;
    let mut scan = log.scan(range.from)?;
    let mut printer = printer(&args, format, context, out, (range, log.stable_offset()));
    printer.start_time_us = start_time(args.offset, now_us);

    let printed = if args.follow {
        follow::follow(&log, &mut scan, &mut printer)
    } else {
        printer.print(&mut scan).map(drop)
    };
    printer.progress.finish_and_clear();
    printed?;

    if args.ends_at_stable_offset() {
        printer.note_stop(log.stop());
    }
    Ok(if printer.skipped { Exit::Damaged } else { Exit::Done })
}

/// Prints the newest record of each key; with `--follow`, then all that is appended.
fn print_latest<W: Write>(
    args: ReadArgs,
    format: RecordFormat,
    context: &Context,
    out: &mut W,
) -> anyhow::Result<Exit> {
    let target = match &args.server.server {
        #[cfg(feature = "program")]
        Some(address) => Target::Server(server::connect(address, &args, &format, context, &[])?.0),
        _ => Target::directory(&context.root),
    };
    let log = match context.log.is_default() {
        true => LogEntry::default(),
        false => target.logs(Some(&context.log))?.remove(0),
    };

    let render = |record: &RecordRef<'_>, _: u32, text: &mut Vec<u8>| {
        render(&args, &format, record, args.partition.number, text)
    };
    let mut latest = Latest::new(&args, context, &render);
    let end = latest.scan(&target, &log)?;
    let has_skipped = latest.has_skipped;
    let n_printed = latest.print(out)?;

    let mut exit = Exit::Done;
    if args.follow {
        let count = args.count.map(|count| count - n_printed);
        let args = ReadArgs { latest: false, offset: OffsetSpec::From(end.0), count, ..args };
        exit = print(args, format, context, out)?;
    }
    Ok(if has_skipped { Exit::Damaged } else { exit })
}
