//! Reads the small JSON documents of requests that aren't appends.

use axum::body::HttpBody;
use axum::extract::Request;
use bytes::Bytes;
use serde::Deserialize;

use super::super::coding::Coding;
use super::super::context::Context;
use super::super::query::Query;
use super::super::request_error::RequestError;
use super::body_type::{self, BodyType};
use crate::text::object::parse_object;

/// Reads the body, which is empty or has the type of JSON, and the query, which may have the `known` parameters.
pub(super) async fn read(
    context: &Context,
    request: Request,
    known: &'static [&'static str],
) -> Result<(Bytes, Query), RequestError> {
    let bodies = &context.app.bodies;
    // Browsers let any page send a POST, unless it has this type. Other methods always need a preflight request.
    let needs_type = request.method() == hyper::Method::POST || !request.body().is_end_stream();
    let checked = Query::of(&request, known).and_then(|query| {
        needs_type.then(|| BodyType::expect_document(request.headers())).transpose()?;
        Ok((query, Coding::of(request.headers())?))
    });
    let (query, coding) = match checked {
        Ok(checked) => checked,
        Err(error) => return Err(bodies.reject(request, error).await),
    };
    let body = coding.read_body(bodies, request.into()).await?;
    Ok((body_type::without_byte_order_mark(&body.into_bytes())?, query))
}

/// Parses an object. `expected` describes it, with an example.
pub(super) fn parse<'a, T: Deserialize<'a>>(
    document: &'a [u8],
    expected: &'static str,
) -> Result<T, RequestError> {
    parse_object(document, expected)
        .map_err(|error| RequestError::Malformed { reason: error.to_string(), expected })
}
