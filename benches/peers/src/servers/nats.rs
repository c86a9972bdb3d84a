//! NATS with JetStream, which acknowledges a message before it is synced.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use super::process::Servers;
use super::{Client, VALUE_BYTES};

pub(super) async fn start(dir: &Path) -> Option<Servers> {
    let mut servers = Servers::with_ports(1).await;
    let port = servers.ports[0].clients.port().to_string();
    let mut command = Command::new("nats-server");
    command.args(["--addr", "127.0.0.1", "--port", &port, "--jetstream", "--store_dir"]).arg(dir);
    if !servers.run(&mut command, dir) {
        return None;
    }
    servers.wait().await;
    let mut client = Connection::connect(servers.ports[0].clients, 0).await;
    let stream = br#"{"name": "log", "subjects": ["log"], "storage": "file"}"#;
    client.publish("$JS.API.STREAM.CREATE.log", stream, 1).await;
    client.reply().await;
    Some(servers)
}

pub(super) struct Connection {
    stream: BufReader<TcpStream>,
    /// Where responses for this client go.
    inbox: String,
}

impl Connection {
    pub(super) async fn connect(address: SocketAddr, client: usize) -> Connection {
        let stream = TcpStream::connect(address).await.expect("connected");
        stream.set_nodelay(true).expect("no delay");
        let inbox = format!("answers.{client}");
        let mut connection = Connection { stream: BufReader::new(stream), inbox };
        let greeting = format!("CONNECT {{\"verbose\": false}}\r\nSUB {} 1\r\n", connection.inbox);
        connection.stream.get_mut().write_all(greeting.as_bytes()).await.expect("sent");
        connection
    }

    async fn publish(&mut self, subject: &str, message: &[u8], n_times: usize) {
        let head = format!("PUB {subject} {} {}\r\n", self.inbox, message.len());
        let request = [head.as_bytes(), message, b"\r\n"].concat().repeat(n_times);
        self.stream.get_mut().write_all(&request).await.expect("sent");
    }

    /// Reads one response, and replies to the server's pings.
    async fn reply(&mut self) {
        let mut line = String::new();
        loop {
            line.clear();
            self.stream.read_line(&mut line).await.expect("a response");
            if line.starts_with("PING") {
                self.stream.get_mut().write_all(b"PONG\r\n").await.expect("sent");
            } else if line.starts_with("MSG") {
                let length =
                    line.trim_end().rsplit(' ').next().and_then(|length| length.parse().ok());
                let mut message = vec![0; length.unwrap_or(0) + 2];
                self.stream.read_exact(&mut message).await.expect("a message");
                let message = String::from_utf8_lossy(&message);
                assert!(!message.contains("\"error\""), "rejected: {message}");
                return;
            } else {
                assert!(line.starts_with("INFO"), "rejected: {line}");
            }
        }
    }
}

impl Client for Connection {
    async fn append(&mut self) {
        self.publish("log", &[7; VALUE_BYTES], 1).await;
        self.reply().await;
    }

    async fn stream(mut self, n_in_flight: usize, until: Instant) -> u64 {
        let half = n_in_flight / 2;
        let mut n_replies = 0;
        self.publish("log", &[7; VALUE_BYTES], half).await;
        while Instant::now() < until {
            self.publish("log", &[7; VALUE_BYTES], half).await;
            for _ in 0..half {
                self.reply().await;
            }
            n_replies += half as u64;
        }
        for _ in 0..half {
            self.reply().await;
        }
        n_replies + half as u64
    }
}
