//! Errors of HTTP requests that occur before the log is used, each with its stable code.

use crate::error::StableCode;
use crate::security::AccessError;

/// Why a request fails before the log is used.
#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum RequestError {
    /// The body doesn't have the format that the method needs.
    #[error("the body is malformed: {reason}")]
    Malformed { reason: String, expected: &'static str },
    /// The body is over the limit.
    #[error("the body is over the limit of {max} bytes: nothing was appended")]
    BodyTooLarge { max: u64 },
    /// The body took too long to arrive.
    #[error("the body didn't arrive in time: nothing was appended")]
    BodyTooSlow,
    /// The client disconnected, or sent a body with invalid framing.
    #[error("the body ended early: nothing was appended")]
    BodyBroken,
    /// The bodies of other requests use all the memory for bodies.
    #[error("the memory for requests is full: nothing was appended")]
    Busy,
    /// The request's password wasn't checked.
    #[error("too many passwords are waiting to be checked: nothing was done")]
    TooManyLogins,
    /// The path exists, but doesn't support the method.
    #[error("{path} doesn't support the method {method}")]
    MethodNotAllowed { method: String, path: String, allow: String },
    /// There is no such path.
    #[error("there is nothing at {path}")]
    NoSuchPath { path: String },
    /// There is no such path on the port for probes.
    #[error("there is nothing at {path}: this port is for health checks and metrics")]
    NotForProbes { path: String },
    /// The path has no such parameter, so the client wants something that it wouldn't get.
    #[error("there is no parameter `{name}` here")]
    UnknownParameter { name: String, known: &'static [&'static str] },
    /// The value of a parameter is invalid.
    #[error("parameter `{name}`: {reason}")]
    BadParameter { name: &'static str, reason: String },
    /// The value of a header is invalid.
    #[error("header {name}: {reason}")]
    BadHeader { name: String, reason: String },
    /// The type, character set or compression of the body isn't supported.
    #[error("the body's type is not supported: {reason}")]
    UnsupportedMediaType { reason: String, expected: &'static str },
    /// The client accepts none of the available media types.
    #[error("the Accept header allows none of the available types")]
    NotAcceptable { offered: &'static [&'static str] },
    /// The range starts after the end of the value.
    #[error("the range is outside of the value, which has {length} bytes")]
    RangeNotSatisfiable { length: u64 },
    /// The body has more records than one batch may have.
    #[error("the body has more than {max} records: nothing was appended")]
    TooManyRecords { max: usize },
    /// The records of the body have more headers than one batch may have.
    #[error("the records have more than {max} headers: nothing was appended")]
    TooManyHeaders { max: usize },
    /// The request comes from a foreign web page.
    #[error("web pages from {origin} may not send requests")]
    ForeignOrigin { origin: String },
    /// The request names another host. A foreign page that uses DNS rebinding would do so.
    #[error("{host} is not the name of this server")]
    ForeignHost { host: String },
    /// The request has no valid credentials, or its caller lacks a permission.
    #[error(transparent)]
    Access(AccessError),
    /// The record before the requested offset isn't the one that the client has.
    #[error(
        "record {offset} is not the one that was read before: the log was restored, replaced, or lost its newest records"
    )]
    LogReplaced { offset: u64 },
    /// A handler panicked.
    #[error("internal error in the server")]
    Panicked,
}

impl RequestError {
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
