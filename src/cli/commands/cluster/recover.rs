//! `proglog cluster recover`: inspects a surviving node after quorum loss, and forces a new cluster from its log.

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use clap::Args;
use serde_json::{Value, json};

use super::hints::{not_done, start_line};
use crate::cli::commands::verify::with_progress;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{print_json, quoted};
use crate::cluster::{Peer, StoppedServer, parse_name};
use crate::log::{CatalogReader, LogError, StoredFeature};

const DETAILS: &str = "\
Without --accept-loss --yes it only shows what the node has. Inspect all surviving nodes, and choose the one whose
last Raft entry has the highest term; break ties by the highest index. Records that it lacks are lost.
Open transactions are aborted.

The new cluster has a new cluster ID, so nodes of the old one can't rejoin with their data. Move their
directories aside, and let them join with empty ones.

Every record is verified first. A damaged directory is rejected, with the steps that save its intact records.

Examples:
  proglog -d /var/lib/proglog cluster recover
  proglog -d /var/lib/proglog cluster recover --accept-loss --yes
  proglog -d /backup/log-c cluster recover --accept-loss --yes --node-name log-x";

const LOSS: &str = "the loss of the records, logs and cursors that only other nodes have";

/// After quorum is permanently lost: force a new cluster from a surviving node's log
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(super) struct RecoverArgs {
    /// Do it, instead of only showing what the node has
    #[arg(short, long)]
    yes: bool,

    /// With --yes: accept the loss of records that only the lost nodes had
    #[arg(long)]
    accept_loss: bool,

    /// The node's name in the new cluster [default: its current name]
    #[arg(long, env = "PROGLOG_NODE_NAME", value_name = "NAME", value_parser = parse_name)]
    node_name: Option<String>,
}

pub(super) fn run(
    args: &RecoverArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    if args.yes && !args.accept_loss {
        let hint = format!("add --accept-loss to accept {LOSS}");
        return Err(Failure::usage("--yes needs --accept-loss").hint(hint).into());
    }

    let dir = &context.dir;
    let found = with_progress(context, |progress| StoppedServer::verified(dir, progress));
    let found = found.map_err(|error| explain(&error, dir))?;
    let name = found.membership.server.as_ref().map(|server| &server.name);
    if args.yes && name.or(args.node_name.as_ref()).is_none() {
        let message = "the node isn't in the membership that it has stored, so it has no name";
        return Err(Failure::usage(message).hint("name it with --node-name").into());
    }

    if !context.is_json() {
        print(&found, &context.dir, out)?;
    }
    let recovered =
        args.yes.then(|| found.clone().into_new_cluster(dir, args.node_name.as_deref()));
    let recovered = recovered.transpose().map_err(|error| explain(&error, dir))?;

    if CatalogReader::open(dir)?.load()?.uses(StoredFeature::Access) {
        tracing::warn!(
            "a new cluster keeps this node's stored ACL rules and users. If the node has missed a change, a deleted \
             rule or user or an old password is back, or a deny rule is missing: check them before clients connect"
        );
    }

    if context.is_json() {
        print_json(out, &to_json(&found, recovered.as_ref()))?;
        return Ok(Exit::Done);
    }
    match recovered {
        Some(StoppedServer { membership, .. }) => {
            let name = membership.server.unwrap_or_default().name;
            writeln!(out, "\n{name} is a cluster of its own now, {:016x}", membership.cluster)?;
            out.flush()?;
            let start = start_line(&context.dir, &name);
            context.note(&format!(
                "{start}; others join with empty directories, and `proglog cluster add` promotes them to voters"
            ));
        }
        None => context.note(&format!(
            "nothing was changed; compare all surviving nodes, and choose the one with the highest term, then the \
             highest index: `proglog -d {} cluster recover --accept-loss --yes` makes a new cluster of this one, and \
             accepts {LOSS}",
            quoted(dir.as_os_str())
        )),
    }
    Ok(Exit::Done)
}

fn print(found: &StoppedServer, dir: &Path, out: &mut impl Write) -> io::Result<()> {
    let StoppedServer { membership, last, offsets } = found;
    let name = membership.server.as_ref().map_or("-", |server| &server.name);
    let last =
        last.map_or("none".to_owned(), |last| format!("term {}, index {}", last.term, last.index));
    let members: Vec<&str> = membership.members.iter().map(|peer| &peer.name[..]).collect();
    let rows = [
        ("directory", dir.display().to_string()),
        ("server", name.to_owned()),
        ("cluster", format!("{:016x}", membership.cluster)),
        ("members", members.join(", ")),
        ("last entry", last),
        ("lowest offset", offsets.start.to_string()),
        ("next offset", offsets.end.to_string()),
    ];
    for (name, value) in rows {
        writeln!(out, "{:15}{value}", format!("{name}:"))?;
    }
    out.flush()
}

fn to_json(found: &StoppedServer, recovered: Option<&StoppedServer>) -> Value {
    let address = |peer: &Peer| Some(peer.address.clone()).filter(|address| !address.is_empty());
    let member = |peer: &Peer| json!({ "name": peer.name, "peers": address(peer) });
    let cluster = |server: &StoppedServer| format!("{:016x}", server.membership.cluster);
    json!({
        "server": found.membership.server.as_ref().map(|server| &server.name),
        "cluster": cluster(found),
        "members": found.membership.members.iter().map(member).collect::<Vec<_>>(),
        "last_term": found.last.map(|last| last.term),
        "last_index": found.last.map(|last| last.index),
        "lowest_offset": found.offsets.start.0,
        "next_offset": found.offsets.end.0,
        "new_cluster": recovered.map(cluster),
    })
}

/// Says what to do about a directory that no cluster can be made of.
fn explain(error: &LogError, dir: &Path) -> Failure {
    match error {
        LogError::InUse { .. } => Failure::from(error).hint(
            "the node is running: check `proglog cluster status` first, since quorum may return; otherwise stop it",
        ),
        LogError::MemberDamaged { .. }
        | LogError::NodeDamaged { .. }
        | LogError::EntryMissing { .. }
        | LogError::Corrupt(_)
        | LogError::Damaged { .. } => Failure::from(error).hint(advice(dir)),
        _ => not_done(error),
    }
}

// The commands that make a new cluster of a damaged node's directory, which stays as it is.
//
// `repair` rejects a node, so it works on a copy without the WAL and the Raft files. The copy keeps the checkpoint,
// from which `backup` reads the names, settings and cursors of the logs.

/// Lists each directory of a log in a new catalog.
const NEW_CATALOG: &str = r#"for log in SAVED/unlisted/*@*; do name=$(basename "${log%@*}"); proglog -d SAVED logs create -- "$name" && rm SAVED/logs/"$name"@*/* && mv "$log"/* SAVED/logs/"$name"@*/; done"#;

const REPAIR_NAMED: &str =
    r#"for log in SAVED/logs/*@*; do proglog -d "$log" repair --yes --accept-loss; done"#;

/// The hint of `cluster recover` for a damaged directory. Each command is on an indented line.
pub(super) fn advice(dir: &Path) -> String {
    let logs = checkpointed_logs(dir);
    let catalog = match logs {
        Some(_) => "Settings and cursors are kept",
        None => "Settings and cursors are lost without raft/checkpoint",
    };
    format!(
        "nothing was changed. If another node's directory is intact, recover that one, and keep this one. If this is the \
         last copy, keep it, and make a new cluster of its intact records, which keep their offsets. The repairs \
         accept the loss of all damaged records. {catalog}. After \
         a crash the newest changes may be missing, so new records follow after a gap. SAVED and NEW are new \
         directories:\n  {}",
        commands(dir, logs).join("\n  ")
    )
}

/// The directories of the logs that the node's checkpoint lists, if it can be read.
fn checkpointed_logs(dir: &Path) -> Option<Vec<PathBuf>> {
    if !dir.join("raft/checkpoint").exists() {
        return None;
    }
    let reader = CatalogReader::open(dir).ok()?;
    Some(reader.load().ok()?.logs().map(|log| reader.path_of(log)).collect())
}

fn commands(dir: &Path, logs: Option<Vec<PathBuf>>) -> Vec<String> {
    let node = quoted(dir.as_os_str());
    let has_checkpoint = logs.is_some();
    let logs = logs.unwrap_or_else(|| vec![dir.to_owned()]);
    let has_named_logs = logs.len() > 1 || has_file(&dir.join("logs"), |name| name.contains('@'));
    let mut commands =
        vec![format!("cp -R {node}/. SAVED"), "rm -rf SAVED/raft SAVED/wal".to_owned()];
    if has_checkpoint {
        commands.push(format!("mkdir SAVED/raft && cp {node}/raft/checkpoint SAVED/raft"));
    } else if has_named_logs {
        commands.extend(["mv SAVED/logs SAVED/unlisted", NEW_CATALOG].map(str::to_owned));
    }
    let is_segment = |name: &str| name.ends_with(".store") || name.ends_with(".index");
    for lost in logs.iter().filter(|log| !has_file(log, is_segment)) {
        let copy = Path::new("SAVED").join(lost.strip_prefix(dir).unwrap_or(Path::new("")));
        commands.push(format!(
            "mkdir -p {0} && proglog -d {0} append </dev/null  # this log has lost all records, and restarts at offset 0",
            copy.display()
        ));
    }
    commands.push("proglog -d SAVED --log @default repair --yes --accept-loss".to_owned());
    commands.extend(has_named_logs.then(|| REPAIR_NAMED.to_owned()));
    commands.push("proglog -d SAVED backup NEW".to_owned());
    commands.push("proglog -d NEW promote --yes --accept-loss --node-name NAME".to_owned());
    commands
}

fn has_file(dir: &Path, is_meant: impl Fn(&str) -> bool) -> bool {
    let mut entries = dir.read_dir().into_iter().flatten().flatten();
    entries.any(|entry| is_meant(&entry.file_name().to_string_lossy()))
}
