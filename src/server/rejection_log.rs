//! Warns in the server's log of appends that are rejected, and of any of Kafka's requests. Log shippers drop such a
//! batch, and their own logs are on other machines. Most of Kafka's responses have no room for a reason.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::time::Instant;

use crate::locks::Mutex;

/// The rate limit: warnings per code and interval. A flood of one kind hides no other kind.
const MAX_WARNINGS: u32 = 10;
const INTERVAL: Duration = Duration::from_secs(60);

/// A reason may quote the request, which may be megabytes long.
const MAX_REASON_CHARS: usize = 300;

/// Errors that aren't worth a warning: the regular outcome of a conditional append and of a new producer, the end of a stream when the server
/// stops, and those after which the batch may have been appended.
const IGNORED_CODES: [&str; 5] =
    ["offset_mismatch", "producer_unknown", "closed", "answer_lost", "deadline_exceeded"];

/// The address that a request comes from.
#[derive(Clone, Copy, Debug)]
pub(super) struct ClientAddress(pub(super) SocketAddr);

/// Why a request is rejected.
#[derive(Clone, Debug)]
pub(super) struct Rejection {
    /// The stable code of the error.
    pub(super) code: String,
    pub(super) reason: String,
    /// The number of the offending record in the request, from 1, unless only the reason tells it.
    pub(super) record: Option<u64>,
}

/// A request of Kafka's protocol, or a part of one, that is rejected.
pub(super) struct RejectedRequest<'a> {
    pub(super) client: SocketAddr,
    pub(super) client_id: &'a str,
    pub(super) subject: Option<&'a str>,
    pub(super) method: &'static str,
    pub(super) code: &'static str,
    pub(super) resource: &'a str,
    pub(super) reason: &'a str,
}

/// The warnings of one interface.
#[derive(Debug)]
pub(super) struct RejectionLog {
    protocol: &'static str,
    /// One window per error code. Clients can't make codes up, so there are few.
    windows: Mutex<HashMap<String, Window>>,
}

#[derive(Debug)]
struct Window {
    start: Instant,
    n_written: u32,
    /// The number of rejections that weren't logged since the last warning.
    n_suppressed: u64,
}

impl RejectionLog {
    pub(super) fn new(protocol: &'static str) -> RejectionLog {
        RejectionLog { protocol, windows: Mutex::default() }
    }

    /// Warns of a rejected append, unless there were too many of its kind.
    pub(super) fn warn(
        &self,
        client: Option<ClientAddress>,
        subject: Option<&str>,
        rejection: &Rejection,
    ) {
        let Rejection { code, reason, record } = rejection;
        if IGNORED_CODES.contains(&code.as_str()) {
            return;
        }
        let Some(n_suppressed) = self.admit(code) else { return };
        let reason = shortened(reason);
        // Fields that are strings are printed with their control characters escaped.
        tracing::warn!(
            protocol = %self.protocol,
            client = client.map(|client| tracing::field::display(client.0)),
            subject,
            %code,
            record,
            reason,
            suppressed = (n_suppressed > 0).then_some(n_suppressed),
            "an append is rejected"
        );
    }

    /// Warns of a connection that is closed because its client has broken a rule.
    pub(super) fn warn_of_connection(&self, client: SocketAddr, client_id: &str, reason: &str) {
        let Some(n_suppressed) = self.admit("connection") else { return };
        let protocol = self.protocol;
        let suppressed = (n_suppressed > 0).then_some(n_suppressed);
        let client_id = shortened(client_id);
        tracing::warn!(%protocol, %client, client_id, reason, suppressed, "a connection is closed");
    }

    /// Warns of a rejected request, unless there were too many of its method and code.
    pub(super) fn warn_of_request(&self, request: &RejectedRequest<'_>) {
        let RejectedRequest { client, client_id, subject, method, code, resource, reason } =
            *request;
        let Some(n_suppressed) = self.admit(&format!("{method} {code}")) else { return };
        tracing::warn!(
            protocol = %self.protocol,
            %client,
            client_id = shortened(client_id),
            subject,
            %method,
            %code,
            resource = shortened(resource),
            reason = shortened(reason),
            suppressed = (n_suppressed > 0).then_some(n_suppressed),
            "{} is rejected",
            if method == "Produce" { "an append" } else { "a request" }
        );
    }

    /// If a warning may be written, returns how many were suppressed since the last one.
    fn admit(&self, code: &str) -> Option<u64> {
        let now = Instant::now();
        let mut windows = self.windows.lock();
        let first = Window { start: now, n_written: 0, n_suppressed: 0 };
        let window = windows.entry(code.to_owned()).or_insert(first);
        if now - window.start >= INTERVAL {
            window.start = now;
            window.n_written = 0;
        }
        if window.n_written == MAX_WARNINGS {
            window.n_suppressed += 1;
            return None;
        }
        window.n_written += 1;
        Some(std::mem::take(&mut window.n_suppressed))
    }
}

fn shortened(text: &str) -> String {
    text.chars().take(MAX_REASON_CHARS).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn each_code_has_its_own_limit_and_what_is_suppressed_is_counted() {
        let log = RejectionLog::new("http");
        let admitted = (0..MAX_WARNINGS + 3).filter_map(|_| log.admit("busy"));
        assert_eq!(admitted.collect::<Vec<_>>(), [0; MAX_WARNINGS as usize]);
        assert_eq!(log.admit("malformed_body"), Some(0));
        tokio::time::advance(INTERVAL).await;
        assert_eq!([log.admit("busy"), log.admit("busy")], [Some(3), Some(0)]);
    }
}
