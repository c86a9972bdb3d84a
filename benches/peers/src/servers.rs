//! Servers of logs, each in a process of its own on this machine, and clients that append records of 1 KiB.

mod batches;
pub(crate) mod echo;
mod etcd;
mod grpc;
mod kafka;
mod nats;
mod process;
mod proglog;
mod redis;
mod responses;

#[allow(dead_code, unreachable_pub, clippy::all, reason = "generated")]
mod v1 {
    tonic::include_proto!("log.v1");
}

use std::fs::File;
use std::io::Write;
use std::iter;
use std::path::Path;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use tokio::runtime::Runtime;
use tokio::task::JoinSet;

use self::process::Servers;
use crate::Options;
use crate::embedded::clear;
use crate::outcome::Outcome;
use crate::profile::Recording;
use crate::scale::scaled;
use crate::table::{Contender, Row, Tally};

pub(crate) const VALUE_BYTES: usize = 1024;

/// How long each run takes. Even a trial leaves each client the time for a request.
static RUN: LazyLock<Duration> =
    LazyLock::new(|| Duration::from_millis(scaled(3000).max(500) as u64));

/// Calls that one connection has in flight in the pipelined work.
const N_IN_FLIGHT: usize = 1000;

/// One client, who appends one record after the other or sends many before the first is acknowledged.
pub(crate) trait Client: Send + 'static {
    /// Appends one record and waits until it is acknowledged.
    fn append(&mut self) -> impl Future<Output = ()> + Send;
    /// Appends until then with `n_in_flight` records that wait for an acknowledgement, and returns how many got one.
    fn stream(self, n_in_flight: usize, until: Instant) -> impl Future<Output = u64> + Send;
}

#[derive(Clone, Copy)]
enum Load {
    Clients(usize),
    Stream,
}

impl Load {
    async fn run<C: Client>(self, connect: impl AsyncFn(usize) -> C) -> Outcome {
        let n_clients = match self {
            Load::Clients(n_clients) => n_clients,
            Load::Stream => {
                let client = connect(0).await;
                let start = Instant::now();
                let n_records = client.stream(N_IN_FLIGHT, start + *RUN).await;
                return Outcome::of_records(n_records, start.elapsed());
            }
        };
        let mut clients = Vec::new();
        for number in 0..n_clients {
            clients.push(connect(number).await);
        }
        let start = Instant::now();
        let mut running = JoinSet::new();
        for mut client in clients {
            running.spawn(async move {
                let mut latencies = Vec::new();
                let mut before = Instant::now();
                while before < start + *RUN {
                    client.append().await;
                    let now = Instant::now();
                    latencies.push(now - before);
                    before = now;
                }
                latencies
            });
        }
        let latencies = running.join_all().await.into_iter().flatten().collect();
        Outcome::of_calls(latencies, 1, start.elapsed())
    }
}

/// A kind of server, and how to talk to it.
#[derive(Clone, Copy)]
enum Kind {
    ProglogHttp,
    ProglogGrpc,
    ProduceBatch,
    ConsumeBatch,
    Kafka,
    KafkaProducer,
    KafkaConsumer,
    Redis,
    Nats,
    Etcd,
}

impl Kind {
    fn name(self) -> &'static str {
        match self {
            Kind::ProduceBatch => "ProduceBatch",
            Kind::ConsumeBatch => "ConsumeBatch",
            Kind::Redis => "Redis",
            Kind::Nats => "NATS",
            Kind::Etcd => "etcd",
            _ => "proglog",
        }
    }

    /// The loads that it is measured under, with their names.
    fn loads(self) -> &'static [(Load, &'static str)] {
        const ALL: &[(Load, &str)] = &[
            (Load::Clients(1), "one client"),
            (Load::Clients(64), "64 clients"),
            (Load::Stream, "1,000 in flight"),
        ];
        match self {
            // HTTP/1.1 has no stream.
            Kind::ProglogHttp | Kind::Kafka => &ALL[..2],
            Kind::KafkaProducer | Kind::KafkaConsumer
                if std::env::var_os("PROGLOG_RDKAFKA").is_none() =>
            {
                &[]
            }
            Kind::KafkaProducer | Kind::KafkaConsumer => &[(Load::Stream, "librdkafka")],
            Kind::ProduceBatch | Kind::ConsumeBatch => &[(Load::Stream, "1,000 a message")],
            _ => ALL,
        }
    }

    /// Starts so many servers that hold the same records. `None` if the program isn't installed.
    async fn start(self, dir: &Path, n_servers: usize, is_durable: bool) -> Option<Servers> {
        match self {
            Kind::ProglogHttp
            | Kind::ProglogGrpc
            | Kind::ProduceBatch
            | Kind::Kafka
            | Kind::KafkaProducer => proglog::start(dir, n_servers, is_durable).await,
            Kind::ConsumeBatch | Kind::KafkaConsumer => {
                let servers = proglog::start(dir, n_servers, is_durable).await?;
                batches::fill(servers.ports[0].clients).await;
                Some(servers)
            }
            Kind::Redis => redis::start(dir, is_durable).await,
            Kind::Nats => nats::start(dir).await,
            Kind::Etcd => etcd::start(dir, n_servers).await,
        }
    }

    async fn run(self, servers: &Servers, load: Load) -> Outcome {
        let ports = &servers.ports;
        let user_time = servers.user_time();
        let outcome = match self {
            Kind::Kafka => {
                load.run(async |_| kafka::Connection::connect(ports[0].peers).await).await
            }
            Kind::KafkaProducer => kafka::librdkafka(ports[0].peers, &["-P", "-a", "-1"]),
            Kind::KafkaConsumer => kafka::librdkafka(ports[0].peers, &["-C", "-o", "beginning"]),
            Kind::ProglogHttp => {
                load.run(async |number| proglog::Http::connect(ports, number).await).await
            }
            Kind::ProglogGrpc => {
                load.run(async |number| proglog::Grpc::connect(ports, number).await).await
            }
            Kind::ProduceBatch => batches::produce(ports[0].clients).await,
            Kind::ConsumeBatch => batches::consume(ports[0].clients).await,
            Kind::Redis => {
                load.run(async |_| redis::Connection::connect(ports[0].clients).await).await
            }
            Kind::Nats => {
                load.run(async |number| nats::Connection::connect(ports[0].clients, number).await)
                    .await
            }
            Kind::Etcd => {
                load.run(async |number| etcd::Connection::connect(ports, number).await).await
            }
        };
        outcome.with_user_time(servers.user_time() - user_time)
    }
}

/// A server of ours, and the peers that do the same work.
struct Match {
    name: &'static str,
    ours: Kind,
    peers: &'static [Kind],
    n_servers: usize,
    is_durable: bool,
}

/// Measures all work that the options name, and prints a row for each.
pub(crate) fn measure(options: &Options, scratch: &Path, tally: &mut Tally) {
    use Kind::{ConsumeBatch, Etcd, Nats, ProduceBatch, ProglogGrpc, ProglogHttp, Redis};
    let alone =
        |name, ours, is_durable, peers| Match { name, ours, peers, n_servers: 1, is_durable };
    let matches = [
        alone("HTTP, durable", ProglogHttp, true, &[Redis]),
        alone("gRPC, durable", ProglogGrpc, true, &[Redis]),
        alone("HTTP, no sync", ProglogHttp, false, &[Redis, Nats]),
        alone("gRPC, no sync", ProglogGrpc, false, &[Redis, Nats]),
        alone("ProduceBatch, durable", ProduceBatch, true, &[]),
        alone("ProduceBatch, no sync", ProduceBatch, false, &[]),
        alone("ConsumeBatch", ConsumeBatch, false, &[]),
        alone("Kafka, durable", Kind::Kafka, true, &[Redis]),
        alone("Kafka, durable batches", Kind::KafkaProducer, true, &[ProduceBatch]),
        alone("Kafka, fetch", Kind::KafkaConsumer, false, &[ConsumeBatch]),
        Match { n_servers: 3, ..alone("three servers, durable", ProglogGrpc, true, &[Etcd]) },
        Match { n_servers: 3, ..alone("three servers, HTTP", ProglogHttp, true, &[Etcd]) },
    ];
    let runtime = Runtime::new().expect("a runtime");
    for servers in &matches {
        for (load, clients) in servers.ours.loads() {
            let name = format!("{}, {clients}", servers.name);
            if name.contains(&options.filter) {
                servers.measure(name, *load, options, &runtime, scratch).print(tally);
            }
        }
    }
}

impl Match {
    fn measure(
        &self,
        name: String,
        load: Load,
        options: &Options,
        runtime: &Runtime,
        scratch: &Path,
    ) -> Row {
        let contender = |kind: Kind| Contender::new(kind.name());
        let mut ours = contender(self.ours);
        let mut peers: Vec<Contender> = self.peers.iter().copied().map(contender).collect();
        let mut floor = Vec::new();
        let mut file = Vec::new();
        let has_echo =
            !matches!(self.ours, Kind::Kafka | Kind::KafkaProducer | Kind::KafkaConsumer);
        for is_profiled in options.rounds() {
            if !is_profiled && has_echo {
                clear(scratch);
                let echoes = runtime.block_on(echo::start(scratch, self.n_servers));
                floor.push(runtime.block_on(self.ours.run(&echoes, load)));
                file.extend(
                    (self.is_durable && matches!(load, Load::Clients(1)))
                        .then(|| sync_file(scratch)),
                );
            }
            let contenders = iter::once(&mut ours).chain(&mut peers);
            for (kind, contender) in iter::once(&self.ours).chain(self.peers).zip(contenders) {
                clear(scratch);
                let outcome = runtime.block_on(async {
                    let servers = kind.start(scratch, self.n_servers, self.is_durable).await?;
                    let recording = is_profiled.then(|| Recording::start(scratch));
                    Some(kind.run(&servers, load).await.with_profile(recording, &servers.ids()))
                });
                contender.add(outcome);
            }
        }
        Row {
            name,
            record_bytes: VALUE_BYTES,
            floor: floor.iter().map(|echo| echo.rate).collect(),
            echo: floor,
            file,
            peers,
            ours,
        }
    }
}

/// The floor for the latency of one client: appends to a plain file, and syncs each record.
fn sync_file(dir: &Path) -> Outcome {
    let mut file = File::create(dir.join("plain")).expect("a file");
    let start = Instant::now();
    let append = || {
        let before = Instant::now();
        file.write_all(&[7; VALUE_BYTES]).and_then(|()| file.sync_data()).expect("synced");
        (before < start + *RUN).then(|| before.elapsed())
    };
    Outcome::of_calls(iter::from_fn(append).collect(), 1, start.elapsed())
}
