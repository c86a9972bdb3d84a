//! A compacted log, whose keys are updated and deleted through any node while the nodes pack it.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use serde_json::{Value, json};

use crate::cluster::{get, run, until};
use crate::http::Connection;
use crate::key_updates::{self, LOG, key_at, value_at};
use crate::network::{NAMES, address};
use crate::progress::Progress;

const TIMEOUT: Duration = Duration::from_secs(2);
const SETTINGS: &str =
    r#"{"compact":true,"compress":true,"compact_max_lag":"500ms","retain_deletes":"1s"}"#;

/// Appends until the clients are ended.
pub(crate) fn start(progress: &Arc<Progress>) -> JoinHandle<()> {
    let progress = Arc::clone(progress);
    thread::spawn(move || {
        for server in (0..NAMES.len()).cycle().take_while(|_| !progress.is_over()) {
            // Any call may fail. The expected offset keeps the log as the model has it.
            let _ = append(server);
            thread::sleep(Duration::from_millis(50));
        }
    })
}

fn append(server: usize) -> io::Result<()> {
    let mut connection = Connection::open(&address(server), TIMEOUT)?;
    let log = format!("/v1/logs/{LOG}");
    let Some(next) = connection.get(&log)?.body["next_offset"].as_u64() else {
        let json = "Content-Type: application/json\r\n";
        return connection.call(&format!("PUT {log}"), json, SETTINGS).map(drop);
    };
    let line = |at| match value_at(at) {
        Some(text) => format!("{}\n", json!({"key": key_at(at), "text": text})),
        None => format!("{}\n", json!({"key": key_at(at), "value": null})),
    };
    let lines = String::from_iter((next..next + 5).map(line));
    let path = format!("{log}/records?expect_offset={next}");
    connection.post(&path, "application/x-ndjson", &lines).map(drop)
}

/// Checks that each node and its backup have the newest value of each key, and that the node has removed records.
pub(crate) fn check_all(dir: &Path) -> Result<String, String> {
    let mut end = 0;
    for (server, name) in NAMES.iter().enumerate() {
        // A read of several pages may miss a marker that is purged meanwhile.
        end = until(&format!("the compacted log of {name}"), || check(server))?;
        check_backup(server, &dir.join(format!("backup-{name}")), end)?;
    }
    Ok(format!("{end} updates of keys"))
}

fn check(server: usize) -> Result<u64, String> {
    let log = format!("/v1/logs/{LOG}");
    let end = get(server, &log)?["next_offset"].as_u64().ok_or("no next offset")?;
    let mut records = Vec::new();
    let mut next = 0;
    while next < end {
        let page = get(server, &format!("{log}/records?offset={next}&limit=10000"))?;
        let found = page["records"].as_array().into_iter().flatten().filter_map(update);
        records.extend(found);
        let after = records.last().map(|(last, ..)| last + 1);
        next = after.filter(|after| *after > next).ok_or("the last record is missing")?;
    }
    if records.len() as u64 == next {
        return Err("nothing was compacted".to_owned());
    }
    key_updates::check(records, next).map(|()| next)
}

fn check_backup(server: usize, dest: &Path, end: u64) -> Result<(), String> {
    let dest = dest.display().to_string();
    let grpc = format!("{}:8400", address(server));
    run(&["backup", &dest, "--log", LOG, "--server", &grpc])?;
    let lines = run(&["read", "--dir", &dest, "--log", LOG, "--format", "json"])?;
    let records = lines.lines().filter_map(|line| update(&serde_json::from_str(line).ok()?));
    key_updates::check(records, end)
}

fn update(record: &Value) -> Option<(u64, String, Option<String>)> {
    let value = record["text"].as_str().filter(|text| !text.is_empty()).map(str::to_owned);
    Some((record["offset"].as_u64()?, record["key"].as_str()?.to_owned(), value))
}
