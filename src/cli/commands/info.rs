//! `proglog info`: shows the state of a log without reading all of it.

pub(super) mod report;
#[cfg(feature = "program")]
mod server;

use std::io::Write;

use clap::Args;

use self::report::Info;
use crate::cli::parsing::partition_args::PartitionArgs;
use crate::cli::parsing::server_args::ServerArgs;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::held_back::note_stop;
use crate::cli::reporting::output::print_json;
use crate::cli::reporting::topic_notes::note_holes;
use crate::cli::system::named_log;
use crate::log::{CatalogReader, LogError, LogName, Release};
use crate::text::rollback_status::RollbackStatus;

const DETAILS: &str = "\
Reads only the oldest and the newest record and the ends of each segment, so it is quick for a log of
any size. `proglog verify` reads everything.

Records can be read up to the next offset. While a transaction is open, appends go to a later offset,
which is shown as the append offset.

Examples:
  proglog info
  proglog info --topic orders
  proglog info --output json | jq .next_offset
  proglog info --server localhost:8400";

/// Show offsets, times, segments and state of a log
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(crate) struct InfoArgs {
    /// Show each partition of this topic
    #[arg(short, long, value_name = "NAME", value_parser = LogName::parse_topic)]
    pub(crate) topic: Option<LogName>,

    #[command(flatten)]
    pub(crate) partition: PartitionArgs,

    #[command(flatten)]
    pub(crate) server: ServerArgs,

    /// With --server: show a node's own offsets at once, also without a leader; they may be stale
    #[cfg(feature = "program")]
    #[arg(long)]
    allow_unconfirmed: bool,
}

/// Prints the state of the log, or of each partition of the topic.
pub(crate) fn run(args: InfoArgs, context: &Context, out: &mut impl Write) -> anyhow::Result<Exit> {
    let logs = match &args.topic {
        Some(topic) => partitions(topic, &args.server, context)?,
        None => vec![context.clone()],
    };
    let mut directory = None;
    for (position, context) in logs.iter().enumerate() {
        let info = info(&args, context, &mut directory)?;
        #[cfg(feature = "program")]
        check_one_partition(&args, context)?;
        if context.is_json() {
            print_json(out, &info)?;
            continue;
        }
        if position > 0 {
            writeln!(out)?;
        }
        context.print_status(out, |text| info.print(text))?;
        note_stop(context, &context.log, info.stop);
    }
    Ok(Exit::Done)
}

/// Refuses the name of a server's topic with several partitions as that of a log.
#[cfg(feature = "program")]
fn check_one_partition(args: &InfoArgs, context: &Context) -> anyhow::Result<()> {
    use crate::cli::reporting::topic_notes::SHOWS_ALL;

    let (Some(log), Some(_)) = (context.bare_log(), &args.server.server) else { return Ok(()) };
    match args.server.target(&context.root)?.check_one_partition(log, Some(SHOWS_ALL)) {
        // A node without a leader can't describe a topic.
        Err(failure) if args.allow_unconfirmed && failure.exit != Exit::Usage => Ok(()),
        checked => Ok(checked?),
    }
}

fn partitions(
    topic: &LogName,
    server: &ServerArgs,
    context: &Context,
) -> anyhow::Result<Vec<Context>> {
    if server.server.is_none() {
        return named_log::partitions(context, topic);
    }
    let logs = server.target(&context.root)?.topic(topic)?.logs;
    note_holes(logs.iter().map(|log| &log.name), context);
    Ok(logs.into_iter().map(|log| context.of_log(&log.name)).collect())
}

/// `directory` keeps what the partitions of a topic have in common, since that takes a pass over all logs to find.
fn info(
    args: &InfoArgs,
    context: &Context,
    directory: &mut Option<(CatalogReader, Option<RollbackStatus>)>,
) -> anyhow::Result<Info> {
    let info = match args.server.server.clone() {
        #[cfg(feature = "program")]
        Some(address) if args.allow_unconfirmed => {
            server::unconfirmed(&address, &context.log, &args.server)?
        }
        #[cfg(feature = "program")]
        Some(address) => server::info(&address, &context.log, &args.server)?,
        None => {
            let (logs, rollback) = match directory {
                Some(known) => &*known,
                None => {
                    &*directory.insert((CatalogReader::open(&context.root)?, rollback(context)))
                }
            };
            let rollback = rollback.clone();
            Info { other_logs: n_others(context), rollback, ..Info::of(context, logs)? }
        }
    };
    Ok(Info { log: (!context.log.is_default()).then(|| context.log.to_string()), ..info })
}

fn rollback(context: &Context) -> Option<RollbackStatus> {
    // The folder of a named log lacks the catalog, which says what prevents a rollback.
    if context.root.join("../catalog").is_file() || context.root.join("../../raft/id").is_file() {
        return None;
    }
    let reader = CatalogReader::open(&context.root).ok()?;
    let catalog = reader.load().ok()?;
    let unconfirmed = reader.check_standalone().is_err();
    Some(RollbackStatus { unconfirmed, ..RollbackStatus::of(&catalog, Release::PREVIOUS) })
}

fn n_others(context: &Context) -> u64 {
    let counted = named_log::n_others(context);
    if let Err(error @ LogError::Catalog(_)) = &counted {
        context.note(&format!("{error}; `proglog verify` says what to do"));
    }
    counted.unwrap_or(0)
}
