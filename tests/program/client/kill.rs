//! The server is killed under load, over and over. Clients reconnect by themselves, every acknowledged record is there
//! once, and a tailing reader sees all records in order.
//!
//! `PROGLOG_KILLS` is the number of kills, `PROGLOG_BIN` names another binary.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use proglog::client::{Client, ClientError, RecordsOptions};
use proglog::log::{LogReader, Verdict, verify};
use proglog::service::{Batch, NewRecord, Offset};
use rustix::process::Signal;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::client::server::patient;
use crate::serving::Serving;
use crate::waiting::PATIENCE;

const N_WRITERS: u64 = 8;

/// The least number of acknowledgements between two kills.
const N_BETWEEN: u64 = 100;

fn serve(dir: &Path, grpc: &str) -> Serving {
    let binary = std::env::var_os("PROGLOG_BIN")
        .unwrap_or_else(|| OsString::from(env!("CARGO_BIN_EXE_proglog")));
    let mut command = Command::new(binary);
    command.arg("--dir").arg(dir).env_remove("PROGLOG_DIR").args(["--quiet", "serve"]);
    command.args(["--http-addr", "127.0.0.1:0", "--grpc-addr", grpc, "--segment-bytes", "65536"]);
    Serving::start(&mut command)
}

/// The outcomes of one writer's appends.
#[derive(Default)]
struct Outcomes {
    acknowledged: BTreeMap<Offset, String>,
    /// Values of appends with an unknown outcome.
    unknown: Vec<String>,
}

/// Appends with one client until `stop` is set.
async fn write(
    client: Client,
    name: u64,
    n_acknowledged: Arc<AtomicU64>,
    stop: Arc<AtomicBool>,
) -> Outcomes {
    let mut outcomes = Outcomes::default();
    for number in 0_u64.. {
        if stop.load(Ordering::SeqCst) {
            break;
        }
        let value = format!("writer {name} value {number}");
        match client.append(Batch::of(NewRecord::new(value.clone()))).await {
            Ok(appended) => {
                let before = outcomes.acknowledged.insert(appended.first_offset, value);
                assert_eq!(before, None, "an offset was given out twice");
                n_acknowledged.fetch_add(1, Ordering::SeqCst);
            }
            Err(ClientError::OutcomeUnknown { .. }) => outcomes.unknown.push(value),
            Err(error) => panic!("an append was neither acknowledged nor indeterminate: {error:?}"),
        }
    }
    outcomes
}

/// Reads until the value `last` arrives, and returns all records.
async fn follow(client: Client, last: &str) -> BTreeMap<Offset, String> {
    let options = RecordsOptions { follow: true, ..RecordsOptions::default() };
    let mut records = client.records(Offset(0), options);
    let mut seen = BTreeMap::new();
    loop {
        let chunk =
            records.next_chunk().await.expect("it comes back").expect("the stream continues");
        for record in chunk.records {
            assert_eq!(record.offset, Offset(seen.len() as u64), "in order, and none left out");
            let value = String::from_utf8(record.value.to_vec()).expect("text");
            let is_last = value == last;
            seen.insert(record.offset, value);
            if is_last {
                return seen;
            }
        }
    }
}

async fn grown(n_acknowledged: &AtomicU64, by: u64) {
    let wanted = n_acknowledged.load(Ordering::SeqCst) + by;
    let grow = async {
        while n_acknowledged.load(Ordering::SeqCst) < wanted {
            tokio::task::yield_now().await;
        }
    };
    timeout(PATIENCE, grow).await.expect("the writers come back");
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_come_back_and_what_was_acknowledged_is_there_once() {
    let n_kills = std::env::var("PROGLOG_KILLS").ok();
    let n_kills: u64 = n_kills.map_or(3, |n| n.parse().expect("a number"));
    let dir = tempfile::tempdir().expect("a directory");
    let mut serving = serve(dir.path(), "127.0.0.1:0");
    let address = serving.grpc.to_string();
    let client = Client::connect(&address, patient()).await.expect("connected");
    let n_acknowledged = Arc::default();
    let stop = Arc::new(AtomicBool::new(false));
    let mut writers = JoinSet::new();
    for name in 0..N_WRITERS {
        let client = Client::connect(&address, patient()).await.expect("connected");
        writers.spawn(write(client, name, Arc::clone(&n_acknowledged), Arc::clone(&stop)));
    }
    let following = tokio::spawn(follow(client.clone(), "the last one"));
    for _ in 0..n_kills {
        grown(&n_acknowledged, N_BETWEEN).await;
        serving.signal(Signal::KILL);
        let _ = serving.end();
        serving = serve(dir.path(), &address);
    }
    grown(&n_acknowledged, N_BETWEEN).await;
    stop.store(true, Ordering::SeqCst);
    let outcomes = timeout(PATIENCE, writers.join_all()).await.expect("the writers end");
    client.append(Batch::of(NewRecord::new("the last one"))).await.expect("appended");
    let seen = timeout(PATIENCE, following).await.expect("it sees the last one").expect("no panic");
    assert_eq!(serving.stop(Signal::TERM).0, Some(0));

    let report = verify(dir.path(), &|_| {}).expect("a report");
    assert_eq!(report.verdict(), Verdict::Sound, "{:?}", report.findings);
    let log = LogReader::open(dir.path()).expect("a log");
    assert_eq!(log.next_offset(), Offset(seen.len() as u64), "the tailing reader saw all there is");
    let mut times = BTreeMap::<&str, u64>::new();
    seen.values().for_each(|value| *times.entry(value).or_default() += 1);
    let mut n_checked = 0;
    for writer in &outcomes {
        for (offset, value) in &writer.acknowledged {
            assert_eq!(seen.get(offset), Some(value), "LOST or wrong at {offset}");
            assert_eq!(times.get(value.as_str()), Some(&1), "{value} is there more than once");
            n_checked += 1;
        }
        for value in &writer.unknown {
            assert!(times.get(value.as_str()).is_none_or(|n| *n == 1), "{value} is there twice");
        }
    }
    let n_unknown: usize = outcomes.iter().map(|writer| writer.unknown.len()).sum();
    println!(
        "{n_kills} kills under {N_WRITERS} clients that come back: {n_checked} acknowledged records, \
         {n_unknown} in doubt; 0 lost, 0 wrong"
    );
}
