//! The errors of the client.

use std::time::Duration;

use thiserror::Error;

use crate::error::StableCode;
use crate::service::{Offset, ServiceError};

/// Any failure of a [`Client`](super::Client).
#[derive(Clone, Debug, Error)]
pub enum ClientError {
    /// The server rejected the call.
    #[error("{}", .0.message)]
    Refused(Box<Refusal>),
    /// The server can't be reached, or the connection broke, and retries failed. An append with this error did not
    /// happen.
    #[error("can't reach {}", with_address(.address, .reason))]
    Unavailable {
        /// The server's address.
        address: String,
        /// How the last attempt failed.
        reason: String,
    },
    /// The call timed out.
    #[error("{address} did not respond within {after:?}")]
    Deadline {
        /// The server's address.
        address: String,
        /// The deadline.
        after: Duration,
    },
    /// An append was sent, but no response came: the connection broke, or the deadline passed.
    #[error("it is unknown whether {} appended: {reason}", records_were(*.n_records))]
    OutcomeUnknown {
        /// The number of records in the batch.
        n_records: usize,
        /// The offset of the first record if they were appended. `None` if the batch didn't name one.
        expected_offset: Option<Offset>,
        /// How the attempt failed.
        reason: String,
    },
    /// The record was not sent, since one before it could not be appended.
    #[error("not sent, since a record before it could not be appended: {reason}")]
    NotSent {
        /// Why the earlier record was not appended.
        reason: String,
    },
    /// The response violates the protocol, or isn't from proglog at all.
    #[error("{address} sent an unexpected response: {reason}")]
    Protocol {
        /// The server's address.
        address: String,
        /// The reason why the response is invalid.
        reason: String,
    },
    /// The token or password isn't sent, since without TLS others could read it.
    #[error(
        "a token or password isn't sent to {address} without TLS: others could read it in transit"
    )]
    InsecureToken {
        /// The server's address.
        address: String,
    },
    /// The address can't be parsed.
    #[error("`{address}` is not an address: use HOST:PORT")]
    BadAddress {
        /// The text given as the address.
        address: String,
    },
}

/// A failure to connect begins with the address itself.
fn with_address(address: &str, reason: &str) -> String {
    let first = address.split(',').next().unwrap_or_default().trim();
    let rest = reason.strip_prefix(first).filter(|rest| rest.starts_with([':', ' ']));
    if rest.is_some() { reason.to_owned() } else { format!("{address}: {reason}") }
}

fn records_were(n_records: usize) -> String {
    if n_records == 1 { "1 record was".into() } else { format!("{n_records} records were") }
}

/// A server's rejection of a call.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Refusal {
    /// The stable name of the error, the same as over HTTP and on the command line, such as `offset_out_of_range`.
    pub code: String,
    /// The human-readable message.
    pub message: String,
    /// A hint on what the caller can do next. May be empty.
    pub hint: String,
    /// The numbers in the message, such as `lowest` and `next`.
    pub numbers: Vec<(String, u64)>,
    /// The name of the log, topic, cursor or group that the error is about, if the server has sent it.
    pub resource: Option<String>,
    /// The delay after which a retry may succeed. If it is set, nothing was appended.
    pub retry_after: Option<Duration>,
}

impl Refusal {
    /// A rejection that the client infers by itself.
    pub(super) fn new(code: StableCode, message: String, hint: &str) -> Refusal {
        Refusal { code: code.to_string(), message, hint: hint.to_owned(), ..Refusal::default() }
    }

    /// Reports an error that the client has found as a server would.
    pub(crate) fn of(error: &ServiceError) -> Refusal {
        let parts = error.parts();
        Refusal {
            code: error.code.to_string(),
            message: parts.message.clone(),
            hint: parts.hint.to_string(),
            numbers: parts.numbers.clone(),
            resource: parts.resource.clone(),
            retry_after: None,
        }
    }

    pub(crate) fn stable_code(&self) -> StableCode {
        StableCode::named(&self.code)
    }

    /// Returns the number of this name, if the message has one.
    #[must_use]
    pub fn number(&self, name: &str) -> Option<u64> {
        self.numbers.iter().find(|(known, _)| known == name).map(|(_, number)| *number)
    }

    /// Whether a consumer is in the way of a change. It may have come only after an earlier attempt had succeeded.
    pub(super) fn is_conflict(&self) -> bool {
        matches!(self.stable_code(), StableCode::CursorMismatch | StableCode::GroupActive)
    }
}

impl ClientError {
    /// The error for a change whose response was lost, if what its retry has `found` doesn't tell the outcome.
    pub(super) fn after_lost_response(found: &str) -> ClientError {
        let message = format!(
            "a response was lost, so it is unknown whether the change was made. The retry has found: {found}"
        );
        let hint = "look at the present state before you repeat the change";
        ClientError::Refused(Box::new(Refusal::new(StableCode::AnswerLost, message, hint)))
    }

    /// Returns the stable name of the error, for programs: the server's code, or one of `unavailable`, `deadline`,
    /// `outcome_unknown`, `not_sent`, `protocol`, `insecure_token`, `bad_address`.
    #[must_use]
    pub fn code(&self) -> &str {
        match self {
            ClientError::Refused(refusal) => &refusal.code,
            _ => self.stable_code().row().name,
        }
    }

    pub(crate) fn stable_code(&self) -> StableCode {
        match self {
            ClientError::Refused(refusal) => refusal.stable_code(),
            ClientError::Unavailable { .. } => StableCode::Unavailable,
            ClientError::Deadline { .. } => StableCode::Deadline,
            ClientError::OutcomeUnknown { .. } => StableCode::OutcomeUnknown,
            ClientError::NotSent { .. } => StableCode::NotSent,
            ClientError::Protocol { .. } => StableCode::Protocol,
            ClientError::InsecureToken { .. } => StableCode::InsecureToken,
            ClientError::BadAddress { .. } => StableCode::BadAddress,
        }
    }

    /// Returns what the caller can do next. Empty if there is no general advice.
    #[must_use]
    pub fn hint(&self) -> &str {
        match self {
            ClientError::Refused(refusal) => &refusal.hint,
            _ => self.stable_code().row().hint,
        }
    }
}

/// Returns the message of the innermost cause, which is the most precise one.
pub(super) fn innermost(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| error.to_string(), innermost)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_outcome_has_a_plain_message() {
        let error = |n_records| {
            let reason = "connection reset".to_owned();
            ClientError::OutcomeUnknown { n_records, expected_offset: None, reason }.to_string()
        };
        assert_eq!(error(1), "it is unknown whether 1 record was appended: connection reset");
        assert_eq!(error(5), "it is unknown whether 5 records were appended: connection reset");
    }

    #[test]
    fn a_rejection_keeps_the_servers_code_and_message() {
        let numbers = vec![("next".to_owned(), 7)];
        let code = "offset_mismatch".to_owned();
        let message = "expected 5".to_owned();
        let rejection = Refusal { code, message, numbers, ..Refusal::default() };
        assert_eq!((rejection.number("next"), rejection.number("lowest")), (Some(7), None));
        let error = ClientError::Refused(Box::new(rejection));
        assert_eq!((error.code(), &*error.to_string()), ("offset_mismatch", "expected 5"));
    }
}
