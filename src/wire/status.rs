//! Errors in gRPC statuses. `google.rpc.ErrorInfo` has their stable names, for programs.

use std::collections::HashMap;

use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt};

/// The domain of `google.rpc.ErrorInfo`.
pub(crate) const DOMAIN: &str = "proglog";

/// Creates a status with a stable code of proglog.
pub(crate) fn with_code(grpc: Code, code: &str, message: &str, hint: &str) -> Status {
    let details = details(code, HashMap::new(), message, hint);
    Status::with_error_details(grpc, message, details)
}

/// Creates the details of a status. `metadata` has the numbers in the message, and `hint` tells people what to do next.
pub(crate) fn details(
    code: &str,
    mut metadata: HashMap<String, String>,
    message: &str,
    hint: &str,
) -> ErrorDetails {
    metadata.insert("hint".to_owned(), hint.to_owned());
    let mut details = ErrorDetails::new();
    details.set_error_info(code.to_uppercase(), DOMAIN, metadata);
    details.set_localized_message("en", format!("{message}; {hint}"));
    details
}
