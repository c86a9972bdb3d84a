//! Errors of HTTP requests that occur before the log is used, each with its stable code, its status and a hint.

use hyper::StatusCode;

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
    pub(super) const fn code(&self) -> &'static str {
        match self {
            RequestError::Malformed { .. } => "malformed_body",
            RequestError::BodyTooLarge { .. } => "body_too_large",
            RequestError::BodyTooSlow => "body_too_slow",
            RequestError::BodyBroken => "body_broken",
            RequestError::Busy | RequestError::TooManyLogins => "busy",
            RequestError::MethodNotAllowed { .. } => "method_not_allowed",
            RequestError::NoSuchPath { .. } | RequestError::NotForProbes { .. } => "no_such_path",
            RequestError::UnknownParameter { .. } => "unknown_parameter",
            RequestError::BadParameter { .. } => "bad_parameter",
            RequestError::BadHeader { .. } => "bad_header",
            RequestError::UnsupportedMediaType { .. } => "unsupported_media_type",
            RequestError::NotAcceptable { .. } => "not_acceptable",
            RequestError::RangeNotSatisfiable { .. } => "range_not_satisfiable",
            RequestError::TooManyRecords { .. } | RequestError::TooManyHeaders { .. } => {
                "batch_too_large"
            }
            RequestError::ForeignOrigin { .. } => "foreign_origin",
            RequestError::ForeignHost { .. } => "foreign_host",
            RequestError::Access(AccessError::Unauthenticated(_)) => "unauthenticated",
            RequestError::Access(AccessError::Denied { .. }) => "permission_denied",
            RequestError::Access(AccessError::Untrusted) => "access_unconfirmed",
            RequestError::LogReplaced { .. } => "log_replaced",
            RequestError::Panicked => "internal",
        }
    }

    pub(super) const fn status(&self) -> StatusCode {
        match self {
            // Error `malformed_body`: The body is missing, or doesn't match its Content-Type. The message names the
            // line or record.
            // Error `body_broken`: The body ended before it was complete.
            // Error `unknown_parameter`: A query parameter is unknown.
            // Error `bad_parameter`: The value of a parameter is invalid.
            // Error `bad_header`: The value of a header is invalid.
            RequestError::Malformed { .. }
            | RequestError::BodyBroken
            | RequestError::UnknownParameter { .. }
            | RequestError::BadParameter { .. }
            | RequestError::BadHeader { .. } => StatusCode::BAD_REQUEST,
            // Error `body_too_large`: The body exceeds its limit, which the message names.
            RequestError::BodyTooLarge { .. }
            | RequestError::TooManyRecords { .. }
            | RequestError::TooManyHeaders { .. } => StatusCode::PAYLOAD_TOO_LARGE,
            // Error `unsupported_media_type`: The Content-Type, the charset or the Content-Encoding isn't supported.
            RequestError::UnsupportedMediaType { .. } => StatusCode::UNSUPPORTED_MEDIA_TYPE,
            // Error `not_acceptable`: The Accept header allows none of the available formats.
            RequestError::NotAcceptable { .. } => StatusCode::NOT_ACCEPTABLE,
            // Error `range_not_satisfiable`: The requested range of bytes begins after the end of the value.
            RequestError::RangeNotSatisfiable { .. } => StatusCode::RANGE_NOT_SATISFIABLE,
            RequestError::LogReplaced { .. } => StatusCode::CONFLICT,
            // Error `body_too_slow`: The body took longer to arrive than `--body-timeout`.
            RequestError::BodyTooSlow => StatusCode::REQUEST_TIMEOUT,
            RequestError::Busy | RequestError::TooManyLogins => StatusCode::SERVICE_UNAVAILABLE,
            // Error `method_not_allowed`: The path doesn't support this method. The header `Allow` lists those that it
            // does.
            RequestError::MethodNotAllowed { .. } => StatusCode::METHOD_NOT_ALLOWED,
            // Error `no_such_path`: There is nothing at this path.
            RequestError::NoSuchPath { .. } | RequestError::NotForProbes { .. } => {
                StatusCode::NOT_FOUND
            }
            // Error `unauthenticated`: The caller needs a valid password, token or client certificate.
            RequestError::Access(AccessError::Unauthenticated(_)) => StatusCode::UNAUTHORIZED,
            // Error `foreign_origin`: A browser sent the request from another origin. See
            // docs/security.md#cors-and-dns-rebinding.
            // Error `foreign_host`: A browser sent the request to an unknown host name. See
            // docs/security.md#cors-and-dns-rebinding.
            // Error `permission_denied`: The ACL doesn't allow the caller to do this. The message names the action and
            // the object.
            RequestError::ForeignOrigin { .. }
            | RequestError::ForeignHost { .. }
            | RequestError::Access(AccessError::Denied { .. }) => StatusCode::FORBIDDEN,
            // Error `access_unconfirmed`: Only stored rules or users could allow the request, and this node can't
            // confirm that its copy of them is current. Nothing was done, so retry, or ask another node.
            RequestError::Access(AccessError::Untrusted) => StatusCode::SERVICE_UNAVAILABLE,
            RequestError::Panicked => StatusCode::INTERNAL_SERVER_ERROR,
        }
    }

    pub(super) fn hint(&self) -> String {
        match self {
            RequestError::Malformed { expected, .. } => format!("send {expected}"),
            RequestError::BodyTooLarge { .. } => {
                "send fewer records at a time; a single longer record needs a greater --max-record-bytes".into()
            }
            RequestError::BodyTooSlow => "retry, and send it without pauses".into(),
            RequestError::BodyBroken => "send it again, with the length that its header announces".into(),
            RequestError::Busy | RequestError::TooManyLogins => "retry shortly".into(),
            RequestError::MethodNotAllowed { allow, .. } => format!("use {allow}"),
            RequestError::NoSuchPath { .. } => {
                "/v1/records appends and reads records, /v1/log describes the log, /openapi.json describes all paths".into()
            }
            RequestError::NotForProbes { .. } => {
                "use /livez, /startupz, /readyz or /metrics; records are at the port of --http-addr".into()
            }
            RequestError::UnknownParameter { known: [], .. } => "leave out the query".into(),
            RequestError::UnknownParameter { known, .. } => format!("use {}", known.join(", ")),
            RequestError::BadParameter { .. } => "see /openapi.json for its valid values".into(),
            RequestError::BadHeader { .. } => "correct the header, or leave it out".into(),
            RequestError::UnsupportedMediaType { expected, .. } => format!("send {expected}"),
            RequestError::NotAcceptable { offered } => format!("accept {}", offered.join(", ")),
            RequestError::RangeNotSatisfiable { .. } => "ask for a range within the value".into(),
            RequestError::ForeignOrigin { .. } => {
                "leave out `Origin` if the client is no browser, or start the server with --http-origin for this page".into()
            }
            RequestError::ForeignHost { .. } => {
                "use the server's address or localhost, or start the server with --http-name for this name".into()
            }
            RequestError::Access(error) => error.hint().into(),
            RequestError::TooManyRecords { .. } | RequestError::TooManyHeaders { .. } => "append the records in several batches".into(),
            RequestError::LogReplaced { .. } => "check what the log holds now, then read again from the offset that you need".into(),
            RequestError::Panicked => "see the server's log, and please report it".into(),
        }
    }
}
