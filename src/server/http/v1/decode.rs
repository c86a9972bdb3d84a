//! The parameter `decode`, which adds Avro, Protobuf and JSON Schema as JSON to the records of a response.

use std::sync::Arc;

use super::super::context::Context;
use super::super::query::Query;
use super::super::request_error::RequestError;
use crate::decoding::Embedding;
use crate::server::admission::Action;
use crate::service::Decoder;

/// `None` unless the request asks for decoded records.
pub(super) fn decoder(context: &Context, query: &Query) -> Result<Option<Decoder>, RequestError> {
    let Some(embedding) = query.get("decode", parse)?.flatten() else { return Ok(None) };
    let caller = context.caller.clone();
    Ok(Some(Decoder {
        schemas: Arc::clone(&context.app.schemas),
        log: context.name().clone(),
        may_consume: Arc::new(move |log| caller.may(log, Action::Consume)),
        embedding,
    }))
}

fn parse(text: &str) -> Result<Option<Embedding>, String> {
    match text {
        "true" => Ok(Some(Embedding::Json)),
        "text" => Ok(Some(Embedding::Text)),
        "false" => Ok(None),
        _ => Err(format!("`{text}` is none of true, text and false")),
    }
}
