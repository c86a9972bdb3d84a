//! `proglog info`: shows the state of a log without reading all of it.

pub(super) mod report;
#[cfg(feature = "program")]
mod server;

use std::io::Write;

use clap::Args;

use self::report::Info;
use crate::cli::parsing::server_args::ServerArgs;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::held_back::note_stop;
use crate::cli::reporting::output::print_json;
use crate::cli::system::named_log;
use crate::log::{CatalogReader, LogError};
use crate::text::rollback_status::RollbackStatus;

const DETAILS: &str = "\
Reads only the oldest and the newest record and the ends of each segment, so it is quick for a log of
any size. `proglog verify` reads everything.

Records can be read up to the next offset. While a transaction is open, appends go to a later offset,
which is shown as the append offset.

Examples:
  proglog info
  proglog info --output json | jq .next_offset
  proglog info --server localhost:8400";

/// Show offsets, times, segments and state of a log
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(crate) struct InfoArgs {
    #[command(flatten)]
    pub(crate) server: ServerArgs,

    /// With --server: show a node's own offsets at once, also without a leader; they may be stale
    #[cfg(feature = "program")]
    #[arg(long)]
    allow_unconfirmed: bool,
}

/// Prints the state of the log.
pub(crate) fn run(args: InfoArgs, context: &Context, out: &mut impl Write) -> anyhow::Result<Exit> {
    let info = match args.server.server.clone() {
        #[cfg(feature = "program")]
        Some(address) if args.allow_unconfirmed => {
            server::unconfirmed(&address, &context.log, &args.server)?
        }
        #[cfg(feature = "program")]
        Some(address) => server::info(&address, &context.log, &args.server)?,
        None => Info {
            other_logs: n_others(context),
            rollback: rollback(context),
            ..Info::of(context)?
        },
    };
    let info = Info { log: (!context.log.is_default()).then(|| context.log.to_string()), ..info };
    if context.is_json() {
        print_json(out, &info)?;
    } else {
        info.print(out)?;
        note_stop(context, &context.log, info.stop);
    }
    Ok(Exit::Done)
}

fn rollback(context: &Context) -> Option<RollbackStatus> {
    let reader = CatalogReader::open(&context.root).ok()?;
    let catalog = reader.load().ok()?;
    let unconfirmed = reader.check_standalone().is_err();
    Some(RollbackStatus { unconfirmed, ..RollbackStatus::of(&catalog) })
}

fn n_others(context: &Context) -> u64 {
    match named_log::n_others(context) {
        Err(error @ LogError::Catalog(_)) => {
            context.note(&format!("{error}; `proglog verify` says what to do"))
        }
        Err(_) => {}
        Ok(n_others) => return n_others,
    }
    0
}
