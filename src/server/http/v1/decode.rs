//! The parameter `decode`, which adds Avro, Protobuf and JSON Schema as JSON to the records of a response.

use std::sync::Arc;

use super::super::context::Context;
use super::super::query::Query;
use super::super::request_error::RequestError;
use crate::decoding::{Embedding, Style};
use crate::server::admission::Need;
use crate::service::Decoder;

/// `None` unless the request asks for decoded records. The parameters of the style imply `decode=true`.
pub(super) fn decoder(context: &Context, query: &Query) -> Result<Option<Decoder>, RequestError> {
    let style = Style {
        prints_defaults: query.flag("print_defaults")?,
        has_debezium_types: query.flag("debezium_types")?,
        is_searched: ["grep", "key"].into_iter().any(|name| query.bytes(name).next().is_some()),
    };
    let implied = (style.prints_defaults || style.has_debezium_types).then_some(Embedding::Json);
    let Some(embedding) = query.get("decode", parse)?.unwrap_or(implied) else { return Ok(None) };
    let caller = context.caller.clone();
    Ok(Some(Decoder {
        schemas: Arc::clone(&context.app.schemas),
        log: context.name().clone(),
        may_consume: Arc::new(move |log| caller.surely_may(log, Need::Read)),
        style,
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
