//! The program itself: three nodes as processes, killed and stopped while many clients append.
//!
//! `PROGLOG_CLUSTER_SECONDS` sets how long that takes, and `PROGLOG_BIN` names another build of the program, such as a
//! release build.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use proglog::client::{Client, ClientConfig, ClientError, RetryConfig};
use proglog::service::{Batch, NewRecord, Offset};
use proglog::testing::private_methods::*;
use proglog::testing::wire::v1;
use proglog::testing::wire::v1::log_client::LogClient;
use rustix::process::Signal;
use tokio::task::JoinSet;

use crate::servers::{NAMES, Servers, proglog};
use crate::waiting::until;

fn seconds(default: u64) -> Duration {
    let text = std::env::var("PROGLOG_CLUSTER_SECONDS").ok();
    Duration::from_secs(text.map_or(default, |text| text.parse().expect("a number of seconds")))
}

/// What the clients were told.
#[derive(Default)]
struct Responses {
    acknowledged: Mutex<BTreeMap<Offset, String>>,
    n_unknown: AtomicU64,
    /// When something was last acknowledged, and the longest pause between two acknowledgements.
    last: Mutex<Option<Instant>>,
    longest_pause: Mutex<Duration>,
    is_over: AtomicBool,
}

impl Responses {
    fn acknowledge(&self, offset: Offset, name: String) {
        let earlier = self.acknowledged.lock().expect("no panic").insert(offset, name);
        assert_eq!(earlier, None, "offset {offset} was acknowledged twice");
        self.end_pause();
    }

    fn end_pause(&self) {
        let now = Instant::now();
        let last = self.last.lock().expect("no panic").replace(now);
        let pause = last.map_or(Duration::ZERO, |last| now.duration_since(last));
        let mut longest = self.longest_pause.lock().expect("no panic");
        *longest = pause.max(*longest);
    }
}

/// Appends records of 1 KiB that begin with a name of their own, until it is over.
async fn append(client: Client, writer: usize, responses: Arc<Responses>) {
    for number in 0_u64.. {
        if responses.is_over.load(Ordering::Relaxed) {
            return;
        }
        let name = format!("{writer}.{number}");
        let record = NewRecord::new(format!("{name} {:01$}", 0, 1022 - name.len()));
        match client.append(Batch::of(record)).await {
            Ok(appended) => responses.acknowledge(appended.first_offset, name),
            Err(ClientError::OutcomeUnknown { .. }) => {
                responses.n_unknown.fetch_add(1, Ordering::Relaxed);
            }
            Err(error) => panic!("{error}"),
        }
    }
}

/// Asks one node where the log ends, through the client and the command line by turns, until it is over. Returns how
/// often it got a result.
async fn read_end(address: String, responses: Arc<Responses>) -> u64 {
    let client = Client::lazy(&address, ClientConfig::default()).expect("an address");
    let mut n_results = 0;
    while !responses.is_over.load(Ordering::Relaxed) {
        let newest = responses.acknowledged.lock().expect("no panic").keys().next_back().copied();
        let next = if n_results % 2 == 0 {
            client.info(&[]).await.ok().map(|status| status.next.0)
        } else {
            let read =
                ["read", "--server", &address, "--retry-for=9s", "--offset=-1", "--format=%o"];
            let printed = proglog(&read).await.ok();
            printed.map(|printed| printed.trim().parse().map_or(0, |last: u64| last + 1))
        };
        if let Some(next) = next {
            assert!(
                newest < Some(Offset(next)) || newest.is_none(),
                "STALE: {newest:?} is past the end, {next}"
            );
            n_results += 1;
        }
    }
    n_results
}

async fn check(servers: &Servers, responses: &Responses, what: &str) {
    let acknowledged = responses.acknowledged.lock().expect("no panic").clone();
    let first = servers.values(0).await;
    for number in 1..NAMES.len() {
        assert!(servers.values(number).await == first, "all nodes hold the same records");
    }
    let name_of = |value: &Vec<u8>| {
        let text = str::from_utf8(value).expect("text");
        text.split(' ').next().unwrap_or_default().to_owned()
    };
    let names: Vec<String> = first.iter().map(name_of).collect();
    for (offset, name) in &acknowledged {
        assert_eq!(names[offset.0 as usize], *name, "offset {offset}");
    }
    let n_different = names.iter().collect::<BTreeSet<_>>().len();
    assert_eq!(n_different, names.len(), "no record is there twice");
    println!(
        "{what}: {} records acknowledged, {} unknown, longest pause {:?}: 0 lost, 0 wrong",
        acknowledged.len(),
        responses.n_unknown.load(Ordering::Relaxed),
        *responses.longest_pause.lock().expect("no panic"),
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn what_was_acknowledged_is_there_after_each_leader_was_killed() {
    const INTERVAL: Duration = Duration::from_secs(10);
    let mut servers = Servers::start().await;
    let responses = Arc::<Responses>::default();
    let mut writers = JoinSet::new();
    for writer in 0..64 {
        let client = servers.client(Duration::from_secs(60));
        writers.spawn(append(client, writer, Arc::clone(&responses)));
    }
    let readers =
        servers.grpc.iter().map(|address| read_end(address.clone(), Arc::clone(&responses)));
    let readers: JoinSet<u64> = readers.collect();
    let begun = Instant::now();
    while begun.elapsed() < seconds(10) {
        let next_kill = Instant::now() + INTERVAL.min(seconds(10) / 2);
        let leader = servers.leader().await;
        servers.end(leader, Signal::KILL);
        servers.start_one(leader);
        tokio::time::sleep_until(next_kill.into()).await;
    }
    // The last pause may still last.
    responses.end_pause();
    responses.is_over.store(true, Ordering::Relaxed);
    writers.join_all().await;
    assert!(readers.join_all().await.iter().all(|n_results| *n_results > 0));
    check(&servers, &responses, "leaders killed").await;
}

/// Restarts one node after the other, each after some more appends.
async fn restart_each(servers: &mut Servers, n_acknowledged: impl Fn() -> u64) {
    const N_BETWEEN: u64 = 100;
    for (number, name) in NAMES.iter().enumerate() {
        let before = n_acknowledged();
        until("appends continue", async || (n_acknowledged() > before + N_BETWEEN).then_some(()))
            .await;
        assert!(servers.end(number, Signal::TERM), "{name} ends well");
        servers.start_one(number);
        // The next one may stop when this one follows again.
        let client = Client::lazy(&servers.grpc[number], ClientConfig::default());
        let client = client.expect("an address");
        until("it is back", async || client.read(Offset(0)).await.ok()).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_rolling_restart_fails_no_append_that_names_its_offset() {
    let mut servers = Servers::start().await;
    let next = Arc::new(AtomicU64::new(0));
    let is_over = Arc::new(AtomicBool::new(false));
    let writer = tokio::spawn({
        let client = servers.client(Duration::from_secs(60));
        let next = Arc::clone(&next);
        let is_over = Arc::clone(&is_over);
        async move {
            while !is_over.load(Ordering::Relaxed) {
                let offset = Offset(next.load(Ordering::Relaxed));
                let records = vec![NewRecord::new(offset.to_string())];
                let batch = Batch { records, expected_offset: Some(offset) };
                let appended = client.append(batch).await.expect("an append");
                assert_eq!(appended.first_offset, offset);
                next.fetch_add(1, Ordering::Relaxed);
            }
        }
    });
    restart_each(&mut servers, || next.load(Ordering::Relaxed)).await;
    is_over.store(true, Ordering::Relaxed);
    writer.await.expect("no append failed");
    let next = next.load(Ordering::Relaxed);
    for number in 0..NAMES.len() {
        let values = servers.values(number).await;
        assert_eq!(values.len() as u64, next);
        assert!(
            values.iter().zip(0..).all(|(value, offset)| *value == offset.to_string().into_bytes())
        );
    }
    println!("rolling restart: {next} records acknowledged: 0 lost, 0 wrong");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_rolling_restart_loses_and_repeats_nothing_of_many_writers() {
    let mut servers = Servers::start().await;
    let responses = Arc::<Responses>::default();
    let mut writers = JoinSet::new();
    for writer in 0..16 {
        let client = servers.client(Duration::from_secs(60));
        writers.spawn(append(client, writer, Arc::clone(&responses)));
    }
    let n_acknowledged = || responses.acknowledged.lock().expect("no panic").len() as u64;
    restart_each(&mut servers, n_acknowledged).await;
    responses.is_over.store(true, Ordering::Relaxed);
    writers.join_all().await;
    check(&servers, &responses, "nodes restarted in turn").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_node_that_is_paused_stops_the_others_for_seconds_only() {
    const LONGEST: Duration = Duration::from_secs(7);
    let servers = Servers::start().await;
    let leader = servers.leader().await;
    let others = [(leader + 1) % 3, (leader + 2) % 3];
    let client_of = |number: usize| {
        let retry = RetryConfig { total: Duration::from_secs(60), ..RetryConfig::default() };
        let config = ClientConfig { retry, ..ClientConfig::default() };
        Client::lazy(&servers.grpc[number], config).expect("an address")
    };
    let client = client_of(leader);
    client.append(Batch::of(NewRecord::new("x"))).await.expect("an append");

    // The leader is alone for a while, and an append comes in then.
    others.iter().for_each(|other| servers.signal(*other, Signal::STOP));
    tokio::time::sleep(Duration::from_secs(4)).await;
    let append = tokio::spawn(async move { client.append(Batch::of(NewRecord::new("y"))).await });
    tokio::time::sleep(Duration::from_millis(500)).await;
    others.iter().for_each(|other| servers.signal(*other, Signal::CONT));
    let begun = Instant::now();
    append.await.expect("a task").expect("an append");
    println!("an append after a quorum was back: {:?}", begun.elapsed());
    assert!(begun.elapsed() < LONGEST, "an append waited for {:?}", begun.elapsed());

    // The leader is paused, and doesn't even close its connections.
    let leader = servers.leader().await;
    let client = client_of((leader + 1) % 3);
    client.read(Offset(0)).await.expect("a record");
    servers.signal(leader, Signal::STOP);
    let begun = Instant::now();
    client.read(Offset(100)).await.expect_err("no such record");
    println!("a read after the leader was paused: {:?}", begun.elapsed());
    assert!(begun.elapsed() < LONGEST, "a read waited for {:?}", begun.elapsed());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_outside_are_told_where_they_reach_the_nodes() {
    let servers = Servers::start().await;
    let names_seen_at = async |address: &str| {
        let mut client = LogClient::connect(format!("http://{address}")).await.ok()?;
        let response = client.get_servers(v1::GetServersRequest {}).await.ok()?.into_inner();
        let addresses = response.servers.into_iter().map(|server| server.rpc_addr);
        Some(addresses.collect::<Vec<_>>()).filter(|addresses| addresses.len() == NAMES.len())
    };
    let outside = NAMES.map(|name| format!("{name}.example.com:8400"));
    for number in 0..NAMES.len() {
        let internal = &servers.grpc[number];
        let external = &servers.external_grpc[number];
        let inside = until("it knows all", async || names_seen_at(internal).await).await;
        assert_eq!(inside, servers.grpc);
        assert_eq!(names_seen_at(external).await.expect("a response"), outside);
    }
}
