//! `GET /v1/records/{offset}`: one record, as JSON or as its bytes.

use axum::extract::Request;
use axum::response::Response;
use bytes::Bytes;
use percent_encoding::percent_decode_str;

use super::super::accept::{self, BYTES, JSON};
use super::super::context::{Context, note_offset};
use super::super::problem::Problem;
use super::super::query::{Query, number, truth};
use super::super::request_error::RequestError;
use super::super::response_memory::mark_reserved;
use super::chunk::write_record;
use super::decode::decoder;
use super::entity::Entity;
use crate::service::{DecodedFields, Decoder, Offset, Record, ServiceError};

const OFFERED: &[&str] = &[JSON, BYTES];

/// Read one record
///
/// Caches may keep a record, and revalidate it by its entity tag. The raw value can be read in ranges.
#[utoipa::path(
    method(get, head),
    path = "/v1/records/{offset}",
    tag = "records",
    params(
        ("offset" = u64, Path, description = "The record's offset"),
        ("tags" = Option<bool>, Query, description = "Give the record its `tag`"),
        ("decode" = Option<String>, Query, description = "true adds `decoded` to records of Avro, Protobuf and JSON Schema; text does the same, with the JSON as a string"),
        ("print_defaults" = Option<bool>, Query, description = "Decode, and include Protobuf's fields that have their default"),
        ("debezium_types" = Option<bool>, Query, description = "Decode, and write Debezium's dates, times and decimals as text"),
        ("If-None-Match" = Option<String>, Header, description = "The entity tag of the record that the client has"),
        ("Range" = Option<String>, Header, description = "A range of the raw value, such as bytes=0-99; a request for several ranges gets the whole value"),
        ("If-Range" = Option<String>, Header, description = "The entity tag of the value that the client has a part of"),
    ),
    responses(
        (status = 200, description = "The record", content(
            (crate::server::http::schemas::JsonRecord = "application/json"),
            (crate::server::http::schemas::RawBytes = "application/octet-stream"),
        )),
        (status = 206, description = "A part of the value", body = crate::server::http::schemas::RawBytes, content_type = "application/octet-stream"),
        (status = 304, description = "The record of the client is still valid"),
        (status = 400, description = "The offset is not a number"),
        (status = 406, description = "Neither format is acceptable"),
        (status = 410, description = "The record was removed or lost, or its transaction was aborted"),
        (status = 416, description = "The offset is past the end of the log or behind an open transaction, or the range is past the end of the value"),
        (status = 500, description = "The record is corrupt"),
    ),
)]
pub(super) async fn single(context: Context, request: Request) -> Result<Response, Problem> {
    let query = Query::of(&request, &["tags", "decode", "print_defaults", "debezium_types"])?;
    let has_tags = query.get("tags", truth)? == Some(true);
    let decoder = &decoder(&context, &query)?;
    let offset = offset(request.uri().path())?;
    let media_type = accept::choose(request.headers(), OFFERED)?;
    let write = |record: Record| async move {
        match media_type {
            BYTES => Ok(record.value),
            _ => object(&record, has_tags, decoder.as_ref()).await,
        }
    };
    let (bytes, timestamp_us) = context.app.read(&context.log().await?, offset, write).await?;
    let entity = Entity { media_type, bytes, timestamp_us: timestamp_us.unwrap_or_default() };
    let mut response = entity.respond(request.method(), request.headers())?;
    note_offset(&mut response, offset);
    mark_reserved(&mut response);
    Ok(response)
}

async fn object(
    record: &Record,
    has_tags: bool,
    decoder: Option<&Decoder>,
) -> Result<Bytes, ServiceError> {
    let mut decoded = DecodedFields::new();
    if let Some(decoder) = decoder {
        decoded.insert(record.offset, decoder.field_of(record).await?);
    }
    let mut object = Vec::with_capacity(record.value.len() + 128);
    write_record(record, has_tags, &decoded, &mut object)?;
    object.push(b'\n');
    Ok(object.into())
}

fn offset(path: &str) -> Result<Offset, RequestError> {
    let name = path.rsplit('/').next().unwrap_or_default();
    let offset = number(&percent_decode_str(name).decode_utf8_lossy()).map(Offset);
    offset.map_err(|reason| RequestError::BadParameter { name: "offset", reason })
}
