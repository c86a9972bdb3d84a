//! A client of HTTP that knows when a request was sent and when its response came.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use serde_json::Value;

/// How long a connection may take to open.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// A connection that is used for one request after the other. After an error it can't be used any more.
pub(crate) struct Connection(BufReader<TcpStream>);

/// A complete response.
#[derive(Debug)]
pub(crate) struct Reply {
    pub(crate) status: u16,
    /// Whether the node asks to retry later.
    pub(crate) has_retry_after: bool,
    pub(crate) body: Value,
}

impl Connection {
    /// Connects to a machine. Each response may take as long as `timeout`.
    pub(crate) fn open(address: &str, timeout: Duration) -> io::Result<Connection> {
        let address = format!("{address}:8080").parse::<SocketAddr>().map_err(io::Error::other)?;
        let stream = TcpStream::connect_timeout(&address, CONNECT_TIMEOUT)?;
        stream.set_read_timeout(Some(timeout))?;
        stream.set_write_timeout(Some(timeout))?;
        stream.set_nodelay(true)?;
        Ok(Connection(BufReader::new(stream)))
    }

    pub(crate) fn get(&mut self, path: &str) -> io::Result<Reply> {
        self.send(&format!("GET {path} HTTP/1.1\r\nHost: log\r\nAccept: application/json\r\n\r\n"))
    }

    /// Sends JSON, or lines of it.
    pub(crate) fn post(&mut self, path: &str, media_type: &str, body: &str) -> io::Result<Reply> {
        self.call(&format!("POST {path}"), &format!("Content-Type: {media_type}\r\n"), body)
    }

    /// Sends `request`, a method and a path. Each of the `headers` ends with CRLF.
    pub(crate) fn call(&mut self, request: &str, headers: &str, body: &str) -> io::Result<Reply> {
        let n_bytes = body.len();
        self.send(&format!(
            "{request} HTTP/1.1\r\nHost: log\r\n{headers}Content-Length: {n_bytes}\r\n\r\n{body}"
        ))
    }

    fn send(&mut self, request: &str) -> io::Result<Reply> {
        self.0.get_mut().write_all(request.as_bytes())?;
        let status_line = self.line()?;
        let status = status_line.split(' ').nth(1).and_then(|status| status.parse().ok());
        let status = status.ok_or_else(|| io::Error::other(status_line.clone()))?;
        let mut n_bytes = 0;
        let mut has_retry_after = false;
        loop {
            let line = self.line()?.to_ascii_lowercase();
            match line.split_once(": ") {
                Some(("content-length", value)) => {
                    n_bytes = value.parse().map_err(io::Error::other)?;
                }
                Some(("retry-after", _)) => has_retry_after = true,
                _ if line.is_empty() => break,
                _ => {}
            }
        }
        let mut body = vec![0; n_bytes];
        self.0.read_exact(&mut body)?;
        // Not all responses are JSON.
        let body = serde_json::from_slice(&body).unwrap_or_default();
        Ok(Reply { status, has_retry_after, body })
    }

    fn line(&mut self) -> io::Result<String> {
        let mut line = String::new();
        self.0.read_line(&mut line)?;
        let text = line.strip_suffix("\r\n").ok_or(io::ErrorKind::UnexpectedEof)?;
        Ok(text.to_owned())
    }
}
