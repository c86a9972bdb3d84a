//! The protobuf messages in items: canonical when written, strict when read.
//!
//! A field that this version doesn't know means that a newer one wrote the message. Newer versions may only add fields
//! with greater numbers, also in messages within messages.

use crate::log::format::protobuf::{Fields, put_varint, varint_len};
use crate::log::types::{CorruptReason, EntryId, LogName};

/// Why a file can't be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::log) enum DecodeError {
    /// A newer version of proglog has written it.
    Newer,
    /// The reason, as a clause.
    Damage(&'static str),
}

pub(in crate::log) const MALFORMED: DecodeError =
    DecodeError::Damage("its checksum holds, but its content is malformed");

impl From<CorruptReason> for DecodeError {
    fn from(_: CorruptReason) -> DecodeError {
        MALFORMED
    }
}

const VARINT: u8 = 0;
const FIXED_64: u8 = 1;
const BYTES: u8 = 2;

/// The fields from this one up to 31 have a tag of two bytes, of which the second is 1.
const FIRST_LONG_FIELD: u8 = 16;

/// The first byte of a field's tag.
const fn tag(field: u8, wire_type: u8) -> u8 {
    field << 3 | wire_type
}

/// Writes a message. Fields have to come in ascending order.
#[derive(Debug, Default)]
pub(in crate::log) struct MessageWriter {
    bytes: Vec<u8>,
}

/// The size of a field that [`MessageWriter::fixed_64`] writes.
pub(in crate::log) const FIXED_64_FIELD_BYTES: usize = 9;

/// The size of a field that holds `n_bytes` bytes, or a message of that size.
pub(in crate::log) fn field_bytes(n_bytes: usize) -> usize {
    1 + varint_len(n_bytes as u64) + n_bytes
}

impl MessageWriter {
    pub(in crate::log) fn with_capacity(n_bytes: usize) -> MessageWriter {
        MessageWriter { bytes: Vec::with_capacity(n_bytes) }
    }

    /// Writes the message after these bytes.
    pub(in crate::log) const fn after(bytes: Vec<u8>) -> MessageWriter {
        MessageWriter { bytes }
    }

    pub(in crate::log) fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }

    fn put_tag(&mut self, field: u8, wire_type: u8) {
        put_varint(&mut self.bytes, tag(field, wire_type).into());
    }

    /// Writes a number, unless it is 0.
    pub(in crate::log) fn number(&mut self, field: u8, number: u64) {
        self.optional_number(field, Some(number).filter(|number| *number != 0));
    }

    /// Writes a number, also if it is 0, or nothing.
    pub(in crate::log) fn optional_number(&mut self, field: u8, number: Option<u64>) {
        if let Some(number) = number {
            self.put_tag(field, VARINT);
            put_varint(&mut self.bytes, number);
        }
    }

    /// Writes a number of 8 bytes, also if it is 0.
    pub(in crate::log) fn fixed_64(&mut self, field: u8, number: u64) {
        self.put_tag(field, FIXED_64);
        self.bytes.extend_from_slice(&number.to_le_bytes());
    }

    /// Writes bytes, also if there are none.
    pub(in crate::log) fn bytes(&mut self, field: u8, bytes: &[u8]) {
        self.begin(field, bytes.len());
        self.bytes.extend_from_slice(bytes);
    }

    /// Begins a field of the `n_bytes` that are written next. So a message of a known size needs no copy.
    pub(in crate::log) fn begin(&mut self, field: u8, n_bytes: usize) {
        self.put_tag(field, BYTES);
        put_varint(&mut self.bytes, n_bytes as u64);
    }

    /// Writes a message within this one, also if it has no fields.
    pub(in crate::log) fn message(&mut self, field: u8, write: impl FnOnce(&mut MessageWriter)) {
        // Each stored batch has such a message, and growing it would take four allocations.
        let mut inner = MessageWriter::with_capacity(64);
        write(&mut inner);
        self.bytes(field, &inner.bytes);
    }

    /// Writes a message for each item.
    pub(in crate::log) fn repeated<T>(
        &mut self,
        field: u8,
        items: impl IntoIterator<Item = T>,
        write: impl Fn(&mut MessageWriter, T),
    ) {
        for item in items {
            self.message(field, |message| write(message, item));
        }
    }
}

/// Reads a message field by field, in ascending order.
pub(in crate::log) struct MessageReader<'a> {
    fields: Fields<'a>,
    /// The last field that was asked for.
    last_field: u8,
}

impl<'a> MessageReader<'a> {
    pub(in crate::log) fn new(message: &'a [u8]) -> Self {
        MessageReader { fields: Fields { rest: message }, last_field: 0 }
    }

    fn take(&mut self, field: u8, wire_type: u8) -> bool {
        self.last_field = field;
        if field < FIRST_LONG_FIELD {
            return self.fields.take_tag(tag(field, wire_type));
        }
        let Some(rest) = self.fields.rest.strip_prefix(&[tag(field, wire_type), 1]) else {
            return false;
        };
        self.fields.rest = rest;
        true
    }

    /// Reads a number, which is 0 if it is left out.
    pub(in crate::log) fn number(&mut self, field: u8) -> Result<u64, DecodeError> {
        Ok(if self.take(field, VARINT) { self.fields.number_not_zero()? } else { 0 })
    }

    pub(in crate::log) fn flag(&mut self, field: u8) -> Result<bool, DecodeError> {
        match self.number(field)? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err(MALFORMED),
        }
    }

    pub(in crate::log) fn optional_number(
        &mut self,
        field: u8,
    ) -> Result<Option<u64>, DecodeError> {
        Ok(if self.take(field, VARINT) { Some(self.fields.varint()?) } else { None })
    }

    pub(in crate::log) fn fixed_64(&mut self, field: u8) -> Result<u64, DecodeError> {
        if !self.take(field, FIXED_64) {
            return Err(MALFORMED);
        }
        Ok(u64::from_le_bytes(self.fields.fixed()?))
    }

    pub(in crate::log) fn bytes(&mut self, field: u8) -> Result<Option<&'a [u8]>, DecodeError> {
        Ok(if self.take(field, BYTES) { Some(self.fields.bytes()?) } else { None })
    }

    /// Reads a text, which has to be there.
    pub(in crate::log) fn text(&mut self, field: u8) -> Result<&'a str, DecodeError> {
        str::from_utf8(self.bytes(field)?.ok_or(MALFORMED)?).map_err(|_| MALFORMED)
    }

    pub(in crate::log) fn log_name(&mut self, field: u8) -> Result<LogName, DecodeError> {
        LogName::new(self.text(field)?).map_err(|_| MALFORMED)
    }

    /// Reads a message within this one, if it is there. `read` has to ask for all of its fields.
    pub(in crate::log) fn message<T>(
        &mut self,
        field: u8,
        read: impl FnOnce(&mut MessageReader<'a>) -> Result<T, DecodeError>,
    ) -> Result<Option<T>, DecodeError> {
        self.bytes(field)?.map(|bytes| MessageReader::new(bytes).read_all(read)).transpose()
    }

    /// Reads all messages in a repeated field.
    pub(in crate::log) fn repeated<T>(
        &mut self,
        field: u8,
        read: impl Fn(&mut MessageReader<'a>) -> Result<T, DecodeError>,
    ) -> Result<Vec<T>, DecodeError> {
        std::iter::from_fn(|| self.message(field, &read).transpose()).collect()
    }

    /// Reads the rest of the message, of which nothing may be left over.
    pub(in crate::log) fn read_all<T>(
        mut self,
        read: impl FnOnce(&mut MessageReader<'a>) -> Result<T, DecodeError>,
    ) -> Result<T, DecodeError> {
        let value = read(&mut self)?;
        match self.fields.rest.first() {
            None => Ok(value),
            Some(tag) if tag >> 3 > self.last_field => Err(DecodeError::Newer),
            Some(_) => Err(MALFORMED),
        }
    }
}

/// Writes the ID of a Raft entry as the fields 1 and 2.
pub(in crate::log) fn write_id(message: &mut MessageWriter, id: EntryId) {
    message.number(1, id.index);
    message.number(2, id.term);
}

pub(in crate::log) fn read_id(message: &mut MessageReader<'_>) -> Result<EntryId, DecodeError> {
    Ok(EntryId { index: message.number(1)?, term: message.number(2)? })
}

/// Rejects the entries of a repeated field unless their keys ascend.
pub(in crate::log) fn sorted<K: Ord, T>(entries: Vec<(K, T)>) -> Result<Vec<(K, T)>, DecodeError> {
    entries.is_sorted_by(|one, next| one.0 < next.0).then_some(entries).ok_or(MALFORMED)
}
