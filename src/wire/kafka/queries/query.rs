//! What all requests of a client have in common: their versions, and the headers of request and response.

use std::ops::RangeInclusive;

use bytes::Bytes;

use super::super::api_key::ApiKey;
use super::super::reader::{Decoded, Malformed, Reader};
use super::super::writer::Writer;

/// A request to a broker.
pub(crate) trait Query: Sync {
    type Response;

    const KEY: i16;
    const NAME: &'static str;

    fn is_flexible(version: i16) -> bool {
        // Of the APIs that proglog doesn't serve, only recent ones are used, and those are always flexible.
        ApiKey::from_number(Self::KEY).is_none_or(|api| api.is_flexible(version))
    }

    /// The versions in which this request can be sent.
    fn versions(&self) -> RangeInclusive<i16>;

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
    out.i32(0).i16(Q::KEY).i16(version).i32(correlation_id).string(client_id);
    let mut out = out.with_body(version, Q::is_flexible(version));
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
    reader.begin_body(Q::is_flexible(version))?;
    Q::decode(&mut reader)
}
