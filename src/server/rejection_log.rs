//! Warns in the server's log of appends that are rejected, and of any of Kafka's requests. Log shippers drop such a
//! batch, and their own logs are on other machines. Most of Kafka's responses have no room for a reason.

use std::net::SocketAddr;

use crate::error::StableCode;
use crate::security::WarningLimit;

/// A reason may quote the request, which may be megabytes long.
const MAX_REASON_CHARS: usize = 300;

/// Errors that aren't worth a warning: the regular outcome of a conditional append and of a new producer, the end of a stream when the server
/// stops, and those after which the batch may have been appended.
const IGNORED_CODES: [StableCode; 5] = [
    StableCode::OffsetMismatch,
    StableCode::ProducerUnknown,
    StableCode::Closed,
    StableCode::AnswerLost,
    StableCode::DeadlineExceeded,
];

/// The address that a request comes from.
#[derive(Clone, Copy, Debug)]
pub(super) struct ClientAddress(pub(super) SocketAddr);

/// Why a request is rejected.
#[derive(Clone, Debug)]
pub(super) struct Rejection {
    /// The stable code of the error.
    pub(super) code: StableCode,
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
    limit: WarningLimit,
}

impl RejectionLog {
    pub(super) fn new(protocol: &'static str) -> RejectionLog {
        RejectionLog { protocol, limit: WarningLimit::default() }
    }

    /// Warns of a rejected append, unless there were too many of its kind.
    pub(super) fn warn(
        &self,
        client: Option<ClientAddress>,
        subject: Option<&str>,
        rejection: &Rejection,
    ) {
        let Rejection { code, reason, record } = rejection;
        if IGNORED_CODES.contains(code) {
            return;
        }
        let code = code.name();
        let Some(n_suppressed) = self.limit.admit(code) else { return };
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

    /// Warns of a request for an unknown host name, which may be one that the operator has yet to list.
    pub(super) fn warn_of_host(&self, client: Option<ClientAddress>, host: &str) {
        let Some(n_suppressed) = self.limit.admit("host") else { return };
        tracing::warn!(
            client = client.map(|client| tracing::field::display(client.0)),
            host = shortened(host),
            suppressed = (n_suppressed > 0).then_some(n_suppressed),
            "a request for an unknown host is rejected; if that name is this server's, add it with --http-name"
        );
    }

    /// Warns of a connection that is closed because its client has broken a rule.
    pub(super) fn warn_of_connection(&self, client: SocketAddr, client_id: &str, reason: &str) {
        let Some(n_suppressed) = self.limit.admit("connection") else { return };
        let protocol = self.protocol;
        let suppressed = (n_suppressed > 0).then_some(n_suppressed);
        let client_id = shortened(client_id);
        tracing::warn!(%protocol, %client, client_id, reason, suppressed, "a connection is closed");
    }

    /// Warns of a rejected request, unless there were too many of its method and code.
    pub(super) fn warn_of_request(&self, request: &RejectedRequest<'_>) {
        let RejectedRequest { client, client_id, subject, method, code, resource, reason } =
            *request;
        let Some(n_suppressed) = self.limit.admit(&format!("{method} {code}")) else { return };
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
}

fn shortened(text: &str) -> String {
    text.chars().take(MAX_REASON_CHARS).collect()
}
