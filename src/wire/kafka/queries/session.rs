//! The requests with which a client begins a connection: it asks for the broker's versions, and logs in.

use std::ops::RangeInclusive;

use bytes::Bytes;

use super::super::api_key::ApiKey;
use super::super::reader::{Decoded, Reader};
use super::super::writer::Writer;
use super::Query;

pub(crate) struct ApiVersions;

impl Query for ApiVersions {
    /// The error code, and the versions of each API key.
    type Response = (i16, Vec<(i16, RangeInclusive<i16>)>);

    const API: ApiKey = ApiKey::ApiVersions;
    /// Every broker accepts version 0, so this request needs no negotiation itself.
    const VERSIONS: RangeInclusive<i16> = 0..=0;

    fn encode(&self, _: &mut Writer) {}

    fn decode(r: &mut Reader) -> Decoded<Self::Response> {
        Ok((r.i16()?, r.array(|r| Ok((r.i16()?, r.i16()?..=r.i16()?)))?))
    }
}

pub(crate) struct SaslHandshake<'a> {
    pub(crate) mechanism: &'a str,
}

impl Query for SaslHandshake<'_> {
    /// The error code, and the mechanisms that the broker offers.
    type Response = (i16, Vec<String>);

    const API: ApiKey = ApiKey::SaslHandshake;
    const VERSIONS: RangeInclusive<i16> = 1..=1;

    fn encode(&self, out: &mut Writer) {
        out.string(self.mechanism);
    }

    fn decode(r: &mut Reader) -> Decoded<Self::Response> {
        Ok((r.i16()?, r.values(Reader::string)?))
    }
}

pub(crate) struct SaslAuthenticate<'a> {
    pub(crate) message: &'a [u8],
}

pub(crate) struct SaslStep {
    pub(crate) error: i16,
    pub(crate) reason: String,
    pub(crate) message: Bytes,
    /// After this time the broker closes the connection at its next request. 0 stands for never.
    pub(crate) session_ms: i64,
}

impl Query for SaslAuthenticate<'_> {
    type Response = SaslStep;

    const API: ApiKey = ApiKey::SaslAuthenticate;
    const VERSIONS: RangeInclusive<i16> = 0..=1;

    fn encode(&self, out: &mut Writer) {
        out.bytes(self.message);
    }

    fn decode(r: &mut Reader) -> Decoded<SaslStep> {
        Ok(SaslStep {
            error: r.i16()?,
            reason: r.string()?,
            message: r.bytes()?,
            session_ms: r.since(1, Reader::i64)?,
        })
    }
}
