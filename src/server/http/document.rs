//! A JSON document as a response.

use axum::response::{IntoResponse, Response};
use hyper::header::CONTENT_TYPE;
use serde::Serialize;

use super::accept::JSON;
use crate::service::ServiceError;

/// The document ends with a line end, for people at a terminal.
pub(super) fn document(content: &impl Serialize) -> Result<Response, ServiceError> {
    let mut document = serde_json::to_vec(content).map_err(ServiceError::internal)?;
    document.push(b'\n');
    Ok(([(CONTENT_TYPE, JSON)], document).into_response())
}
