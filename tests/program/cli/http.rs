//! One HTTP request on a connection of its own.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use serde_json::Value;

use crate::waiting::PATIENCE;

/// Sends a request such as `GET /v1/logs`. Returns the status and the JSON of the response, if all of it arrives.
pub(crate) fn try_call(
    address: SocketAddr,
    request: &str,
    headers: &[&str],
    body: &str,
) -> Option<(u16, Value)> {
    let mut stream = TcpStream::connect(address).ok()?;
    stream.set_read_timeout(Some(PATIENCE)).expect("a timeout");
    let mut headers = headers.to_vec();
    headers.extend(["Host: localhost", "Accept: application/json"]);
    headers.extend(body.starts_with('{').then_some("Content-Type: application/json"));
    let headers = headers.join("\r\n");
    let n_bytes = body.len();
    let text =
        format!("{request} HTTP/1.0\r\n{headers}\r\nContent-Length: {n_bytes}\r\n\r\n{body}");
    stream.write_all(text.as_bytes()).ok()?;
    let mut response = String::new();
    stream.read_to_string(&mut response).ok()?;
    let (head, body) = response.split_once("\r\n\r\n")?;
    let status = head.split(' ').nth(1)?.parse().ok()?;
    Some((status, if status == 204 { Value::Null } else { serde_json::from_str(body).ok()? }))
}

/// Returns the JSON of the response, which has to have this status.
#[track_caller]
pub(crate) fn call(
    address: SocketAddr,
    request: &str,
    headers: &[&str],
    body: &str,
    status: u16,
) -> Value {
    let (actual, json) = try_call(address, request, headers, body).expect("a response");
    assert_eq!(actual, status, "{request}: {json}");
    json
}
