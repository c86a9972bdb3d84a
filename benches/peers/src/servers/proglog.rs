//! proglog's server, which is PROGLOG_BIN.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Instant;

use futures_util::{StreamExt, stream};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tonic::transport::Channel;

use super::grpc::connected;
use super::process::{Ports, Servers, patiently};
use super::v1::log_client::LogClient;
use super::{Client, VALUE_BYTES, v1};

pub(super) async fn start(dir: &Path, n_servers: usize, is_durable: bool) -> Option<Servers> {
    let mut servers = Servers::with_ports(n_servers).await;
    let binary = std::env::var_os("PROGLOG_BIN").unwrap_or_else(|| "proglog".into());
    let names: Vec<String> = servers
        .ports
        .iter()
        .enumerate()
        .map(|(number, ports)| format!("{number}={}", ports.peers))
        .collect();
    for (number, ports) in servers.ports.clone().iter().enumerate() {
        let mut command = Command::new(&binary);
        command.arg("--dir").arg(dir.join(number.to_string())).arg("serve");
        command.args([
            "--http-addr",
            &ports.http.to_string(),
            "--grpc-addr",
            &ports.clients.to_string(),
        ]);
        if n_servers > 1 {
            command.args(["--node-name", &number.to_string(), "--initial-nodes", &names.join(",")]);
        } else {
            command.args(["--fsync", if is_durable { "always" } else { "never" }]);
            command.args(["--kafka-addr", &ports.peers.to_string()]);
        }
        assert!(servers.run(&mut command, dir), "PROGLOG_BIN can't be started");
    }
    servers.wait().await;
    // A node responds once it knows the leader.
    let mut client = Grpc::connect(&servers.ports, 0).await;
    for number in 0..n_servers {
        client = Grpc::connect(&servers.ports, number).await;
        patiently(async || client.calls.produce(request()).await).await;
    }
    let all = client.calls.get_servers(v1::GetServersRequest::default()).await.expect("servers");
    let leader = all.into_inner().servers.into_iter().find(|server| server.is_leader);
    let leader = leader.map(|server| server.rpc_addr);
    servers.lead_by(|ports| Some(ports.clients.to_string()) == leader);
    Some(servers)
}

fn request() -> v1::ProduceRequest {
    let record = v1::Record { value: vec![7; VALUE_BYTES].into(), ..v1::Record::default() };
    v1::ProduceRequest { record: Some(record), expected_offset: None }
}

/// A client over gRPC.
pub(super) struct Grpc {
    calls: LogClient<Channel>,
    request: v1::ProduceRequest,
}

impl Grpc {
    pub(super) async fn connect(servers: &[Ports], number: usize) -> Grpc {
        let channel = connected(servers[number % servers.len()].clients).await;
        Grpc { calls: LogClient::new(channel), request: request() }
    }
}

impl Client for Grpc {
    async fn append(&mut self) {
        self.calls.produce(self.request.clone()).await.expect("appended");
    }

    async fn stream(mut self, n_in_flight: usize, until: Instant) -> u64 {
        let permits = Arc::new(Semaphore::new(n_in_flight));
        let requests = stream::unfold(
            (Arc::clone(&permits), self.request),
            move |(permits, request)| async move {
                permits.acquire().await.expect("open").forget();
                (Instant::now() < until).then(|| (request.clone(), (permits, request)))
            },
        );
        let replies = self.calls.produce_stream(requests).await.expect("a stream");
        let mut replies = replies.into_inner();
        let mut n_replies = 0;
        while let Some(reply) = replies.next().await {
            reply.expect("appended");
            permits.add_permits(1);
            n_replies += 1;
        }
        n_replies
    }
}

/// A client over HTTP.
pub(super) struct Http {
    stream: BufReader<TcpStream>,
    request: Vec<u8>,
}

impl Http {
    pub(super) async fn connect(servers: &[Ports], number: usize) -> Http {
        let stream =
            TcpStream::connect(servers[number % servers.len()].http).await.expect("connected");
        stream.set_nodelay(true).expect("no delay");
        let head = format!(
            "POST /v1/records HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/octet-stream\r\n\
             Content-Length: {VALUE_BYTES}\r\n\r\n"
        );
        let request = [head.into_bytes(), vec![7; VALUE_BYTES]].concat();
        Http { stream: BufReader::new(stream), request }
    }
}

impl Client for Http {
    async fn append(&mut self) {
        self.stream.get_mut().write_all(&self.request).await.expect("sent");
        let mut head = String::new();
        let mut length = 0;
        while !head.ends_with("\r\n\r\n") {
            let start = head.len();
            self.stream.read_line(&mut head).await.expect("a response");
            if let Some(value) = head[start..].to_ascii_lowercase().strip_prefix("content-length:")
            {
                length = value.trim().parse().expect("a length");
            }
        }
        assert!(head.starts_with("HTTP/1.1 20"), "rejected: {head}");
        self.stream.read_exact(&mut vec![0; length]).await.expect("a body");
    }

    async fn stream(self, _: usize, _: Instant) -> u64 {
        unreachable!("HTTP/1.1 answers one request after the other")
    }
}
