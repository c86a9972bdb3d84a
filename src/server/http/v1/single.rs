//! `GET /v1/records/{offset}`: one record, as JSON or as its bytes.

use axum::body::Body;
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use crc_fast::CrcAlgorithm;
use http_range_header::{EndPosition, StartPosition, SyntacticallyCorrectRange};
use hyper::header::{
    ACCEPT_RANGES, CACHE_CONTROL, CONTENT_RANGE, CONTENT_TYPE, ETAG, HeaderValue, IF_NONE_MATCH,
    IF_RANGE, RANGE, VARY,
};
use hyper::{HeaderMap, Method, StatusCode};
use percent_encoding::percent_decode_str;

use super::super::accept::{self, BYTES, JSON};
use super::super::context::{Context, note_offset};
use super::super::problem::Problem;
use super::super::query::{Query, number};
use super::super::request_error::RequestError;
use super::super::response_memory::mark_reserved;
use super::chunk::write_record;
use super::decode::decoder;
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
    let has_tags = query.flag("tags")?;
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

/// The `Cache-Control` of a record. Caches may keep a record, but have to revalidate it: a record never changes, but
/// the same address may serve another log one day.
const REVALIDATE: &str = "no-cache";

/// A record as JSON or as its value, with what HTTP caches and downloads need: an entity tag, and byte ranges.
struct Entity {
    media_type: &'static str,
    bytes: Bytes,
    /// When the record was appended, in Unix microseconds; 0 if unknown.
    timestamp_us: u64,
}

impl Entity {
    /// Responds to a GET or HEAD that has these headers.
    fn respond(self, method: &Method, headers: &HeaderMap) -> Result<Response, RequestError> {
        let tag = self.tag();
        let mut response = if is_known(headers, &tag) {
            StatusCode::NOT_MODIFIED.into_response()
        } else {
            match self.range(method, headers, &tag)? {
                Some((first, last)) => self.part(first, last),
                None => Response::new(Body::from(self.bytes.clone())),
            }
        };
        let response_headers = response.headers_mut();
        if let Ok(tag) = HeaderValue::try_from(tag) {
            response_headers.insert(ETAG, tag);
        }
        response_headers.insert(CACHE_CONTROL, HeaderValue::from_static(REVALIDATE));
        response_headers.insert(VARY, HeaderValue::from_static("Accept"));
        response_headers.insert(CONTENT_TYPE, HeaderValue::from_static(self.media_type));
        if self.has_ranges() {
            response_headers.insert(ACCEPT_RANGES, HeaderValue::from_static("bytes"));
        }
        Ok(response)
    }

    /// Computes the entity tag from the bytes of the response and the time of the record.
    fn tag(&self) -> String {
        let checksum = crc_fast::checksum(CrcAlgorithm::Crc64Nvme, &self.bytes);
        format!("\"{checksum:016x}-{:x}\"", self.timestamp_us)
    }

    fn has_ranges(&self) -> bool {
        self.media_type == BYTES
    }

    /// The first and the last byte of the range that the client asks for. `None` if it gets the whole value, as for
    /// several ranges at once: RFC 9110 allows servers to ignore a `Range` header.
    fn range(
        &self,
        method: &Method,
        headers: &HeaderMap,
        tag: &str,
    ) -> Result<Option<(u64, u64)>, RequestError> {
        let is_current =
            headers.get(IF_RANGE).is_none_or(|known| known.as_bytes() == tag.as_bytes());
        // An empty value has no ranges. Some clients ask for the first bytes of everything, and get the empty value.
        let has_parts = self.has_ranges() && !self.bytes.is_empty();
        if method != Method::GET || !has_parts || !is_current {
            return Ok(None);
        }

        let range = headers.get(RANGE).and_then(|range| range.to_str().ok());
        let range = range.and_then(|range| http_range_header::parse_range_header(range).ok());
        let Some(ranges) = range else { return Ok(None) };
        let length = self.bytes.len() as u64;
        let [SyntacticallyCorrectRange { start, end }] = ranges.ranges[..] else { return Ok(None) };

        let first = match start {
            StartPosition::Index(first) => first,
            StartPosition::FromLast(n_bytes) => length.saturating_sub(n_bytes),
        };
        let last = match end {
            EndPosition::Index(last) if last < first => return Ok(None),
            EndPosition::Index(last) => last.min(length - 1),
            EndPosition::LastByte => length - 1,
        };
        if first < length {
            Ok(Some((first, last)))
        } else {
            Err(RequestError::RangeNotSatisfiable { length })
        }
    }

    fn part(&self, first: u64, last: u64) -> Response {
        let bytes = self.bytes.slice(first as usize..=last as usize);
        let range = format!("bytes {first}-{last}/{}", self.bytes.len());
        (StatusCode::PARTIAL_CONTENT, [(CONTENT_RANGE, range)], Body::from(bytes)).into_response()
    }
}

/// Whether the client has the record already.
fn is_known(headers: &HeaderMap, tag: &str) -> bool {
    let fields = headers.get_all(IF_NONE_MATCH).iter().filter_map(|field| field.to_str().ok());
    let mut tags = fields.flat_map(|field| field.split(',')).map(str::trim);
    tags.any(|known| known == "*" || known.strip_prefix("W/").unwrap_or(known) == tag)
}
