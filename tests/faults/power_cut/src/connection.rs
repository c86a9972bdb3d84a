//! A minimal HTTP/1.1 client.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use serde_json::Value;

/// A connection to the server.
pub(crate) struct Connection(BufReader<TcpStream>);

impl Connection {
    pub(crate) fn open(address: &str) -> io::Result<Connection> {
        let stream = TcpStream::connect(address)?;
        stream.set_read_timeout(Some(Duration::from_secs(30)))?;
        Ok(Connection(BufReader::new(stream)))
    }

    /// Sends `request`, a method and a path. Each of the `headers` ends with CRLF. Returns the status and the JSON body
    /// of a complete response.
    pub(crate) fn call(
        &mut self,
        request: &str,
        headers: &str,
        body: &str,
    ) -> io::Result<(u16, Value)> {
        let length = body.len();
        let head = format!("{request} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {length}");
        self.0.get_mut().write_all(format!("{head}\r\n{headers}\r\n{body}").as_bytes())?;
        let mut status = None;
        let mut n_bytes = 0;
        let mut line = String::new();
        loop {
            line.clear();
            self.0.read_line(&mut line)?;
            let text = line.strip_suffix("\r\n").ok_or(io::ErrorKind::UnexpectedEof)?;
            status = status.or_else(|| text.split(' ').nth(1)?.parse().ok());
            match text.split_once(": ") {
                Some((name, value)) if name.eq_ignore_ascii_case("content-length") => {
                    n_bytes = value.parse().map_err(io::Error::other)?;
                }
                _ if text.is_empty() => break,
                _ => {}
            }
        }
        let mut body = vec![0; n_bytes];
        self.0.read_exact(&mut body)?;
        let body = if body.is_empty() { Value::Null } else { serde_json::from_slice(&body)? };
        Ok((status.ok_or(io::ErrorKind::InvalidData)?, body))
    }
}
