//! Redis, with a stream as the log.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use super::process::Servers;
use super::{Client, VALUE_BYTES};

pub(super) async fn start(dir: &Path, is_durable: bool) -> Option<Servers> {
    let mut servers = Servers::with_ports(1).await;
    let port = servers.ports[0].clients.port().to_string();
    let syncs = if is_durable { "always" } else { "no" };
    let mut command = Command::new("redis-server");
    command.args(["--bind", "127.0.0.1", "--port", &port, "--save", "", "--appendonly", "yes"]);
    // It would write its whole file again during the run.
    command.args(["--auto-aof-rewrite-percentage", "0"]);
    command.args(["--appendfsync", syncs, "--dir"]).arg(dir);
    if !servers.run(&mut command, dir) {
        return None;
    }
    servers.wait().await;
    Some(servers)
}

pub(super) struct Connection {
    stream: BufReader<TcpStream>,
    request: Vec<u8>,
}

impl Connection {
    pub(super) async fn connect(address: SocketAddr) -> Connection {
        let stream = TcpStream::connect(address).await.expect("connected");
        stream.set_nodelay(true).expect("no delay");
        let mut request = b"*5\r\n".to_vec();
        for word in ["XADD", "log", "*", "v", &"7".repeat(VALUE_BYTES)] {
            request.extend_from_slice(format!("${}\r\n{word}\r\n", word.len()).as_bytes());
        }
        Connection { stream: BufReader::new(stream), request }
    }

    async fn send(&mut self, n_requests: usize) {
        let requests = self.request.repeat(n_requests);
        self.stream.get_mut().write_all(&requests).await.expect("sent");
    }

    /// Reads the number that the record got: its length, and then the number itself.
    async fn reply(&mut self, line: &mut String) {
        for _ in 0..2 {
            line.clear();
            self.stream.read_line(line).await.expect("a response");
            assert!(!line.is_empty() && !line.starts_with('-'), "rejected: {line}");
        }
    }
}

impl Client for Connection {
    async fn append(&mut self) {
        self.send(1).await;
        self.reply(&mut String::new()).await;
    }

    async fn stream(mut self, n_in_flight: usize, until: Instant) -> u64 {
        // Half of the requests are sent while the other half is acknowledged.
        let half = n_in_flight / 2;
        let mut line = String::new();
        let mut n_replies = 0;
        self.send(half).await;
        while Instant::now() < until {
            self.send(half).await;
            for _ in 0..half {
                self.reply(&mut line).await;
            }
            n_replies += half as u64;
        }
        for _ in 0..half {
            self.reply(&mut line).await;
        }
        n_replies + half as u64
    }
}
