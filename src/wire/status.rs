//! Errors in gRPC statuses. `google.rpc.ErrorInfo` has their stable names, for programs.

use std::collections::HashMap;
use std::time::Duration;

use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt};

use crate::error::StableCode;

/// The domain of `google.rpc.ErrorInfo`.
pub(crate) const DOMAIN: &str = "proglog";

/// Creates the status of an error. Its gRPC status and the time for a retry come from the table of codes.
pub(crate) fn with_code(code: &StableCode, message: &str, hint: &str) -> Status {
    let details = details(code, HashMap::new(), message, hint);
    with_details(code, message, details, code.row().retry_after)
}

/// Like [`with_code`], for an error with further details.
pub(crate) fn with_details(
    code: &StableCode,
    message: &str,
    mut details: ErrorDetails,
    retry_after: Option<u32>,
) -> Status {
    if let Some(seconds) = retry_after {
        details.set_retry_info(Some(Duration::from_secs(seconds.into())));
    }
    let grpc = code.row().grpc.map_or(Code::Internal, |status| Code::from_i32(status as i32));
    Status::with_error_details(grpc, message, details)
}

/// Creates the details of a status. `metadata` has the numbers in the message, and `hint` tells people what to do next.
pub(crate) fn details(
    code: &StableCode,
    mut metadata: HashMap<String, String>,
    message: &str,
    hint: &str,
) -> ErrorDetails {
    metadata.insert("hint".to_owned(), hint.to_owned());
    let mut details = ErrorDetails::new();
    details.set_error_info(code.name().to_uppercase(), DOMAIN, metadata);
    details.set_localized_message("en", format!("{message}; {hint}"));
    details
}
