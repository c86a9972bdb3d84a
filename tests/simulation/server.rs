//! A node of a simulated cluster, with its clients.

use std::future::pending;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use proglog::log::{LogConfig, LogError, LogName};
use proglog::testing::cluster::simulation::{Machine, start_node_behind, start_node_with_bucket};
use proglog::testing::cluster::{Node, NodeConfig, Peer, Seeds, Timing};
use proglog::testing::service::{
    DiskUse, DiskWatch, LogHandle, Offset, Packing, ProgressNote, Retention, ServiceError,
    Watermarks,
};
use proglog::testing::simulation::serve_kafka;
use tokio::task::spawn_local;
use tokio::time::sleep;
use turmoil::net::TcpListener;

use crate::firewall::Filtered;
use crate::history::Batch;
use crate::reading::read_from;
use crate::runs::note;
use crate::world::{Order, World, now};
use crate::{bucket, calls, clients, compaction, kafka_client, transacting};

pub(crate) const PORT: u16 = 8401;

/// The pause before each order, so that one which is repeated doesn't spin.
const ORDER_PAUSE: Duration = Duration::from_millis(20);

/// The longest time between the start of a node and that of its packer.
pub(crate) const MAX_PACKER_DELAY: Duration = Duration::from_secs(8);

/// The time between sealing a segment and compacting it.
pub(crate) const COMPACTION_DELAY: Duration = Duration::from_secs(4);

/// Segments are small, so that there are many.
const SEGMENT_BYTES: u64 = 4096;

/// The directory of each node on its own disk.
pub(crate) const DIR: &str = "/log";

fn machine(name: &'static str, world: &World) -> Machine {
    let files = Arc::new(world.state().hosts[name].disk.clone());
    let world = world.clone();
    let wait = move || {
        let mut state = world.state();
        let longest = state.hosts[name].disk_wait.as_micros() as u64;
        Duration::from_micros(state.random.within(0..=longest))
    };
    Machine { files, wait: Arc::new(wait) }
}

fn disk_watch(name: &'static str, world: World) -> DiskWatch {
    let gauge = move || {
        let host = &world.state().hosts[name];
        let used_bytes = host.disk.store_bytes();
        let size_bytes = host.disk_bytes;
        Ok(DiskUse {
            used_bytes,
            available_bytes: size_bytes.saturating_sub(used_bytes),
            size_bytes,
        })
    };
    let watermarks = Watermarks::new(80, 75).ok();
    DiskWatch { gauge: Box::new(gauge), watermarks, pause: Duration::from_secs(1) }
}

pub(crate) fn config(name: &'static str, initial_voters: &[&'static str]) -> NodeConfig {
    let address = |name: &str| format!("{name}:{PORT}");
    let peer = |name: &&str| Peer { name: (*name).to_owned(), address: address(name) };
    NodeConfig {
        name: name.to_owned(),
        dir: PathBuf::from(DIR),
        log: LogConfig { segment_bytes: SEGMENT_BYTES, ..LogConfig::default() },
        seeds: Seeds::Found(initial_voters.iter().map(peer).collect()),
        wants_vote: false,
        peer_address: address(name),
        http_address: None,
        grpc_address: None,
        external_grpc_address: None,
        timing: Timing::default(),
        progress: ProgressNote::default(),
        watermarks: None,
        tls: None,
    }
}

/// Runs until the machine is stopped.
pub(crate) async fn run(
    name: &'static str,
    initial_voters: Vec<&'static str>,
    world: World,
) -> turmoil::Result {
    machine(name, &world).enter();
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT)).await?;
    let filtering = world.clone();
    let filter = move |stream| Filtered::new(stream, name, filtering.clone());
    let config = config(name, &initial_voters);
    let bucket = world.state().backup.as_ref().map(|backup| (backup.bucket.clone(), bucket::KEEP));
    let started = match bucket {
        Some(bucket) => start_node_with_bucket(listener, filter, config, bucket).await,
        None => start_node_behind(listener, filter, config).await,
    };
    let node = match started {
        Ok(node) => Arc::new(node),
        // The test stops the machine.
        Err(error) => {
            let is_damaged = matches!(error, LogError::NodeDamaged { .. });
            world.state().hosts.get_mut(name).expect("a host").is_damaged = is_damaged;
            return pending().await;
        }
    };
    node.watch_disk(disk_watch(name, world.clone()));
    let number = {
        let mut state = world.state();
        let host = state.hosts.get_mut(name).expect("a host");
        host.node = Arc::downgrade(&node);
        host.n_starts += 1;
        host.n_starts
    };
    for (client, expects) in [("free", false), ("exact", true)] {
        let name = format!("{name}{number}.{client}");
        tokio::spawn(clients::append(node.log(), world.clone(), name, expects));
    }
    tokio::spawn(clients::read(node.log(), world.clone()));
    let owners = world.state().owners.clone();
    tokio::spawn(owners.call(Arc::clone(&node), world.clone()));
    tokio::spawn(compaction::run(Arc::clone(&node), world.clone()));
    spawn_local(calls::serve_calls(name, Arc::clone(&node), world.clone()));
    spawn_local(transacting::look_after(name, Arc::clone(&node), world.clone()));
    let kafka = TcpListener::bind((Ipv4Addr::UNSPECIFIED, kafka_client::PORT)).await?;
    spawn_local(serve_kafka(&node, kafka));
    node.retain(Retention::default())?;
    tokio::spawn(start_packer(Arc::clone(&node), world.clone()));
    follow_orders(name, &node, &world).await
}

/// Starts the packer late, as if it were busy with another log, so that retention meets records which wait for it.
async fn start_packer(node: Arc<Node>, world: World) {
    let delay_ms = world.state().random.within(0..=MAX_PACKER_DELAY.as_millis() as u64);
    sleep(Duration::from_millis(delay_ms)).await;
    let mut packing = Packing::default();
    packing.delay = COMPACTION_DELAY;
    packing.memory_bytes = 1 << 16;
    node.pack(packing).expect("a simulation starts no thread");
}

async fn follow_orders(name: &'static str, node: &Node, world: &World) -> turmoil::Result {
    let owners = world.state().owners.clone();
    let has_work = Arc::clone(&world.state().has_work);
    loop {
        sleep(ORDER_PAUSE).await;
        let order = world.state().hosts.get_mut(name).expect("a host").orders.pop_front();
        match order {
            Some(Order::Read) if !world.state().is_busy && !owners.check(node).await => {
                world.state().hosts.get_mut(name).expect("a host").orders.push_back(Order::Read);
            }
            Some(Order::Read) => match read_all(name, &node.log(), world).await {
                Ok(end) => world.state().hosts.get_mut(name).expect("a host").end = Some(end),
                Err(error) => {
                    note(&format!("{name} can't read: {error}"));
                    world
                        .state()
                        .hosts
                        .get_mut(name)
                        .expect("a host")
                        .orders
                        .push_back(Order::Read);
                }
            },
            Some(order @ (Order::Truncate | Order::Empty)) => {
                if let Ok(end) = read_all(name, &node.log(), world).await {
                    let before = if matches!(order, Order::Empty) { end } else { end / 2 };
                    world.allow_truncation(LogName::default().as_str(), before);
                    // It may be rejected, like any call.
                    let _ = node.log().truncate_before(Offset(before)).await;
                }
            }
            Some(Order::AppendLarge) => {
                let name = format!("{name}.large.{}", now().as_millis());
                // Even when it is compressed, the batch is longer than the firewall's MTU.
                let batch = Batch { name, n_records: 300, expected_offset: None };
                let log = node.log();
                let world = world.clone();
                tokio::spawn(async move { clients::send(&log, &world, batch).await });
            }
            Some(Order::Change(change)) => {
                let _in_flight = Arc::clone(&world.state().in_flight);
                let _ = node.log().change_cluster(change).await;
            }
            None => has_work.notified().await,
        }
    }
}

/// Reads all records, and returns where they end.
async fn read_all(name: &str, log: &LogHandle, world: &World) -> Result<u64, ServiceError> {
    let content = read_from(log, log.latest_info().await?.lowest).await?;
    world.see(name, content.records);
    Ok(content.offsets.end)
}
