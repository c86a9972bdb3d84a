//! Turns errors into responses: problem documents (RFC 9457) with a stable code, a message, and a hint what to do next.

use std::collections::BTreeMap;

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use hyper::StatusCode;
use hyper::header::{
    ALLOW, CONTENT_RANGE, CONTENT_TYPE, HeaderName, HeaderValue, RETRY_AFTER, WWW_AUTHENTICATE,
};
use serde::Serialize;
use utoipa::ToSchema;

use super::request_error::RequestError;
use crate::error::StableCode;
use crate::log::{CatalogError, LogError};
use crate::security::AccessError;
use crate::server::admission::Denial;
use crate::server::changes::ChangeError;
use crate::server::limits::record_check::InvalidRecord;
use crate::server::rejection_log::Rejection;
use crate::service::ServiceError;

/// The field with the number of the offending record.
const RECORD: &str = "record";

/// A problem document. Its type is the default, `about:blank`, so its title is the status's reason phrase. The `code`
/// tells the kinds of errors apart.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub(super) struct Problem {
    /// Always `about:blank`.
    r#type: &'static str,
    /// The name of the status.
    title: &'static str,
    /// The status of the response.
    status: u16,
    /// The error message, for people.
    detail: String,
    /// The error code, for programs. The code of an error never changes.
    #[schema(value_type = String)]
    code: StableCode,
    /// A hint on what to do next, for people.
    hint: String,
    /// The numbers in the detail by name, such as `offset`, `lowest` and `next`.
    #[serde(flatten)]
    numbers: BTreeMap<String, u64>,
    /// After a request to a topic has failed in one partition: what the other partitions have done.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Vec<Object>>)]
    partitions: Option<serde_json::Value>,
    /// The partitions that may have stored their records of such a request, although they have failed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    unknown_partitions: Vec<u32>,
    /// For `partitioner_mismatch`: the partitioner that fits the topic's keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    partitioner: Option<&'static str>,
    #[serde(skip)]
    header: Option<(HeaderName, HeaderValue)>,
}

impl Problem {
    fn new(code: StableCode, detail: String, hint: String, retry_after: Option<u32>) -> Problem {
        let status = code.row().http.and_then(|status| StatusCode::from_u16(status).ok());
        let status = status.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        Problem {
            r#type: "about:blank",
            title: status.canonical_reason().unwrap_or("Error"),
            status: status.as_u16(),
            detail,
            code,
            hint,
            numbers: BTreeMap::new(),
            partitions: None,
            unknown_partitions: Vec::new(),
            partitioner: None,
            header: retry_after.map(|seconds| (RETRY_AFTER, HeaderValue::from(seconds))),
        }
    }

    /// The problem for a client of the Go original, which expects 404 for an offset out of range. It takes that for the
    /// end of the log, so a lost record keeps another status.
    pub(super) fn for_original_api(error: ServiceError) -> Problem {
        let is_out_of_range = error.code == StableCode::OffsetOutOfRange;
        let problem = Problem::from(error);
        if is_out_of_range { problem.with_status(StatusCode::NOT_FOUND) } else { problem }
    }

    /// The problem of a batch of `n_records`, one of which is invalid.
    pub(super) fn of_record(invalid: InvalidRecord, n_records: usize) -> Problem {
        let InvalidRecord { number, error } = invalid;
        let mut problem = Problem::from(error);
        if n_records > 1 {
            problem.detail.insert_str(0, &format!("record {number}: "));
            problem.numbers.insert(RECORD.to_owned(), number);
        }
        problem
    }

    /// The problem of one partition of a topic.
    pub(super) fn in_partition(error: ServiceError, partition: u32) -> Problem {
        let mut problem = Problem::from(error);
        problem.detail.insert_str(0, &format!("in partition {partition}: "));
        problem.numbers.insert("partition".to_owned(), partition.into());
        problem
    }

    /// The problem of a change of a topic that has failed in this partition. `done` lists what others have done.
    pub(super) fn of_partition(
        error: ServiceError,
        partition: u32,
        done: &[impl Serialize],
        unknown: Vec<u32>,
    ) -> Problem {
        let mut problem = Problem::in_partition(error, partition);
        if !done.is_empty() {
            let start = "the request has succeeded only in the listed `partitions`; ";
            problem.detail.insert_str(0, start);
        }
        // `Retry-After` would promise that nothing was done.
        if !done.is_empty() || !unknown.is_empty() {
            problem.header = None;
        }
        let partitions = serde_json::to_value(done).ok();
        Problem { partitions, unknown_partitions: unknown, ..problem }
    }

    fn with_status(mut self, status: StatusCode) -> Problem {
        self.status = status.as_u16();
        self.title = status.canonical_reason().unwrap_or("Error");
        self
    }

    /// Changes the status of transient errors to 503, for clients that retry few other statuses.
    pub(super) fn retryable(self) -> Problem {
        let passes = matches!(self.status, 408 | 507);
        if passes { self.with_status(StatusCode::SERVICE_UNAVAILABLE) } else { self }
    }

    /// The problem of a server that isn't ready. Its status is always 503, even if an append would get another one.
    pub(super) fn not_ready(refusal: ServiceError) -> Problem {
        let mut problem = Problem::from(refusal).with_status(StatusCode::SERVICE_UNAVAILABLE);
        problem.detail.insert_str(0, "not ready: ");
        problem
    }

    /// Offers Basic authentication, too, if this problem asks for credentials. Some clients send a password only then.
    pub(super) fn offer_basic(&mut self) {
        if self.status == StatusCode::UNAUTHORIZED {
            let challenges = r#"Basic realm="proglog", charset="UTF-8", Bearer"#;
            self.header = Some((WWW_AUTHENTICATE, HeaderValue::from_static(challenges)));
        }
    }

    /// Removes the details, for callers without credentials.
    pub(super) fn brief(mut self) -> Problem {
        self.detail = "not ready".to_owned();
        self.hint = "see the server's log".to_owned();
        self.numbers.clear();
        self
    }
}

impl From<ServiceError> for Problem {
    fn from(error: ServiceError) -> Problem {
        let parts = error.parts();
        let hint = parts.hint.to_string();
        let mut problem =
            Problem::new(error.code.clone(), parts.message.clone(), hint, parts.retry_after);
        problem.numbers = parts.numbers.iter().cloned().collect();
        if let Some(LogError::Catalog(CatalogError::PartitionerMismatch { fits, .. })) = parts.cause
        {
            problem.partitioner = Some(fits);
        }
        // An offset below the log is gone, whereas one above it isn't there yet.
        if error.removed_before().is_some() {
            problem.with_status(StatusCode::GONE)
        } else {
            problem
        }
    }
}

impl From<CatalogError> for Problem {
    fn from(error: CatalogError) -> Problem {
        ServiceError::from(error).into()
    }
}

impl From<RequestError> for Problem {
    fn from(error: RequestError) -> Problem {
        let code = error.code();
        let retry_after = code.row().retry_after;
        let mut problem = Problem::new(code, error.to_string(), error.hint(), retry_after);
        problem.header = match error {
            RequestError::MethodNotAllowed { allow, .. } => {
                HeaderValue::try_from(allow).ok().map(|allow| (ALLOW, allow))
            }
            RequestError::Access(AccessError::Unauthenticated(_)) => {
                Some((WWW_AUTHENTICATE, HeaderValue::from_static("Bearer")))
            }
            RequestError::RangeNotSatisfiable { length } => {
                let range = HeaderValue::try_from(format!("bytes */{length}")).ok();
                range.map(|range| (CONTENT_RANGE, range))
            }
            _ => problem.header.take(),
        };
        problem
    }
}

impl From<AccessError> for Problem {
    fn from(error: AccessError) -> Problem {
        RequestError::Access(error).into()
    }
}

impl From<ChangeError> for Problem {
    fn from(error: ChangeError) -> Problem {
        match error {
            ChangeError::Denied(denial) => denial.into(),
            ChangeError::Failed(error) => error.into(),
        }
    }
}

impl From<Denial> for Problem {
    fn from(denial: Denial) -> Problem {
        match denial {
            Denial::Refused(refusal) => refusal.into(),
            Denial::BadName(error) => error.into(),
            Denial::Busy => RequestError::TooManyLogins.into(),
        }
    }
}

impl IntoResponse for Box<Problem> {
    fn into_response(self) -> Response {
        (*self).into_response()
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let mut document = serde_json::to_vec(&self).unwrap_or_default();
        document.push(b'\n');
        let mut response = Response::new(Body::from(document));
        *response.status_mut() =
            StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/problem+json"));
        if let Some((name, value)) = self.header {
            headers.insert(name, value);
        }
        let record = self.numbers.get(RECORD).copied();
        let rejection = Rejection { code: self.code, reason: self.detail, record };
        response.extensions_mut().insert(rejection);
        response
    }
}
