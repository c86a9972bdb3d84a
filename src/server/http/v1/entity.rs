//! Responds with one record, with what HTTP caches and downloads need: an entity tag, and byte ranges.

use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use crc_fast::CrcAlgorithm;
use http_range_header::{EndPosition, StartPosition, SyntacticallyCorrectRange};
use hyper::header::{
    ACCEPT_RANGES, CACHE_CONTROL, CONTENT_RANGE, CONTENT_TYPE, ETAG, HeaderValue, IF_NONE_MATCH,
    IF_RANGE, RANGE, VARY,
};
use hyper::{HeaderMap, Method, StatusCode};

use super::super::accept::BYTES;
use super::super::request_error::RequestError;

/// The `Cache-Control` of a record. Caches may keep a record, but have to revalidate it: a record never changes, but
/// the same address may serve another log one day.
const REVALIDATE: &str = "no-cache";

/// A record as JSON or as its value.
pub(super) struct Entity {
    pub(super) media_type: &'static str,
    pub(super) bytes: Bytes,
    /// When the record was appended, in Unix microseconds; 0 if unknown.
    pub(super) timestamp_us: u64,
}

impl Entity {
    /// Responds to a GET or HEAD that has these headers.
    pub(super) fn respond(
        self,
        method: &Method,
        headers: &HeaderMap,
    ) -> Result<Response, RequestError> {
        let tag = self.tag();
        let mut response = if is_known(headers, &tag) {
            with_status(StatusCode::NOT_MODIFIED, Bytes::new())
        } else {
            match self.range(method, headers, &tag)? {
                Some((first, last)) => self.part(first, last),
                None => with_status(StatusCode::OK, self.bytes.clone()),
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
        let mut response = with_status(StatusCode::PARTIAL_CONTENT, bytes);
        let range = format!("bytes {first}-{last}/{}", self.bytes.len());
        if let Ok(range) = HeaderValue::try_from(range) {
            response.headers_mut().insert(CONTENT_RANGE, range);
        }
        response
    }
}

fn with_status(status: StatusCode, bytes: Bytes) -> Response {
    let mut response = Response::new(Body::from(bytes));
    *response.status_mut() = status;
    response
}

/// Whether the client has the record already.
fn is_known(headers: &HeaderMap, tag: &str) -> bool {
    let fields = headers.get_all(IF_NONE_MATCH).iter().filter_map(|field| field.to_str().ok());
    let mut tags = fields.flat_map(|field| field.split(',')).map(str::trim);
    tags.any(|known| known == "*" || known.strip_prefix("W/").unwrap_or(known) == tag)
}
