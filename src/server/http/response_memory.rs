//! Counts every response towards the budget for responses, until its bytes are sent.
//!
//! Handlers that read records reserve their memory themselves, and may wait for it; a stream does so for each chunk. Any
//! other response is counted when it is complete, and is rejected if there is no memory. A read then gets `busy`, and a
//! change `answer_lost`, since it may have been made.

use axum::body::{Body, HttpBody};
use axum::response::{IntoResponse, Response};
use futures_util::FutureExt;
use http_body_util::BodyExt;
use hyper::Method;

use super::problem::Problem;
use crate::server::limits::response_budget::{MAX_SMALL_BYTES, ResponseBudget};
use crate::service::ServiceError;

/// Marks a response whose handler has reserved its memory.
#[derive(Clone, Copy, Debug)]
struct Reserved;

/// Keeps a response whose memory is reserved from being counted twice.
pub(super) fn mark_reserved(response: &mut Response) {
    // An extension takes three allocations.
    if is_large(response) {
        response.extensions_mut().insert(Reserved);
    }
}

/// Reserves the memory of a response, unless its handler has.
pub(super) fn count(budget: &ResponseBudget, method: &Method, response: Response) -> Response {
    if !is_large(&response) || response.extensions().get::<Reserved>().is_some() {
        return response;
    }
    let (head, body) = response.into_parts();
    let counted = match body.collect().now_or_never() {
        Some(Ok(collected)) => {
            let bytes = collected.to_bytes();
            budget.try_reserve(None, bytes.len()).map(|reservation| reservation.attach_to(bytes))
        }
        _ => Err(ServiceError::internal("a body with a length isn't ready")),
    };
    match counted {
        Ok(bytes) => Response::from_parts(head, Body::from(bytes)),
        Err(error) if method.is_safe() => Problem::from(error).into_response(),
        Err(_) => Problem::from(ServiceError::answer_lost()).into_response(),
    }
}

fn is_large(response: &Response) -> bool {
    response.body().size_hint().exact().is_some_and(|n_bytes| n_bytes > MAX_SMALL_BYTES as u64)
}

#[cfg(test)]
mod tests;
