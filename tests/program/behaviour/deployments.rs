//! The deployments that rules run on. Servers are processes of the program, so they take the path that users get.

use std::any::Any;
use std::sync::Arc;
use std::time::Duration;

use proglog::log::{Log, LogConfig};

use crate::behaviour::interfaces::{
    Engine, Feature, Grpc, Http, Interface, Kafka, RustClient, block_on,
};
use crate::s3::S3;
use crate::servers::Servers;

/// Rules don't expect a leader change, so a busy machine must not cause one.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(4);

pub(crate) const MAX_RECORD_BYTES: usize = 20_000;
const SEGMENT_BYTES: u64 = 1024;

/// Holds keep this many records that fill a segment each, but no more.
pub(crate) const MAX_HELD_SEGMENTS: u64 = 4;
const HOLD_BYTES: u64 = 4400;

/// The limits of a deployment's named logs.
#[derive(Clone, Copy)]
pub(crate) struct Limits {
    pub(crate) max_logs: u64,
    max_open_logs: usize,
}

/// Limits that no rule reaches, and limits for the rules about them.
pub(crate) const ROOMY: Limits = Limits { max_logs: 1000, max_open_logs: 64 };
pub(crate) const TIGHT: Limits = Limits { max_logs: 3, max_open_logs: 1 };

/// Logs that are served, and the ways to them.
pub(crate) struct Deployment {
    pub(crate) routes: Vec<Route>,
    /// The address of Kafka's protocol at the leader.
    pub(crate) coordinator: Option<String>,
    /// The leader, if each append is followed by the eviction of its records.
    pub(crate) evictor: Option<Http>,
    /// Only the rules whose names begin like this run.
    pub(crate) rule_prefix: &'static str,
    /// The servers or the directory, which end with the deployment.
    _kept: Box<dyn Any + Sync>,
}

impl Deployment {
    fn new(routes: Vec<Route>, kept: impl Any + Sync) -> Deployment {
        Deployment {
            routes,
            coordinator: None,
            evictor: None,
            rule_prefix: "",
            _kept: Box::new(kept),
        }
    }

    /// The deployment of processes, of which the one with the number `leader` leads.
    fn of_servers(
        mut routes: Vec<Route>,
        leader: usize,
        servers: Servers,
        bucket: Option<S3>,
    ) -> Deployment {
        let coordinator = Some(servers.kafka[leader].clone());
        let evictor = bucket.is_some().then(|| Http::new(&servers.http[leader]));
        for route in routes.iter_mut().filter(|_| bucket.is_some()) {
            route.lacks.push((Feature::Segments, "evicted records are in no segment"));
            route.lacks.push((Feature::StartingCompaction, "evicted records can't be compacted"));
        }
        Deployment { coordinator, evictor, ..Deployment::new(routes, (servers, bucket)) }
    }

    /// Keeps the rules of one file of `rules`.
    pub(crate) fn only_rules(self, rule_prefix: &'static str) -> Deployment {
        Deployment { rule_prefix, ..self }
    }

    /// Keeps the routes with these names.
    pub(crate) fn only(mut self, names: &[&str]) -> Deployment {
        self.routes.retain(|route| names.contains(&route.name));
        assert_eq!(self.routes.len(), names.len(), "a route of {names:?} is missing");
        self
    }
}

/// One way to the logs.
pub(crate) struct Route {
    pub(crate) name: &'static str,
    pub(crate) via: Box<dyn Interface>,
    pub(crate) other: Box<dyn Interface>,
    /// The features that rules can't use here, with the reasons.
    pub(crate) lacks: Vec<(Feature, &'static str)>,
}

impl Route {
    fn new(
        name: &'static str,
        via: impl Interface + 'static,
        other: impl Interface + 'static,
    ) -> Route {
        Route { name, lacks: via.lacks().to_vec(), via: Box::new(via), other: Box::new(other) }
    }
}

fn log_config() -> LogConfig {
    let max_record_bytes = MAX_RECORD_BYTES as u64;
    LogConfig { segment_bytes: SEGMENT_BYTES, max_record_bytes, ..LogConfig::default() }
}

fn flags(Limits { max_logs, max_open_logs }: Limits) -> String {
    format!(
        "--segment-bytes {SEGMENT_BYTES} --max-record-bytes {MAX_RECORD_BYTES} --hold-bytes {HOLD_BYTES} \
         --max-logs {max_logs} --max-open-logs {max_open_logs}"
    )
}

/// Starts the servers. With a bucket, a flush evicts all their records, and deletes all objects that it has replaced.
fn start(mut servers: Servers, n_servers: usize, bucket: Option<&S3>) -> Servers {
    if let Some(s3) = bucket {
        let flags = ["--bucket", &s3.url("rules"), "--local-age=1ms", "--bucket-keep=1ms"];
        servers.flags.iter_mut().for_each(|own| own.extend(flags.map(str::to_owned)));
        servers.env = s3.env();
    }
    block_on(servers.start_first(n_servers))
}

pub(crate) fn standalone(limits: Limits) -> Deployment {
    standalone_with(limits, None)
}

pub(crate) fn evicting_standalone(limits: Limits) -> Deployment {
    standalone_with(limits, Some(S3::start()))
}

fn standalone_with(limits: Limits, bucket: Option<S3>) -> Deployment {
    let servers = Servers::stopped_standalone(&Vec::from_iter(flags(limits).split(' ')));
    let servers = start(servers, 1, bucket.as_ref());
    let kafka = Kafka::new(&servers.kafka[0], &servers.kafka[0], bucket.is_some());
    let http = || Http::new(&servers.http[0]);
    let grpc = || Grpc::new(&servers.grpc[0]);
    let routes = vec![
        Route::new("HTTP", http(), grpc()),
        Route::new("gRPC", grpc(), http()),
        Route::new("the Rust client", RustClient::new(&servers.grpc[0]), http()),
        Route::new("Kafka", kafka, grpc()),
    ];
    Deployment::of_servers(routes, 0, servers, bucket)
}

pub(crate) fn cluster(limits: Limits) -> Deployment {
    cluster_with(limits, None)
}

pub(crate) fn evicting_cluster(limits: Limits) -> Deployment {
    cluster_with(limits, Some(S3::start()))
}

fn cluster_with(limits: Limits, bucket: Option<S3>) -> Deployment {
    let flags = format!("{} --election-timeout={ELECTION_TIMEOUT:?}", flags(limits));
    let servers = Servers::stopped_with_kafka(2, &Vec::from_iter(flags.split(' ')));
    let servers = start(servers, 2, bucket.as_ref());
    let leader = block_on(servers.leader());
    let follower = 1 - leader;
    let http = |number: usize| Http::new(&servers.http[number]);
    let grpc = |number: usize| Grpc::new(&servers.grpc[number]);
    let kafka = Kafka::new(&servers.kafka[follower], &servers.kafka[leader], bucket.is_some());
    let client = RustClient::new(&servers.grpc[follower]);
    let routes = vec![
        Route::new("HTTP at the leader", http(leader), grpc(follower)),
        Route::new("HTTP at a follower", http(follower), grpc(leader)),
        Route::new("gRPC at the leader", grpc(leader), http(follower)),
        Route::new("gRPC at a follower", grpc(follower), http(leader)),
        Route::new("the Rust client at a follower", client, http(leader)),
        Route::new("Kafka", kafka, grpc(follower)),
    ];
    Deployment::of_servers(routes, leader, servers, bucket)
}

/// A `Log` without a server, as a program embeds it.
pub(crate) fn embedded_log() -> Deployment {
    let dir = tempfile::tempdir().expect("a directory");
    let log = Arc::new(Log::open(dir.path(), log_config()).expect("a log"));
    let mut route = Route::new("Log", Engine(Arc::clone(&log)), Engine(log));
    route.lacks.push((Feature::Catalog, "a single log has no named logs and no cursors"));
    Deployment::new(vec![route], dir)
}
