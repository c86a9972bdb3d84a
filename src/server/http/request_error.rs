//! Errors of HTTP requests that occur before the log is used, each with its stable code.

use crate::error::StableCode;
use crate::security::AccessError;

/// Why a request fails before the log is used.
#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum RequestError {
    #[error("the body is malformed: {reason}")]
    Malformed { reason: String, expected: &'static str },
    #[error("the body is over the limit of {max} bytes: nothing was appended")]
    BodyTooLarge { max: u64 },
    #[error("the body didn't arrive in time: nothing was appended")]
    BodyTooSlow,
    /// The client disconnected, or sent a body with invalid framing.
    #[error("the body ended early: nothing was appended")]
    BodyBroken,
    /// The bodies of other requests use all the memory for bodies.
    #[error("the memory for requests is full: nothing was appended")]
    Busy,
    #[error("too many passwords are waiting to be checked: nothing was done")]
    TooManyLogins,
    #[error("{path} doesn't support the method {method}")]
    MethodNotAllowed { method: String, path: String, allow: String },
    #[error("there is nothing at {path}")]
    NoSuchPath { path: String },
    #[error("there is nothing at {path}: this port is for health checks and metrics")]
    NotForProbes { path: String },
    /// The path has no such parameter, so the client wants something that it wouldn't get.
    #[error("there is no parameter `{name}` here")]
    UnknownParameter { name: String, known: &'static [&'static str] },
    #[error("parameter `{name}`: {reason}")]
    BadParameter { name: &'static str, reason: String },
    #[error("header {name}: {reason}")]
    BadHeader { name: String, reason: String },
    /// The type, character set or compression of the body isn't supported.
    #[error("the body's type is not supported: {reason}")]
    UnsupportedMediaType { reason: String, expected: &'static str },
    #[error("the Accept header allows none of the available types")]
    NotAcceptable { offered: &'static [&'static str] },
    /// The range starts after the end of the value.
    #[error("the range is outside of the value, which has {length} bytes")]
    RangeNotSatisfiable { length: u64 },
    #[error("the body has more than {max} records: nothing was appended")]
    TooManyRecords { max: usize },
    #[error("the records have more than {max} headers: nothing was appended")]
    TooManyHeaders { max: usize },
    #[error("web pages from {origin} may not send requests")]
    ForeignOrigin { origin: String },
    /// The request names another host. A foreign page that uses DNS rebinding would do so.
    #[error("{host} is not the name of this server")]
    ForeignHost { host: String },
    /// The request has no valid credentials, or its caller lacks a permission.
    #[error(transparent)]
    Access(AccessError),
    #[error(
        "record {offset} is not the one that was read before: the log was restored, replaced, or lost its newest records"
    )]
    LogReplaced { offset: u64 },
    /// A handler panicked.
    #[error("internal error in the server")]
    Panicked,
}

impl RequestError {
    pub(super) fn bad_header(name: &str, reason: &str) -> RequestError {
        RequestError::BadHeader { name: name.to_owned(), reason: reason.to_owned() }
    }

    pub(super) const fn code(&self) -> StableCode {
        match self {
            RequestError::Malformed { .. } => StableCode::MalformedBody,
            RequestError::BodyTooLarge { .. } => StableCode::BodyTooLarge,
            RequestError::BodyTooSlow => StableCode::BodyTooSlow,
            RequestError::BodyBroken => StableCode::BodyBroken,
            RequestError::Busy | RequestError::TooManyLogins => StableCode::Busy,
            RequestError::MethodNotAllowed { .. } => StableCode::MethodNotAllowed,
            RequestError::NoSuchPath { .. } | RequestError::NotForProbes { .. } => {
                StableCode::NoSuchPath
            }
            RequestError::UnknownParameter { .. } => StableCode::UnknownParameter,
            RequestError::BadParameter { .. } => StableCode::BadParameter,
            RequestError::BadHeader { .. } => StableCode::BadHeader,
            RequestError::UnsupportedMediaType { .. } => StableCode::UnsupportedMediaType,
            RequestError::NotAcceptable { .. } => StableCode::NotAcceptable,
            RequestError::RangeNotSatisfiable { .. } => StableCode::RangeNotSatisfiable,
            RequestError::TooManyRecords { .. } | RequestError::TooManyHeaders { .. } => {
                StableCode::BatchTooLarge
            }
            RequestError::ForeignOrigin { .. } => StableCode::ForeignOrigin,
            RequestError::ForeignHost { .. } => StableCode::ForeignHost,
            RequestError::Access(error) => error.code(),
            RequestError::LogReplaced { .. } => StableCode::LogReplaced,
            RequestError::Panicked => StableCode::Internal,
        }
    }

    pub(super) fn hint(&self) -> String {
        match self {
            RequestError::Malformed { expected, .. } => format!("send {expected}"),
            RequestError::Busy | RequestError::TooManyLogins => "retry shortly".into(),
            RequestError::MethodNotAllowed { allow, .. } => format!("use {allow}"),
            RequestError::NotForProbes { .. } => {
                "use /livez, /startupz, /readyz or /metrics; records are at the port of --http-addr"
                    .into()
            }
            RequestError::UnknownParameter { known: [], .. } => "leave out the query".into(),
            RequestError::UnknownParameter { known, .. } => format!("use {}", known.join(", ")),
            RequestError::UnsupportedMediaType { expected, .. } => format!("send {expected}"),
            RequestError::NotAcceptable { offered } => format!("accept {}", offered.join(", ")),
            RequestError::Access(error) => error.hint().into(),
            RequestError::TooManyRecords { .. } | RequestError::TooManyHeaders { .. } => {
                "append the records in several batches".into()
            }
            RequestError::LogReplaced { .. } => {
                "check what the log holds now, then read again from the offset that you need".into()
            }
            RequestError::Panicked => "see the server's log, and please report it".into(),
            _ => self.code().row().hint.into(),
        }
    }
}
