//! etcd, which keeps keys and values on a quorum of its nodes.

use std::path::Path;
use std::process::Command;
use std::time::Instant;

use prost::Message;
use tokio::task::JoinSet;
use tonic::Request;
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::Channel;
use tonic_prost::ProstCodec;

use super::grpc::connected;
use super::process::{Ports, Servers, patiently};
use super::{Client, VALUE_BYTES};

/// Its `PutRequest`, as far as it is needed.
#[derive(Clone, PartialEq, Message)]
struct Put {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

/// Its `StatusResponse`.
#[derive(Clone, PartialEq, Message)]
struct Status {
    #[prost(message, optional, tag = "1")]
    header: Option<Header>,
    #[prost(uint64, tag = "4")]
    leader: u64,
}

#[derive(Clone, PartialEq, Message)]
struct Header {
    #[prost(uint64, tag = "2")]
    member_id: u64,
}

pub(super) async fn start(dir: &Path, n_servers: usize) -> Option<Servers> {
    let mut servers = Servers::with_ports(n_servers).await;
    let url = |address| format!("http://{address}");
    let all: Vec<String> = servers
        .ports
        .iter()
        .enumerate()
        .map(|(number, ports)| format!("{number}={}", url(ports.peers)))
        .collect();
    for (number, ports) in servers.ports.clone().iter().enumerate() {
        let mut command = Command::new("etcd");
        command.arg("--data-dir").arg(dir.join(number.to_string()));
        command.args(["--name", &number.to_string(), "--initial-cluster", &all.join(",")]);
        for flag in ["--listen-client-urls", "--advertise-client-urls"] {
            command.args([flag, &url(ports.clients)]);
        }
        for flag in ["--listen-peer-urls", "--initial-advertise-peer-urls"] {
            command.args([flag, &url(ports.peers)]);
        }
        if !servers.run(&mut command, dir) {
            return None;
        }
    }
    servers.wait().await;
    let mut client = Connection::connect(&servers.ports, 0).await;
    patiently(async || client.put().await).await;
    let mut leaders = Vec::new();
    for ports in &servers.ports {
        if Connection::connect(&[*ports], 0).await.leads().await {
            leaders.push(ports.clients);
        }
    }
    servers.lead_by(|ports| leaders.contains(&ports.clients));
    Some(servers)
}

/// A client, who writes each value under a key of its own.
pub(super) struct Connection {
    calls: Grpc<Channel>,
    client: usize,
    n_written: u64,
}

impl Connection {
    pub(super) async fn connect(servers: &[Ports], client: usize) -> Connection {
        let channel = connected(servers[client % servers.len()].clients).await;
        Connection { calls: Grpc::new(channel), client, n_written: 0 }
    }

    async fn put(&mut self) -> Result<(), tonic::Status> {
        self.n_written += 1;
        let key = format!("{}.{}", self.client, self.n_written).into_bytes();
        self.call("/etcdserverpb.KV/Put", Put { key, value: vec![7; VALUE_BYTES] }).await
    }

    /// Whether this node is the leader.
    async fn leads(&mut self) -> bool {
        let status: Status =
            self.call("/etcdserverpb.Maintenance/Status", ()).await.expect("a status");
        status.header.is_some_and(|header| header.member_id == status.leader)
    }

    async fn call<Q, A>(&mut self, method: &'static str, request: Q) -> Result<A, tonic::Status>
    where
        Q: Message + 'static,
        A: Message + Default + 'static,
    {
        let is_ready = self.calls.ready().await;
        is_ready.map_err(|error| tonic::Status::unavailable(error.to_string()))?;
        let path = PathAndQuery::from_static(method);
        let codec = ProstCodec::<Q, A>::default();
        Ok(self.calls.unary(Request::new(request), path, codec).await?.into_inner())
    }
}

impl Client for Connection {
    async fn append(&mut self) {
        self.put().await.expect("written");
    }

    /// It has no stream of writes, so as many calls are in flight.
    async fn stream(self, n_in_flight: usize, until: Instant) -> u64 {
        let mut running = JoinSet::new();
        for client in 0..n_in_flight {
            let mut caller = Connection { calls: self.calls.clone(), client, n_written: 0 };
            running.spawn(async move {
                while Instant::now() < until {
                    caller.append().await;
                }
                caller.n_written
            });
        }
        running.join_all().await.into_iter().sum()
    }
}
