//! `proglog cluster init`: bootstraps a one-node cluster.

use std::io::Write;
use std::path::Path;

use clap::{Args, value_parser};
use serde_json::json;

use super::hints::start_line;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::copy_time;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{print_json, quoted};
use crate::cli::system::{log_dir, unfinished_copy};
use crate::cluster::{StoppedServer, parse_name};
use crate::log::{LogError, Offset};

const DETAILS: &str = "\
Run it once, by hand. Other nodes join as learners with --join, and `proglog cluster add` promotes them to voters.

The directory of a stopped standalone server is converted in place, with all its logs and cursors. Every record is
read first. There is no way back, so keep a backup. For a restored copy, use `proglog promote --node-name` instead.

Examples:
  proglog -d a cluster init --node-name a
  proglog -d a serve --node-name a
  proglog -d a cluster init --node-name a --first-offset 60     for a log whose older records are gone";

/// The highest offset at which a cluster may begin. With the last offset in use, its nodes would fail.
const MAX_FIRST_OFFSET: u64 = 1 << 63;

/// Bootstrap a one-node cluster in an empty or a standalone directory; other nodes can join it
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(super) struct InitArgs {
    /// The node's name
    #[arg(long, env = "PROGLOG_NODE_NAME", value_name = "NAME", value_parser = parse_name)]
    node_name: String,

    /// The offset of the first record, as for the copy of a log whose oldest records are gone
    #[arg(long, env = "PROGLOG_FIRST_OFFSET", value_name = "N", default_value = "0")]
    #[arg(value_parser = value_parser!(u64).range(..=MAX_FIRST_OFFSET))]
    first_offset: u64,
}

pub(super) fn run(
    args: &InitArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    let InitArgs { node_name: name, first_offset } = args;
    log_dir::check_complete(&context.dir)?;
    unfinished_copy::check_all(&context.dir)?;
    copy_time::check_promoted(&context.dir)?;
    let created = match StoppedServer::create(&context.dir, name, Offset(*first_offset)) {
        Err(LogError::HasRecords { .. }) if *first_offset == 0 => {
            StoppedServer::convert(&context.dir, name)
        }
        created => created,
    };
    let created = created.map_err(|error| explain(&error, &context.dir))?;
    copy_time::note_removal(context)?;
    let cluster = format!("{:016x}", created.membership.cluster);
    let first_offset = created.offsets.start.0;
    if context.is_json() {
        print_json(out, &json!({ "cluster": cluster, "first_offset": first_offset }))?;
        return Ok(Exit::Done);
    }
    writeln!(out, "{name} is a cluster of its own, {cluster}")?;
    out.flush()?;
    let start = start_line(&context.dir, name);
    context.note(&format!("{start}; add your other flags, and --peer-addr 0.0.0.0:8401 so that other machines can join"));
    Ok(Exit::Done)
}

/// Runs the command as the last step of another one.
pub(crate) fn run_for(name: &str, context: &Context, out: &mut impl Write) -> anyhow::Result<Exit> {
    run(&InitArgs { node_name: name.to_owned(), first_offset: 0 }, context, out)
}

fn explain(error: &LogError, data: &Path) -> Failure {
    let hint = match error {
        LogError::HasRecords { dir } if dir == data => {
            "leave out --first-offset: its records keep their offsets".to_owned()
        }
        LogError::HasRecords { .. } => {
            "the catalog doesn't list that directory, so a node would remove it: move it aside"
                .to_owned()
        }
        LogError::RecordTooLarge { .. } => {
            "nodes can't send such a record to each other: truncate the log past it".to_owned()
        }
        LogError::ClusterMember { dir } => {
            format!("`proglog -d {} serve` starts that node", quoted(dir.as_os_str()))
        }
        _ => return Failure::from(error),
    };
    Failure::from(error).hint(hint)
}
