//! The failure of one attempt at a call: whether the server answered, and whether it may have done what was asked.

use std::error::Error;
use std::time::Duration;

use tonic::{Code, ConnectError, Status};
use tonic_types::{ErrorInfo, StatusExt};

use super::{ClientError, Refusal};
use crate::service::{ANSWER_LOST, NO_LEADER, TAKES_NO_PART};
use crate::wire::status::DOMAIN;

/// Why one attempt failed.
#[derive(Clone, Debug)]
pub(super) enum AttemptFailure {
    /// The server refused the call. It did nothing, unless the code is `answer_lost`.
    Refused(Refusal),
    /// The request was never sent.
    Unreached(String),
    /// The connection broke after the request may have arrived.
    Broken(String),
    /// No answer came in time. The request may have arrived.
    TimedOut(Duration),
    /// The answer violates the protocol, but it is certain that nothing was done.
    Unexpected(String),
    /// The answer doesn't tell whether anything was done: the server met an internal error, or something between client
    /// and server answered.
    Unclear(String),
}

impl AttemptFailure {
    pub(super) fn of(status: &Status) -> AttemptFailure {
        if let Some(info) = status.get_details_error_info().filter(|info| info.domain == DOMAIN) {
            return AttemptFailure::Refused(refusal(status, info));
        }
        match status.code() {
            _ if status.source().is_some() => broken(status),
            Code::Unavailable | Code::Cancelled => {
                AttemptFailure::Broken(status.message().to_owned())
            }
            // The gRPC library enforces this limit by itself, without the codes of proglog.
            Code::ResourceExhausted => AttemptFailure::Refused(message_too_large(status)),
            code => {
                let reason = format!("{code:?}, {}", status.message());
                if is_certain(code) {
                    AttemptFailure::Unexpected(reason)
                } else {
                    AttemptFailure::Unclear(reason)
                }
            }
        }
    }

    /// Whether the server may have done what was asked.
    pub(super) fn is_uncertain(&self) -> bool {
        match self {
            AttemptFailure::Broken(_)
            | AttemptFailure::TimedOut(_)
            | AttemptFailure::Unclear(_) => true,
            AttemptFailure::Refused(refusal) => refusal.code == ANSWER_LOST,
            AttemptFailure::Unreached(_) | AttemptFailure::Unexpected(_) => false,
        }
    }

    /// Whether another attempt may succeed.
    pub(super) fn is_temporary(&self) -> bool {
        match self {
            // Only calls that may be repeated get here after a lost answer.
            AttemptFailure::Refused(refusal) => {
                refusal.retry_after.is_some() || refusal.code == ANSWER_LOST
            }
            AttemptFailure::Unreached(_)
            | AttemptFailure::Broken(_)
            | AttemptFailure::TimedOut(_) => true,
            AttemptFailure::Unexpected(_) | AttemptFailure::Unclear(_) => false,
        }
    }

    /// Whether the connection is of no more use.
    pub(super) const fn has_lost_connection(&self) -> bool {
        matches!(self, AttemptFailure::Unreached(_) | AttemptFailure::Broken(_))
    }

    /// Whether another server of the cluster may do what this one doesn't, though it can be reached.
    pub(super) fn may_succeed_elsewhere(&self) -> bool {
        match self {
            AttemptFailure::Refused(refusal) => {
                matches!(
                    &refusal.code[..],
                    "starting" | "closed" | "catching_up" | NO_LEADER | TAKES_NO_PART
                )
            }
            AttemptFailure::TimedOut(_) => true,
            _ => false,
        }
    }

    /// Whether the call may succeed at once over another connection: this one had ended before, or its server is of no
    /// use until a person mends it.
    pub(super) fn needs_another_connection(&self) -> bool {
        match self {
            AttemptFailure::Refused(refusal) => refusal.code == TAKES_NO_PART,
            AttemptFailure::Unreached(_) => true,
            _ => false,
        }
    }

    /// Returns the pause that the server asks for.
    pub(super) fn retry_after(&self) -> Option<Duration> {
        if let AttemptFailure::Refused(refusal) = self { refusal.retry_after } else { None }
    }

    pub(super) fn into_error(self, address: &str) -> ClientError {
        let address = address.to_owned();
        match self {
            AttemptFailure::Refused(refusal) => ClientError::Refused(Box::new(refusal)),
            AttemptFailure::Unreached(reason) | AttemptFailure::Broken(reason) => {
                ClientError::Unavailable { address, reason }
            }
            AttemptFailure::TimedOut(after) => ClientError::Deadline { address, after },
            AttemptFailure::Unexpected(reason) | AttemptFailure::Unclear(reason) => {
                ClientError::Protocol { address, reason }
            }
        }
    }
}

/// Whether this code means that the server did nothing.
const fn is_certain(code: Code) -> bool {
    matches!(
        code,
        Code::Unimplemented
            | Code::Unauthenticated
            | Code::PermissionDenied
            | Code::InvalidArgument
            | Code::NotFound
            | Code::OutOfRange
            | Code::FailedPrecondition
    )
}

fn refusal(status: &Status, info: ErrorInfo) -> Refusal {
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
        retry_after: status.get_details_retry_info().and_then(|retry| retry.retry_delay),
    }
}

fn message_too_large(status: &Status) -> Refusal {
    Refusal {
        code: "batch_too_large".to_owned(),
        message: format!("the server takes no message of this size: {}", status.message()),
        hint: "append the batch in parts".to_owned(),
        ..Refusal::default()
    }
}

/// Classifies a failure of the transport. A request was never sent if there was no connection, or if it was still
/// queued when the connection ended.
fn broken(status: &Status) -> AttemptFailure {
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
    if was_sent { AttemptFailure::Broken(reason) } else { AttemptFailure::Unreached(reason) }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use tonic_types::ErrorDetails;

    use super::*;

    fn refused(code: &str, retry_after: Option<Duration>) -> Status {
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
    fn a_refusal_keeps_the_details_of_the_servers_answer() {
        let AttemptFailure::Refused(refusal) =
            AttemptFailure::of(&refused("OFFSET_OUT_OF_RANGE", None))
        else {
            panic!("the server answered");
        };
        assert_eq!((&*refusal.code, &*refusal.hint), ("offset_out_of_range", "look"));
        assert_eq!(refusal.message, "no such offset");
        assert_eq!(refusal.numbers, [("lowest".to_owned(), 2), ("next".to_owned(), 5)]);
    }

    #[test]
    fn only_temporary_failures_are_tried_again() {
        let busy = AttemptFailure::of(&refused("BUSY", Some(Duration::from_secs(1))));
        assert!(busy.is_temporary() && !busy.is_uncertain());
        assert_eq!(busy.retry_after(), Some(Duration::from_secs(1)));
        assert!(!AttemptFailure::of(&refused("DAMAGED", None)).is_temporary());
        let not_there = AttemptFailure::of(&Status::unimplemented("no"));
        assert!(!not_there.is_temporary() && !not_there.is_uncertain());
        let panicked = AttemptFailure::of(&Status::internal("a mistake"));
        assert!(!panicked.is_temporary() && panicked.is_uncertain());
        let gone = AttemptFailure::of(&Status::unavailable("gone"));
        assert!(gone.is_temporary() && gone.is_uncertain());
    }

    #[test]
    fn a_request_that_was_never_sent_did_nothing() {
        let refused = std::io::Error::from(std::io::ErrorKind::ConnectionRefused);
        let failed =
            AttemptFailure::of(&Status::from_error(Box::new(ConnectError(refused.into()))));
        assert!(matches!(failed, AttemptFailure::Unreached(_)), "{failed:?}");
        let reset = std::io::Error::from(std::io::ErrorKind::ConnectionReset);
        assert!(AttemptFailure::of(&Status::from_error(Box::new(reset))).is_uncertain());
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
