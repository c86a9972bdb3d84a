//! The commands that make a new cluster of a damaged node's directory, which stays as it is.
//!
//! `repair` rejects a node, so it works on a copy without the WAL and the Raft files. The copy keeps the checkpoint,
//! from which `backup` reads the names, settings and cursors of the logs.

use std::path::{Path, PathBuf};

use crate::cli::reporting::output::quoted;
use crate::log::CatalogReader;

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
    let reader = CatalogReader::open(dir).ok().filter(|_| dir.join("raft/checkpoint").exists())?;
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
