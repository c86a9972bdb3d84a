//! `proglog read`: prints records, and with `--follow` waits for more. It never writes to the log and holds no writer's
//! lock, so it works while a writer runs. `reader` is where to begin.

mod args;
mod buffer;
mod chomp;
mod command;
mod consumer;
mod cursor;
#[cfg(feature = "program")]
mod decoding;
mod filter_args;
mod group;
mod latest;
mod merge;
#[cfg(not(feature = "program"))]
mod no_decoding;
mod output;
mod printer;
mod range;
mod reader;
mod renderer;
mod source;
mod tail;
pub(crate) mod watchdog;

use std::io::Write;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use self::chomp::chomped;
use self::decoding::Decoder;
#[cfg(not(feature = "program"))]
use self::no_decoding as decoding;
use self::output::RecordOutput;
use self::reader::{RecordReader, describe};
use self::source::ReadSource;
use crate::cli::parsing::local_time;
use crate::cli::parsing::server_args::ServerArgs;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::system::log_dir;
use crate::cli::system::stop::Stop;
use crate::cli::target::{Directory, Target};
use crate::error::StableCode;
use crate::log::{LogEntry, LogName};

pub(crate) use self::args::ReadArgs;

pub(crate) fn run(
    mut args: ReadArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    args.complete(context)?;
    let decoders = decoders(&args, context)?;
    args::note(&args, context);
    args.check(&context.log)?;
    local_time::note(context, args.offset.time_points());

    let mut out = RecordOutput::new(out, args.format(), args.delimiter());
    let hints = Hints::start(&args, context, Arc::clone(&out.has_written));
    let stop = Stop::default();
    let target = open_target(&args, context, &stop)?;
    let source = ReadSource::new(&args, context, target, stop, decoders);
    if let Err(error) = read(&source, &mut out) {
        // A signal is the usual end of `--follow`, whatever it has broken off. A failed commit is still reported.
        let code = error.downcast_ref::<Failure>().map(|failure| &failure.code);
        let is_stopped = !args.commits() && source.stop.check().is_err();
        if !is_stopped && code != Some(&StableCode::Interrupted) {
            return Err(error);
        }
    }

    if let Some(hints) = hints {
        hints.give();
    }
    Ok(source.finish()?)
}

fn read(source: &ReadSource<'_>, out: &mut impl Write) -> anyhow::Result<()> {
    let args = source.args;
    let reader = match (&args.topic, &args.group, &args.cursor) {
        (Some(topic), Some(name), _) => return group::read(source, name, topic, out),
        (_, _, Some(name)) => return cursor::read(source, name, out),
        (Some(topic), ..) => {
            RecordReader::of_topic(source, &describe(source, topic)?, args.offset)?
        }
        (None, ..) => {
            let logs = args.logs.iter().map(|name| find_log(source, name));
            RecordReader::of_logs(source, logs.collect::<Result<_, _>>()?, args.offset)?
        }
    };
    if args.chomp { print(reader, &mut chomped(args, out)) } else { print(reader, out) }
}

fn print(mut reader: RecordReader<'_>, out: &mut impl Write) -> anyhow::Result<()> {
    if reader.source.args.latest {
        reader.print_latest(out)?;
    }
    loop {
        reader.read(out, u64::MAX)?;
        if !reader.wait()? {
            return Ok(());
        }
    }
}

/// With `--decode`: a decoder for the topic, or one for each log, since a schema's subject names its topic.
fn decoders(args: &ReadArgs, context: &Context) -> Result<Vec<Arc<Decoder>>, Failure> {
    let mut decoders = Vec::new();
    for log in args.topic.iter().chain(&args.logs) {
        let decoder =
            args.decoding.decoder(log, &args.filter, &args.server, args.skip_corrupt, context)?;
        if let Some(decoder) = &decoder
            && args.logs.len() > 1
        {
            decoder.name_log(log);
        }
        decoders.extend(decoder.map(Arc::new));
    }
    Ok(decoders)
}

/// The directory or the server. `stop` interrupts the calls of a server.
#[cfg_attr(not(feature = "program"), expect(unused_variables, reason = "a directory has no calls"))]
fn open_target(args: &ReadArgs, context: &Context, stop: &Stop) -> Result<Target, Failure> {
    #[cfg(feature = "program")]
    if let Some(addresses) = &args.server.server {
        let log = args.topic.as_ref().unwrap_or(&context.log);
        let (mut server, status) =
            args.server.connect(&in_any_order(addresses), log, args.follow, &[])?;
        // A topic may lack its partition 0.
        if args.topic.is_none() {
            status.map_err(|error| Failure::from(&error))?;
        }
        // A signal mustn't interrupt the commit of a cursor.
        if args.cursor.is_none() {
            server.stop = stop.clone();
        }
        return Ok(Target::Server(server));
    }

    let mut dir = Directory::new(&context.root).keeping_readers();
    if args.only_prints() && (args.merges() || !context.log.is_default()) {
        dir.ignore_damaged_catalog();
    }
    Ok(Target::Directory(dir))
}

/// Shuffles the addresses to balance readers across the nodes.
#[cfg(feature = "program")]
fn in_any_order(addresses: &str) -> String {
    use std::hash::{BuildHasher, RandomState};

    let mut addresses: Vec<&str> = addresses.split(',').collect();
    addresses.sort_by_cached_key(|_| RandomState::new().hash_one(0));
    addresses.join(",")
}

/// Finds a log by its name. The default log needs no catalog, and `--follow` waits for it in an empty directory.
fn find_log(source: &ReadSource<'_>, name: &LogName) -> Result<LogEntry, Failure> {
    let log = LogEntry::default();
    match &source.target {
        target if !name.is_default() => return Ok(target.logs(Some(name))?.remove(0)),
        Target::Directory(dir) => {
            let reader = dir.reader(&log)?;
            let root = &source.context.root;
            if !source.args.follow {
                log_dir::check(&reader, root)?;
            } else if log_dir::check_waiting(&reader, root)? {
                let root = root.display();
                source
                    .context
                    .note(&format!("{root} is empty: waiting for a log to be started in it"));
            }
        }
        #[cfg(feature = "program")]
        Target::Server(_) => {}
    }
    Ok(log)
}

// Notes on why a read of the default log shows nothing: the records are in a topic.

/// How long `--follow` waits for a first record before the notes are due.
const FOLLOW_DELAY: Duration = Duration::from_secs(1);

/// What the notes need to know about a read.
struct Hints {
    context: Context,
    server: ServerArgs,
    is_search: bool,
    has_written: Arc<AtomicBool>,
}

impl Hints {
    /// Returns the hints to give once the read has ended. `--follow` has no end, so a thread gives them while it waits.
    fn start(args: &ReadArgs, context: &Context, has_written: Arc<AtomicBool>) -> Option<Hints> {
        // A command gets its records through a pipe of its own, which `has_written` doesn't see.
        if context.quiet || args.count == Some(0) || args.merges() || !args.command.is_empty() {
            return None;
        }
        let hints = Hints {
            context: context.clone(),
            server: args.server.clone(),
            is_search: args.filter.is_search(),
            has_written,
        };
        if !args.follow {
            return Some(hints);
        }
        // The read doesn't depend on this thread.
        let _ = thread::Builder::new().name("proglog-hints".to_owned()).spawn(move || {
            thread::sleep(FOLLOW_DELAY);
            hints.give();
        });
        None
    }

    fn give(self) {
        if self.has_written.load(Ordering::Relaxed) {
            return;
        }
        let Ok(target) = self.server.target(&self.context.root) else { return };
        if !target.note_other_topics("read", &self.context) && self.is_search {
            target.note_left_out("--topic searches one of them", &self.context);
        }
    }
}
