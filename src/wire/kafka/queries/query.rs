//! What all requests of a client have in common: their versions, and the headers of request and response.

use std::ops::RangeInclusive;

use bytes::Bytes;

use super::super::api_key::ApiKey;
use super::super::reader::{Decoded, Malformed, Reader};
use super::super::writer::Writer;

/// A request to a broker.
pub(crate) trait Query: Sync {
    type Response;

    const API: ApiKey;
    /// The versions that can be encoded and decoded.
    const VERSIONS: RangeInclusive<i16>;

    /// The versions in which this request can be sent.
    fn versions(&self) -> RangeInclusive<i16> {
        Self::VERSIONS
    }

    fn encode(&self, out: &mut Writer);

    fn decode(reader: &mut Reader) -> Decoded<Self::Response>;
}

/// Encodes a request with its length and its header.
pub(crate) fn encode_request<Q: Query>(
    query: &Q,
    version: i16,
    correlation_id: i32,
    client_id: &str,
) -> Vec<u8> {
    let mut out = Writer::bare();
    out.i32(0).i16(Q::API.number()).i16(version).i32(correlation_id).string(client_id);
    let mut out = out.with_body(version, Q::API.is_flexible(version));
    query.encode(out.end());
    out.finish();
    out.bytes
}

/// Decodes a response, without its length.
pub(crate) fn decode_response<Q: Query>(
    bytes: Bytes,
    version: i16,
    correlation_id: i32,
) -> Decoded<Q::Response> {
    let mut reader = Reader::of_response(bytes, version);
    if reader.i32()? != correlation_id {
        return Err(Malformed("it belongs to another request"));
    }
    reader.begin_body(Q::API.is_flexible(version))?;
    Q::decode(&mut reader)
}
