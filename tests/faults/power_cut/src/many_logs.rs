//! Power cuts under a server with several logs. Its clients retry blindly, move cursors, and create and delete logs.
//! Each acknowledged batch has to be there exactly once, and nothing that was deleted may come back.
//!
//! Most directories get a large catalog, to which the server appends its commits.

use std::collections::BTreeMap;
use std::fs;
use std::mem;
use std::path::Path;
use std::thread;

use serde_json::Value;

use crate::connection::Connection;
use crate::device::{CutPlan, Device};
use crate::disk::Disk;
use crate::fuse;
use crate::numbers::Numbers;
use crate::program::{Program, said};
use crate::serve::with_server;

/// The batches that a producer sends in a round, unless the power is cut first.
const BATCHES_PER_ROUND: u64 = 12;

/// So small that producer tables are saved every few batches.
const DEDUP_BYTES: &str = "512";

/// More batches than fit into `DEDUP_BYTES`.
const BEYOND_A_SCAN: u64 = 8;

const JSON: &str = "Content-Type: application/json\r\n";

/// Why a client has stopped early.
enum Stop {
    /// The server or its disk is gone.
    Cut,
    Wrong(String),
}

/// Sends a request, and returns the body of a response with one of the `expected` statuses.
fn call(
    connection: &mut Connection,
    request: &str,
    headers: &str,
    body: &str,
    expected: &[u16],
) -> Result<Value, Stop> {
    match connection.call(request, headers, body) {
        Ok((status, body)) if expected.contains(&status) => Ok(body),
        Ok((500.., _)) | Err(_) => Err(Stop::Cut),
        Ok((status, body)) => Err(Stop::Wrong(format!("WRONG: {request}: {status} {body}"))),
    }
}

/// Appends the numbers from 0 on in batches of two, and moves a cursor behind each batch.
#[derive(Debug)]
struct Producer {
    log: &'static str,
    has_keys: bool,
    n_acknowledged: u64,
    cursor: u64,
    /// The oldest key that no power cut has made the log forget.
    oldest_key: u64,
    /// How often that key was recognized although no scan reaches it.
    n_recalled: u64,
}

impl Producer {
    /// Begins by sending again what was acknowledged last.
    fn run(&mut self, connection: &mut Connection) -> Result<(), Stop> {
        let path = format!("/v1/logs/{}", self.log);
        if self.n_acknowledged == 0 && self.log != "@default" {
            call(connection, &format!("PUT {path}"), "", "", &[201, 409])?;
        }
        if self.has_keys && self.n_acknowledged > self.oldest_key + BEYOND_A_SCAN {
            self.retry_oldest_key(connection, &path)?;
        }
        for batch in (self.n_acknowledged.saturating_sub(1)..).take(BATCHES_PER_ROUND as usize) {
            let first = 2 * batch;
            let headers = match self.has_keys {
                true => format!("Idempotency-Key: {batch}\r\n"),
                false => format!("X-Proglog-Producer: p\r\nX-Proglog-Sequence: {first}\r\n"),
            };
            let request = format!("POST {path}/records?split=lines");
            let lines = format!("{first}\n{}\n", first + 1);
            let appended = call(connection, &request, &headers, &lines, &[201])?;
            if appended["first_offset"] != first {
                return Err(Stop::Wrong(format!("TWICE or LOST: {path}, {first}: {appended}")));
            }
            self.n_acknowledged = batch + 1;
            // With its note, a commit takes up to four sectors.
            let note = "x".repeat(batch as usize % 4 * 500);
            let body = format!("{{\"offset\":{},\"note\":\"{note}\"}}", first + 2);
            call(connection, &format!("PUT {path}/cursors/c"), JSON, &body, &[200])?;
            self.cursor = first + 2;
        }
        Ok(())
    }

    /// Only a saved table has that key. If the cut has torn the table, the retry has to be rejected.
    fn retry_oldest_key(&mut self, connection: &mut Connection, path: &str) -> Result<(), Stop> {
        let request = format!("POST {path}/records?split=lines");
        let key = self.oldest_key;
        let first = 2 * key;
        let headers = format!("Idempotency-Key: {key}\r\nX-Proglog-Not-Before: {first}\r\n");
        let lines = format!("{first}\n{}\n", first + 1);
        let response = call(connection, &request, &headers, &lines, &[201, 409])?;
        if response["first_offset"] == first {
            self.n_recalled += 1;
        } else if response["code"] == "producer_unknown" {
            self.oldest_key = self.n_acknowledged - 1;
        } else {
            return Err(Stop::Wrong(format!("TWICE: {path}, key {key}: {response}")));
        }
        Ok(())
    }

    fn check(&self, program: &Program) -> Result<(), String> {
        let log = self.log;
        let read = program.output(&["--log", log, "read"]);
        let text = String::from_utf8_lossy(&read.stdout);
        // The batch that was in flight may be there, too.
        let has = |n_batches: u64| text.lines().map(str::parse).eq((0..2 * n_batches).map(Ok));
        if !has(self.n_acknowledged) && !has(self.n_acknowledged + 1) {
            return Err(format!("TWICE or LOST: {self:?}: {}", said(&read)));
        }
        let cursors = program.output(&["--log", log, "cursors", "list", "--output", "json"]);
        let cursor = serde_json::from_slice::<Value>(&cursors.stdout).unwrap_or_default();
        let allowed = self.cursor..=text.lines().count() as u64;
        if !allowed.contains(&cursor["offset"].as_u64().unwrap_or(0)) {
            return Err(format!("WRONG cursor of {log}, not in {allowed:?}: {}", said(&cursors)));
        }
        Ok(())
    }
}

/// The clients of one directory, and what they were told.
#[derive(Debug)]
struct Clients {
    producers: [Producer; 3],
    /// The logs that are known to exist, with one record, or to be deleted.
    exists: BTreeMap<String, bool>,
}

impl Clients {
    fn new() -> Clients {
        let producers =
            [("@default", true), ("keys", true), ("sequences", false)].map(|(log, has_keys)| {
                Producer {
                    log,
                    has_keys,
                    n_acknowledged: 0,
                    cursor: 0,
                    oldest_key: 0,
                    n_recalled: 0,
                }
            });
        Clients { producers, exists: BTreeMap::new() }
    }

    fn run(&mut self, address: &str, round: u64) -> Result<(), String> {
        let connect = || Connection::open(address).map_err(|_| Stop::Cut);
        let exists = &mut self.exists;
        thread::scope(|scope| {
            let mut threads =
                vec![scope.spawn(move || create_and_delete(&mut connect()?, round, exists))];
            let producers = self.producers.iter_mut();
            threads.extend(producers.map(|it| scope.spawn(move || it.run(&mut connect()?))));
            threads.into_iter().try_for_each(|thread| match thread.join().expect("no panic") {
                Err(Stop::Wrong(message)) => Err(message),
                Ok(()) | Err(Stop::Cut) => Ok(()),
            })
        })
    }

    fn check(&self, program: &Program) -> Result<(), String> {
        let report = program.output(&["verify", "--all", "--output", "json"]);
        // The cut may have come before there was a segment.
        if !matches!(report.status.code(), Some(0 | 7)) && !said(&report).contains("no_such_log") {
            return Err(format!("verify: {}", said(&report)));
        }
        self.producers.iter().try_for_each(|producer| producer.check(program))?;
        self.exists.iter().try_for_each(|(log, exists)| {
            let read = program.output(&["--log", log, "read"]);
            match (exists, read.status.success()) {
                (true, _) if read.stdout != b"x\n" => Err(format!("LOST: {log}: {}", said(&read))),
                (false, true) => Err(format!("WRONG: the deleted log {log} is back")),
                _ => Ok(()),
            }
        })
    }
}

/// Creates two logs with a record each, and deletes the first.
fn create_and_delete(
    connection: &mut Connection,
    round: u64,
    exists: &mut BTreeMap<String, bool>,
) -> Result<(), Stop> {
    for is_kept in [false, true] {
        let log = format!("{round}-{is_kept}");
        call(connection, &format!("PUT /v1/logs/{log}"), "", "", &[201])?;
        call(connection, &format!("POST /v1/logs/{log}/records"), "", "x", &[201])?;
        if !is_kept {
            call(connection, &format!("DELETE /v1/logs/{log}"), "", "", &[204])?;
        }
        exists.insert(log, is_kept);
    }
    Ok(())
}

/// Makes the catalog long enough for a tail.
fn pad_catalog(address: &str) -> Result<(), Stop> {
    let connection = &mut Connection::open(address).map_err(|_| Stop::Cut)?;
    call(connection, "PUT /v1/logs/padding", "", "", &[201])?;
    let body = format!("{{\"offset\":0,\"note\":\"{}\"}}", "x".repeat(4000));
    for number in 0..17 {
        call(connection, &format!("PUT /v1/logs/padding/cursors/{number}"), JSON, &body, &[200])?;
    }
    Ok(())
}

/// Whether anything follows the first item of the catalog.
fn has_tail(program: &Program) -> bool {
    let bytes = fs::read(program.dir.join("logs/catalog")).unwrap_or_default();
    let message_bytes = bytes.first_chunk().map_or(0, |prefix| u32::from_be_bytes(*prefix));
    bytes.len() > 8 + message_bytes.next_multiple_of(4) as usize
}

/// Cuts the power `n_cuts` times, and prints what was checked.
pub(crate) fn cut_often(mount: &Path, n_cuts: u64, numbers: &mut Numbers) -> Result<(), String> {
    let program = Program::new(mount);
    let mut disk = Disk::empty();
    let mut clients = Clients::new();
    let mut n_amid_work = 0;
    let mut n_batches = 0;
    let mut n_deleted = 0;
    let mut n_tails = 0;
    let mut n_recalled = 0;
    for round in 0..n_cuts {
        let is_new = numbers.one_in(8);
        let needs_padding = round == 0 || is_new && !numbers.one_in(3);
        if is_new {
            disk = Disk::empty();
            clients = Clients::new();
        }
        let failed = |error| format!("with many logs, in round {round}:\n{error}");
        let device = Device::new(disk);
        let session = fuse::mount(&device, mount)?;
        let plan = CutPlan { after_ops: Some(numbers.below(400)), late_writes: numbers.one_in(2) };
        device.arm(if needs_padding { CutPlan::NEVER } else { plan });
        let flags = ["--segment-bytes", "1KiB", "--dedup-bytes", DEDUP_BYTES];
        let ran = with_server(&program, &device, &flags, |address| {
            if needs_padding {
                pad_catalog(address).map_err(|_| "the catalog can't be padded")?;
                device.arm(plan);
            }
            clients.run(address, round)
        });
        fuse::unmount(session)?;
        ran.and_then(|ran| ran.unwrap_or(Ok(()))).map_err(failed)?;
        n_amid_work += u64::from(device.is_cut());
        disk = device.read(|disk| disk.after_cut(numbers));

        let session = fuse::mount(&Device::new(disk.clone()), mount)?;
        let checked = clients.check(&program);
        n_tails += u64::from(has_tail(&program));
        fuse::unmount(session)?;
        checked.map_err(failed)?;
        n_batches += clients.producers.iter().map(|producer| producer.n_acknowledged).sum::<u64>();
        n_recalled +=
            clients.producers.iter_mut().map(|it| mem::take(&mut it.n_recalled)).sum::<u64>();
        n_deleted += clients.exists.values().filter(|exists| !**exists).count() as u64;
    }
    println!(
        "{n_cuts} power cuts with many logs, {n_amid_work} of them amid work: {n_batches} times an acknowledged \
         batch was there exactly once, {n_deleted} times a deleted log was still gone, {n_tails} times the catalog had \
         a tail, {n_recalled} times a saved table recognized a retry"
    );
    if n_cuts >= 20 && [n_batches, n_deleted, n_tails, n_recalled].contains(&0) {
        return Err("too little was acknowledged to test many logs".to_owned());
    }
    Ok(())
}
