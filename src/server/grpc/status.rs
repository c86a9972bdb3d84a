//! Turns errors into gRPC statuses, with details for programs.

use std::time::Duration;

use tonic::Status;

use crate::error::StableCode;
use crate::security::AccessError;
use crate::server::changes::ChangeError;
use crate::service::ServiceError;
pub(super) use crate::wire::status::with_code;
use crate::wire::status::{details, with_details};

/// The status of an error of the log. Its `ErrorInfo` has the stable code and the numbers, `ResourceInfo` names what it
/// is about, `LocalizedMessage` says what to do next, and `RetryInfo` when to retry, if that may help.
pub(super) fn status(error: &ServiceError) -> Status {
    let parts = error.parts();
    let numbers = parts.numbers.iter().map(|(name, number)| (name.clone(), number.to_string()));
    let mut details = details(&error.code, numbers.collect(), &parts.message, &parts.hint);
    if let Some(resource) = &parts.resource {
        details.set_resource_info("", resource, "", "");
    }
    with_details(&error.code, &parts.message, details, parts.retry_after)
}

/// The status of a call that isn't allowed.
pub(super) fn of_denial(denial: &AccessError) -> Status {
    with_code(&denial.code(), &denial.to_string(), denial.hint())
}

impl From<ServiceError> for Status {
    fn from(error: ServiceError) -> Status {
        status(&error)
    }
}

impl From<AccessError> for Status {
    fn from(denial: AccessError) -> Status {
        of_denial(&denial)
    }
}

impl From<ChangeError> for Status {
    fn from(error: ChangeError) -> Status {
        match error {
            ChangeError::Denied(denial) => of_denial(&denial),
            ChangeError::Failed(error) => status(&error),
        }
    }
}

/// The trailer with the number of the record, from 1, for which an append is rejected.
const RECORD: &str = "proglog-record";

/// Names the record of a request, or of a stream of requests, that a status is about.
pub(super) fn with_record_number(mut status: Status, number: u64) -> Status {
    status.metadata_mut().insert(RECORD, number.into());
    status
}

pub(super) fn record_number(status: &Status) -> Option<u64> {
    status.metadata().get(RECORD)?.to_str().ok()?.parse().ok()
}

/// The status of a message that didn't arrive in time.
pub(super) fn too_slow(limit: Duration) -> Status {
    let message = format!("the message took longer than {limit:?} to arrive");
    with_code(&StableCode::TooSlow, &message, "send it all at once")
}

/// The status of a call whose password wasn't checked. Clients retry it.
pub(super) fn too_many_logins() -> Status {
    let message = "too many passwords are waiting to be checked: nothing was done";
    with_code(&StableCode::Busy, message, "retry shortly")
}

/// The status of a call that has a second message although its method takes only one.
pub(super) fn too_many_messages() -> Status {
    let message = "the call has several messages, but its method takes one: nothing was done";
    let hint = "make a call for each message, or use ProduceBatch or ProduceStream for records";
    with_code(&StableCode::TooManyMessages, message, hint)
}

/// The status of a message that is too long for its method.
pub(super) fn too_long(n_bytes: usize, max: usize) -> Status {
    let message =
        format!("the message has {n_bytes} bytes, over the limit of {max} for this method");
    with_code(&StableCode::MessageTooLong, &message, "send a shorter one")
}

#[cfg(test)]
mod tests {
    use tonic::Code;
    use tonic_types::StatusExt;

    use super::*;
    use crate::log::LogError;
    use crate::service::Offset;

    #[test]
    fn the_valid_range_is_in_the_details_and_in_the_message() {
        let offset = Offset(9);
        let lowest = Offset(2);
        let status =
            status(&ServiceError::from(LogError::OutOfRange { offset, lowest, next: Offset(5) }));
        assert_eq!(status.code(), Code::OutOfRange);
        let info = status.get_details_error_info().expect("details");
        assert_eq!((&*info.reason, &*info.domain), ("OFFSET_OUT_OF_RANGE", "proglog"));
        assert_eq!((&*info.metadata["lowest"], &*info.metadata["next"]), ("2", "5"));
        let message = status.get_details_localized_message().expect("a message");
        assert!(message.message.contains("ask for an offset"), "{}", message.message);
        assert!(status.get_details_retry_info().is_none());
    }

    #[test]
    fn a_temporary_error_says_when_to_retry() {
        let busy = status(&ServiceError::busy(1));
        assert_eq!(busy.code(), Code::ResourceExhausted);
        let retry = busy.get_details_retry_info().expect("a time");
        assert_eq!(retry.retry_delay, Some(Duration::from_secs(1)));
    }
}
