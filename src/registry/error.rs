//! The errors of the registry's API. The first three digits of a code are its HTTP status.

use serde_json::json;

use crate::error::StableCode;
use crate::security::AccessError;
use crate::service::ServiceError;

pub(super) const BAD_REQUEST: u32 = 400;
pub(super) const DENIED: u32 = 40301;
pub(super) const NO_SUBJECT: u32 = 40401;
pub(super) const NO_VERSION: u32 = 40402;
pub(super) const NO_SCHEMA: u32 = 40403;
pub(super) const SUBJECT_IS_DELETED: u32 = 40404;
pub(super) const SUBJECT_IS_LIVE: u32 = 40405;
pub(super) const VERSION_IS_DELETED: u32 = 40406;
pub(super) const VERSION_IS_LIVE: u32 = 40407;
pub(super) const NO_LEVEL: u32 = 40408;
pub(super) const NO_MODE: u32 = 40409;
pub(super) const INCOMPATIBLE: u32 = 409;
pub(super) const INVALID_SCHEMA: u32 = 42201;
pub(super) const INVALID_VERSION: u32 = 42202;
pub(super) const INVALID_LEVEL: u32 = 42203;
pub(super) const INVALID_MODE: u32 = 42204;
pub(super) const NOT_PERMITTED: u32 = 42205;
pub(super) const REFERENCED: u32 = 42206;
pub(super) const INVALID_SUBJECT: u32 = 42208;
pub(super) const STORE_FAILED: u32 = 50001;
pub(super) const TIMED_OUT: u32 = 50002;

/// Messages quote requests, which can be long.
const MAX_MESSAGE_BYTES: usize = 4000;

/// The errors of the topic after which a request is decided again.
const TRANSIENT: [StableCode; 8] = [
    StableCode::OffsetMismatch,
    StableCode::LogReplaced,
    StableCode::NoSuchLog,
    StableCode::NoSuchTopic,
    StableCode::TopicExists,
    StableCode::TopicPaused,
    StableCode::AnswerLost,
    StableCode::NoLeader,
];

pub(super) type Result<T> = std::result::Result<T, ApiError>;

#[derive(Debug)]
pub(crate) struct ApiError {
    code: u32,
    pub(super) message: String,
    pub(super) is_transient: bool,
}

impl ApiError {
    pub(super) fn new(code: u32, message: impl Into<String>) -> ApiError {
        let mut message = message.into();
        message.truncate(message.floor_char_boundary(MAX_MESSAGE_BYTES));
        ApiError { code, message, is_transient: false }
    }

    /// An error that the HTTP server has found.
    pub(crate) fn of_status(status: u16, message: &str) -> ApiError {
        let code = u32::from(status);
        ApiError::new(if matches!(status, 401 | 403) { code * 100 + 1 } else { code }, message)
    }

    pub(super) fn invalid_schema(cause: impl std::fmt::Display) -> ApiError {
        ApiError::new(INVALID_SCHEMA, format!("Invalid schema: {cause}"))
    }

    pub(super) fn no_subject(subject: &str) -> ApiError {
        ApiError::new(NO_SUBJECT, format!("Subject '{subject}' not found"))
    }

    pub(crate) const fn status(&self) -> u16 {
        (if self.code < 1000 { self.code } else { self.code / 100 }) as u16
    }

    pub(crate) fn body(&self) -> String {
        json!({"error_code": self.code, "message": self.message}).to_string()
    }
}

impl From<ServiceError> for ApiError {
    fn from(error: ServiceError) -> ApiError {
        if error.code == StableCode::RecordTooLarge
            && let Some((bytes, max)) = error.number("bytes").zip(error.number("max"))
        {
            return ApiError::invalid_schema(format!(
                "its record would have {bytes} bytes, and the limit is {max}; split it with references, or raise \
                 --max-record-bytes"
            ));
        }
        if error.code == StableCode::BatchTooLarge {
            let message = "The versions are too large for one change: delete them one by one";
            return ApiError::new(NOT_PERMITTED, message);
        }
        let message = format!("Can't use the topic _schemas: {error}; {}", error.hint());
        let is_transient = TRANSIENT.contains(&error.code);
        ApiError { is_transient, ..ApiError::new(STORE_FAILED, message) }
    }
}

impl From<AccessError> for ApiError {
    fn from(error: AccessError) -> ApiError {
        ApiError::new(DENIED, error.to_string())
    }
}
