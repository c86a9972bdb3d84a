//! The progress that a cluster owes its clients: with a healthy quorum appends resume, a ready node serves requests, and
//! after a fault every node catches up.
//!
//! These checks use logs of their own, which are no part of the clients' history.

use std::time::Duration;

use crate::cluster::{self, get, until};
use crate::http::{Connection, Reply};
use crate::network::{NAMES, address};

/// How long one attempt waits for a response. A node with a fault may never send one.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);

/// More than one packet, so that a link which loses large ones can't pass.
const PROBE_BYTES: usize = 4000;

const PROBE_LOG: &str = "/v1/logs/probe";

/// The log that is deleted to free a disk.
const BALLAST_LOG: &str = "/v1/logs/ballast";

/// Sends one request, and fails unless the status is one of `expected`.
pub(crate) fn call(
    server: usize,
    request: &str,
    body: &str,
    expected: &[u16],
) -> Result<Reply, String> {
    let connection = Connection::open(&address(server), ATTEMPT_TIMEOUT);
    let reply = connection.and_then(|mut connection| connection.call(request, "", body));
    let failed = |found| format!("{request} at {}: {found}", NAMES[server]);
    match reply {
        Ok(reply) if expected.contains(&reply.status) => Ok(reply),
        Ok(reply) => Err(failed(format!("{} {}", reply.status, reply.body))),
        Err(error) => Err(failed(error.to_string())),
    }
}

/// Retries a request at one node after the other, and returns the response.
pub(crate) fn call_any(request: &str, body: &str, expected: &[u16]) -> Result<Reply, String> {
    let mut servers = (0..NAMES.len()).cycle();
    until(request, || call(servers.next().unwrap_or_default(), request, body, expected))
}

/// Creates the logs of these checks, unless they exist.
pub(crate) fn prepare() -> Result<(), String> {
    let create = |log| call_any(&format!("PUT {log}"), "", &[200, 201, 409]).map(drop);
    [PROBE_LOG, BALLAST_LOG].into_iter().try_for_each(create)
}

pub(crate) fn is_ready(server: usize) -> bool {
    call(server, "GET /readyz", "", &[200]).is_ok()
}

fn append(server: usize, expected: u16) -> Result<(), String> {
    let request = format!("POST {PROBE_LOG}/records");
    call(server, &request, &".".repeat(PROBE_BYTES), &[expected]).map(drop)
}

/// Makes a node send a large packet to its peers. The append may fail.
pub(crate) fn send_large_append(server: usize) -> Result<(), String> {
    let connection = Connection::open(&address(server), Duration::from_millis(500));
    let mut connection = connection.map_err(|error| format!("{}: {error}", NAMES[server]))?;
    let _ = connection.call(&format!("POST {PROBE_LOG}/records"), "", &".".repeat(PROBE_BYTES));
    Ok(())
}

/// Waits until a node acknowledges an append, and has applied it.
pub(crate) fn serves(server: usize) -> Result<(), String> {
    until(&format!("NO PROGRESS: {} serves requests", NAMES[server]), || try_serving(server))
}

fn try_serving(server: usize) -> Result<(), String> {
    append(server, 201)?;
    call(server, &format!("GET {PROBE_LOG}"), "", &[200]).map(drop)
}

/// Waits until some node is ready, and each one that is serves requests. A fault may last meanwhile.
pub(crate) fn ready_nodes_serve() -> Result<(), String> {
    until("NO PROGRESS: with a healthy quorum, ready nodes serve requests", || {
        let ready = Vec::from_iter((0..NAMES.len()).filter(|server| is_ready(*server)));
        if ready.is_empty() {
            return Err("no node is ready".to_owned());
        }
        ready.into_iter().try_for_each(try_serving)
    })
}

/// Waits until every node is ready, serves requests, and has the default log's records before `end` itself.
pub(crate) fn all_catch_up(end: u64) -> Result<(), String> {
    (0..NAMES.len()).try_for_each(|server| {
        until(&format!("NO PROGRESS: {} catches up", NAMES[server]), || {
            get(server, "/readyz")?;
            try_serving(server)?;
            match get(server, "/v1/log?allow_unconfirmed=true")?["next_offset"].as_u64() {
                Some(next) if next >= end => Ok(()),
                next => Err(format!("it ends at {next:?}, and the log at {end}")),
            }
        })
    })
}

/// Waits until appends are rejected for lack of space.
pub(crate) fn appends_are_rejected() -> Result<(), String> {
    (0..NAMES.len())
        .try_for_each(|server| until("full disks reject appends", || append(server, 507)))
}

/// Waits until a deletion and a truncation are committed, which is how full disks are freed.
pub(crate) fn can_be_freed() -> Result<(), String> {
    let truncate = || {
        let next = call_any(&format!("GET {PROBE_LOG}"), "", &[200])?.body["next_offset"].clone();
        let mut servers = (0..NAMES.len()).cycle();
        until("a truncation", || {
            let server = servers.next().unwrap_or_default();
            cluster::truncate(server, PROBE_LOG, next.as_u64().unwrap_or_default())
        })
    };
    // An attempt without a response may have deleted it.
    let freed =
        call_any(&format!("DELETE {BALLAST_LOG}"), "", &[204, 404]).and_then(|_| truncate());
    freed.map_err(|error| format!("NO PROGRESS: full disks can't be freed: {error}"))
}
