//! Headers of a record, and their encoding in a frame.

use super::protobuf::{FieldWriter, Fields, UNKNOWN_FIELD, bytes_field_len};
use crate::log::types::CorruptReason;

/// The tag of a header among the fields of a frame.
pub(in crate::log) const TAG_HEADER: u8 = 0x42;

const TAG_NAME: u8 = 0x0A;
const TAG_VALUE: u8 = 0x12;

/// A name and a value that belong to a record. Names may repeat, and the order is kept.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Header {
    /// The name, UTF-8.
    pub name: String,
    /// The value, any bytes.
    pub value: Vec<u8>,
}

impl Header {
    /// A header with this name and value.
    #[must_use]
    pub fn new(name: impl Into<String>, value: impl Into<Vec<u8>>) -> Header {
        Header { name: name.into(), value: value.into() }
    }
}

/// The headers of a [`RecordRef`](crate::log::RecordRef): borrowed from its encoded frame, or from
/// a list.
#[derive(Clone, Copy, Debug, Default)]
pub struct Headers<'a> {
    /// Header fields with their tags, which [`check`] has found valid, and the fields of the batch after them. Those
    /// are here because the fields of a `RecordRef` are public: programs may name all of them, so it can't get another
    /// one.
    encoded: &'a [u8],
    /// Headers that follow the encoded ones.
    listed: &'a [Header],
}

impl<'a> Headers<'a> {
    #[inline]
    pub(in crate::log) const fn encoded(encoded: &'a [u8]) -> Self {
        Headers { encoded, listed: &[] }
    }

    /// Headers from a list, for a record that wasn't read from a frame.
    #[must_use]
    #[inline]
    pub const fn listed(listed: &'a [Header]) -> Self {
        Headers { encoded: &[], listed }
    }

    /// The headers if they are listed, and none if they are encoded.
    #[cfg(feature = "program")]
    #[inline(always)]
    pub(in crate::log) const fn as_listed(&self) -> &'a [Header] {
        self.listed
    }

    /// The header fields of a record that was decoded from a frame, followed by the fields of its batch.
    #[inline(always)]
    pub(in crate::log) const fn as_encoded(&self) -> &'a [u8] {
        self.encoded
    }

    /// [`Headers::as_encoded`], split into header fields and fields of the batch.
    #[inline(never)]
    pub(in crate::log) fn split_encoded(self) -> (&'a [u8], &'a [u8]) {
        let mut fields = Fields { rest: self.encoded };
        while fields.take_tag(TAG_HEADER) && fields.bytes().is_ok() {}
        self.encoded.split_at(self.encoded.len() - fields.rest.len())
    }

    /// Whether there are no headers.
    #[must_use]
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.encoded.first() != Some(&TAG_HEADER) && self.listed.is_empty()
    }

    /// The name and value of each header, in order.
    pub fn iter(&self) -> impl Iterator<Item = (&'a str, &'a [u8])> + use<'a> {
        let listed = self.listed.iter().map(|header| (&*header.name, &*header.value));
        let mut fields = Fields { rest: self.encoded };
        std::iter::from_fn(move || next_header(&mut fields)).chain(listed)
    }
}

/// Length of the encoded header, without the tag and length in front of it.
pub(in crate::log) fn encoded_len(name: &str, value: &[u8]) -> usize {
    let field = |len: usize| if len == 0 { 0 } else { bytes_field_len(len) };
    field(name.len()) + field(value.len())
}

/// Writes a header as a field of a frame.
pub(in crate::log) fn encode(fields: &mut FieldWriter<'_>, name: &str, value: &[u8]) {
    fields.tagged(TAG_HEADER, encoded_len(name, value) as u64);
    if !name.is_empty() {
        fields.bytes(TAG_NAME, name.as_bytes());
    }
    if !value.is_empty() {
        fields.bytes(TAG_VALUE, value);
    }
}

/// Checks that the content of a header field is what [`encode`] writes.
pub(in crate::log) fn check(encoded: &[u8]) -> Result<(), CorruptReason> {
    let mut fields = Fields { rest: encoded };
    let mut previous_tag = 0;
    while let Some((&tag, rest)) = fields.rest.split_first() {
        if tag <= previous_tag {
            return Err(CorruptReason::Malformed("header fields out of order"));
        }
        previous_tag = tag;
        fields.rest = rest;
        match tag {
            TAG_NAME => {
                std::str::from_utf8(fields.bytes_not_empty()?)
                    .map_err(|_| CorruptReason::Malformed("header name is not UTF-8"))?;
            }
            TAG_VALUE => {
                fields.bytes_not_empty()?;
            }
            _ => return Err(UNKNOWN_FIELD),
        }
    }
    Ok(())
}

/// Decodes the next of the header fields, which [`check`] has found valid.
fn next_header<'a>(fields: &mut Fields<'a>) -> Option<(&'a str, &'a [u8])> {
    if !fields.take_tag(TAG_HEADER) {
        return None;
    }
    let mut header = Fields { rest: fields.bytes().ok()? };
    let name = if header.take_tag(TAG_NAME) { header.bytes().ok()? } else { &[] };
    let value = if header.take_tag(TAG_VALUE) { header.bytes().ok()? } else { &[] };
    Some((std::str::from_utf8(name).ok()?, value))
}
