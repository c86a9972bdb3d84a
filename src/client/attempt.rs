//! Classifies a failed attempt: whether it may have taken effect, can be retried, or calls for failover.

use std::error::Error;
use std::time::Duration;

use tonic::{Code, ConnectError, Status};
use tonic_types::{ErrorInfo, StatusExt};

use super::{ClientError, Refusal};
use crate::error::StableCode;
use crate::wire::status::DOMAIN;

/// Why one attempt failed.
#[derive(Clone, Debug)]
pub(super) enum AttemptFailure {
    /// The server rejected the call. It had no effect, unless the code is `answer_lost`.
    Rejected(Refusal),
    /// The request was never sent.
    Unsent(String),
    /// The connection broke after the request may have arrived.
    ConnectionLost(String),
    /// The deadline passed. The request may have arrived.
    TimedOut(Duration),
    /// The response violates the protocol, but the call certainly had no effect.
    Protocol(String),
    /// The call may have taken effect: the server had an internal error, or a proxy responded.
    Indeterminate(String),
}

impl AttemptFailure {
    pub(super) fn of(status: &Status) -> AttemptFailure {
        if let Some(info) = status.get_details_error_info().filter(|info| info.domain == DOMAIN) {
            return AttemptFailure::Rejected(rejection(status, info));
        }
        match status.code() {
            _ if status.source().is_some() => transport_failure(status),
            Code::Unavailable | Code::Cancelled => {
                AttemptFailure::ConnectionLost(status.message().to_owned())
            }
            // The gRPC library enforces this limit by itself, without the codes of proglog.
            Code::ResourceExhausted => AttemptFailure::Rejected(message_too_large(status)),
            Code::Unimplemented => AttemptFailure::Rejected(missing_method(status)),
            code => {
                let reason = format!("{code:?}, {}", status.message());
                if had_no_effect(code) {
                    AttemptFailure::Protocol(reason)
                } else {
                    AttemptFailure::Indeterminate(reason)
                }
            }
        }
    }

    /// The server's code of the error, if it has responded.
    pub(super) fn code(&self) -> Option<StableCode> {
        let AttemptFailure::Rejected(rejection) = self else { return None };
        Some(rejection.stable_code())
    }

    /// Whether the call may have taken effect.
    pub(super) fn is_indeterminate(&self) -> bool {
        match self {
            AttemptFailure::ConnectionLost(_)
            | AttemptFailure::TimedOut(_)
            | AttemptFailure::Indeterminate(_) => true,
            AttemptFailure::Rejected(rejection) => {
                rejection.stable_code() == StableCode::AnswerLost
            }
            AttemptFailure::Unsent(_) | AttemptFailure::Protocol(_) => false,
        }
    }

    /// Whether a retry may succeed.
    pub(super) fn is_retryable(&self) -> bool {
        match self {
            // Only idempotent calls get here after a lost response.
            AttemptFailure::Rejected(rejection) => {
                rejection.retry_after.is_some() || rejection.stable_code() == StableCode::AnswerLost
            }
            AttemptFailure::Unsent(_)
            | AttemptFailure::ConnectionLost(_)
            | AttemptFailure::TimedOut(_) => true,
            AttemptFailure::Protocol(_) | AttemptFailure::Indeterminate(_) => false,
        }
    }

    /// Whether the connection is dead.
    pub(super) const fn has_lost_connection(&self) -> bool {
        matches!(self, AttemptFailure::Unsent(_) | AttemptFailure::ConnectionLost(_))
    }

    /// Whether this node is reachable but can't serve the call, while another one might.
    pub(super) fn should_fail_over(&self) -> bool {
        match self {
            AttemptFailure::Rejected(rejection) => is_node_unavailable(&rejection.code),
            AttemptFailure::TimedOut(_) => true,
            _ => false,
        }
    }

    /// Whether to retry immediately on a new connection: this one was already closed, or its node is unavailable until
    /// an operator intervenes.
    pub(super) fn needs_another_connection(&self) -> bool {
        match self {
            AttemptFailure::Rejected(rejection) => {
                rejection.stable_code() == StableCode::TakesNoPart
            }
            AttemptFailure::Unsent(_) => true,
            _ => false,
        }
    }

    /// Returns the retry delay that the server requests.
    pub(super) fn retry_after(&self) -> Option<Duration> {
        if let AttemptFailure::Rejected(rejection) = self { rejection.retry_after } else { None }
    }

    pub(super) fn into_error(self, address: &str) -> ClientError {
        let address = address.to_owned();
        match self {
            AttemptFailure::Rejected(rejection) => ClientError::Refused(Box::new(rejection)),
            AttemptFailure::Unsent(reason) | AttemptFailure::ConnectionLost(reason) => {
                ClientError::Unavailable { address, reason }
            }
            AttemptFailure::TimedOut(after) => ClientError::Deadline { address, after },
            AttemptFailure::Protocol(reason) | AttemptFailure::Indeterminate(reason) => {
                ClientError::Protocol { address, reason }
            }
        }
    }
}

/// Whether an error code means that one node can't serve calls, while others might.
pub(super) fn is_node_unavailable(code: &str) -> bool {
    matches!(
        StableCode::named(code),
        StableCode::Starting
            | StableCode::Closed
            | StableCode::CatchingUp
            | StableCode::AccessUnconfirmed
            | StableCode::NoLeader
            | StableCode::TakesNoPart
    )
}

/// Whether this code means that the server did nothing.
const fn had_no_effect(code: Code) -> bool {
    matches!(
        code,
        Code::Unauthenticated
            | Code::PermissionDenied
            | Code::InvalidArgument
            | Code::NotFound
            | Code::OutOfRange
            | Code::FailedPrecondition
    )
}

fn rejection(status: &Status, info: ErrorInfo) -> Refusal {
    let mut metadata = info.metadata;
    let hint = metadata.remove("hint").unwrap_or_default();
    let parsed = metadata.into_iter().filter_map(|(name, text)| Some((name, text.parse().ok()?)));
    let mut numbers: Vec<(String, u64)> = parsed.collect();
    numbers.sort();
    Refusal {
        code: info.reason.to_lowercase(),
        message: status.message().to_owned(),
        hint,
        numbers,
        resource: status.get_details_resource_info().map(|resource| resource.resource_name),
        retry_after: status.get_details_retry_info().and_then(|retry| retry.retry_delay),
    }
}

fn message_too_large(status: &Status) -> Refusal {
    let message = format!("the message exceeds the server's size limit: {}", status.message());
    Refusal::new(StableCode::BatchTooLarge, message, "append the batch in parts")
}

fn missing_method(status: &Status) -> Refusal {
    let cause = if status.message().is_empty() { "it is unimplemented" } else { status.message() };
    let message = format!("the server lacks a gRPC method that this client needs: {cause}");
    let hint = "upgrade the server to this client's version. If it has that version, check that the address is that \
                of its gRPC interface, and that any proxy passes all services of `log.v1`";
    Refusal::new(StableCode::UpgradeNeeded, message, hint)
}

/// Classifies a failure of the transport. A request was never sent if there was no connection, or if it was still
/// queued when the connection ended.
fn transport_failure(status: &Status) -> AttemptFailure {
    let mut reason = String::new();
    let mut next: Option<&(dyn Error + 'static)> = status.source();
    let mut was_sent = true;
    while let Some(error) = next {
        let is_canceled =
            error.downcast_ref::<hyper::Error>().is_some_and(hyper::Error::is_canceled);
        if is_canceled || error.is::<ConnectError>() {
            was_sent = false;
        }
        // The innermost error is the most precise one.
        reason = error.to_string();
        next = error.source();
    }
    if was_sent { AttemptFailure::ConnectionLost(reason) } else { AttemptFailure::Unsent(reason) }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use tonic_types::ErrorDetails;

    use super::*;

    fn rejected(code: &str, retry_after: Option<Duration>) -> Status {
        let numbers = [("lowest", "2"), ("next", "5"), ("hint", "look")];
        let metadata: HashMap<String, String> =
            numbers.map(|(name, text)| (name.to_owned(), text.to_owned())).into();
        let mut details = ErrorDetails::with_error_info(code, DOMAIN, metadata);
        if retry_after.is_some() {
            details.set_retry_info(retry_after);
        }
        Status::with_error_details(Code::OutOfRange, "no such offset", details)
    }

    #[test]
    fn a_rejection_keeps_the_details_of_the_servers_response() {
        let AttemptFailure::Rejected(rejection) =
            AttemptFailure::of(&rejected("OFFSET_OUT_OF_RANGE", None))
        else {
            panic!("the server responded");
        };
        assert_eq!((&*rejection.code, &*rejection.hint), ("offset_out_of_range", "look"));
        assert_eq!(rejection.message, "no such offset");
        assert_eq!(rejection.numbers, [("lowest".to_owned(), 2), ("next".to_owned(), 5)]);
    }

    #[test]
    fn a_status_without_numbers_keeps_its_hint() {
        let status = crate::wire::status::with_code(&StableCode::PermissionDenied, "no", "ask");
        let AttemptFailure::Rejected(rejection) = AttemptFailure::of(&status) else {
            panic!("the server responded");
        };
        assert_eq!((&*rejection.hint, &*rejection.numbers), ("ask", &[][..]));
    }

    #[test]
    fn only_transient_failures_are_retried() {
        let busy = AttemptFailure::of(&rejected("BUSY", Some(Duration::from_secs(1))));
        assert!(busy.is_retryable() && !busy.is_indeterminate());
        assert_eq!(busy.retry_after(), Some(Duration::from_secs(1)));
        assert!(!AttemptFailure::of(&rejected("DAMAGED", None)).is_retryable());
        let not_there = AttemptFailure::of(&Status::unimplemented("no"));
        assert!(!not_there.is_retryable() && !not_there.is_indeterminate());
        let panicked = AttemptFailure::of(&Status::internal("a mistake"));
        assert!(!panicked.is_retryable() && panicked.is_indeterminate());
        let gone = AttemptFailure::of(&Status::unavailable("gone"));
        assert!(gone.is_retryable() && gone.is_indeterminate());
    }

    #[test]
    fn a_missing_method_asks_for_an_upgrade() {
        let error = AttemptFailure::of(&Status::unimplemented("no route")).into_error("here:1");
        assert_eq!(error.code(), "upgrade_needed");
        assert!(error.to_string().ends_with("that this client needs: no route"), "{error}");
        assert!(error.hint().starts_with("upgrade the server"), "{}", error.hint());
    }

    #[test]
    fn a_request_that_was_never_sent_did_nothing() {
        let refused = std::io::Error::from(std::io::ErrorKind::ConnectionRefused);
        let failed =
            AttemptFailure::of(&Status::from_error(Box::new(ConnectError(refused.into()))));
        assert!(matches!(failed, AttemptFailure::Unsent(_)), "{failed:?}");
        let reset = std::io::Error::from(std::io::ErrorKind::ConnectionReset);
        assert!(AttemptFailure::of(&Status::from_error(Box::new(reset))).is_indeterminate());
    }

    #[test]
    fn a_message_over_the_limit_of_grpc_is_a_batch_too_large() {
        let error =
            AttemptFailure::of(&Status::resource_exhausted("too large")).into_error("here:1");
        assert_eq!(error.code(), "batch_too_large");
        assert_eq!(
            AttemptFailure::of(&Status::internal("?")).into_error("here:1").code(),
            "protocol"
        );
    }
}
