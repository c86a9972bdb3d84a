//! Finds the rejection of an append in the status of its response, wherever that comes from, and logs it.

use std::sync::Arc;

use axum::body::Body;
use axum::response::Response;
use http_body_util::BodyExt;
use hyper::HeaderMap;
use tonic::{Code, Status};
use tonic_types::StatusExt;

use super::status::record_number;
use crate::error::StableCode;
use crate::server::caller::subject_of;
use crate::server::rejection_log::{ClientAddress, Rejection, RejectionLog};

/// A call that appends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AppendCall {
    /// An error is in the headers of its response.
    Unary,
    /// An error may be in the trailers, too.
    Stream,
}

impl AppendCall {
    pub(super) fn of(path: &str) -> Option<AppendCall> {
        let of_logs = || path.strip_prefix("/log.v1.Logs/Produce");
        match path.strip_prefix("/log.v1.Log/Produce").or_else(of_logs)? {
            "" | "Batch" => Some(AppendCall::Unary),
            "Stream" => Some(AppendCall::Stream),
            _ => None,
        }
    }

    /// Logs the status of the response if it is an error: now, or when the stream ends.
    pub(super) fn log_rejection(
        self,
        response: Response,
        client: Option<ClientAddress>,
        log: &Arc<RejectionLog>,
    ) -> Response {
        if let Some(rejection) = rejection_in(response.headers()) {
            log.warn(client, subject_of(&response), &rejection);
            return response;
        }
        if self == AppendCall::Unary {
            return response;
        }
        let log = log.clone();
        let subject = subject_of(&response).map(str::to_owned);
        response.map(|body| {
            Body::new(body.map_frame(move |frame| {
                if let Some(rejection) = frame.trailers_ref().and_then(rejection_in) {
                    log.warn(client, subject.as_deref(), &rejection);
                }
                frame
            }))
        })
    }
}

fn rejection_in(fields: &HeaderMap) -> Option<Rejection> {
    let status = Status::from_header_map(fields)?;
    let code = match (status.get_details_error_info(), status.code()) {
        (_, Code::Ok | Code::Cancelled) => return None,
        (Some(info), _) => StableCode::named(&info.reason.to_lowercase()),
        // tonic's own errors have no details.
        (None, Code::ResourceExhausted) => StableCode::MessageTooLong,
        (None, code) => StableCode::named(&format!("{code:?}").to_lowercase()),
    };
    Some(Rejection { code, reason: status.message().to_owned(), record: record_number(&status) })
}
