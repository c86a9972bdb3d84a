//! Protobuf's binary encoding of single values.

use prost::encoding::{WireType, decode_key, decode_varint};
use prost_reflect::prost_types::field_descriptor_proto::Type;

use crate::decoding::error::{DecodeError, Result, mismatch};
use crate::decoding::json::{Json, check_depth};

/// A value before its type is applied. It is either a number or bytes, and the default of every type has neither.
#[derive(Clone, Copy, Default)]
pub(crate) struct Raw<'a> {
    pub(super) bits: u64,
    pub(crate) bytes: &'a [u8],
}

fn malformed() -> DecodeError {
    mismatch("it is cut off, or isn't Protobuf")
}

/// Reads the number and the wire type of the next field.
pub(crate) fn read_tag(rest: &mut &[u8]) -> Result<(u32, WireType)> {
    decode_key(rest).map_err(|_| malformed())
}

pub(super) const fn wire_type(scalar: Type) -> WireType {
    match scalar {
        Type::Float | Type::Fixed32 | Type::Sfixed32 => WireType::ThirtyTwoBit,
        Type::Double | Type::Fixed64 | Type::Sfixed64 => WireType::SixtyFourBit,
        Type::String | Type::Bytes => WireType::LengthDelimited,
        _ => WireType::Varint,
    }
}

impl<'a> Raw<'a> {
    /// Reads the value of the field `number`.
    pub(crate) fn read(
        rest: &mut &'a [u8],
        number: u32,
        wire_type: WireType,
        depth: usize,
    ) -> Result<Raw<'a>> {
        let varint = |rest: &mut &[u8]| decode_varint(rest).map_err(|_| malformed());
        let little_endian =
            |bytes: &[u8]| bytes.iter().rfold(0, |high, low| high << 8 | u64::from(*low));
        let mut raw = Raw::default();
        match wire_type {
            WireType::Varint => raw.bits = varint(rest)?,
            WireType::ThirtyTwoBit => raw.bits = little_endian(take(rest, 4)?),
            WireType::SixtyFourBit => raw.bits = little_endian(take(rest, 8)?),
            WireType::LengthDelimited => {
                let n_bytes = varint(rest)?;
                raw.bytes = take(rest, n_bytes)?;
            }
            WireType::StartGroup => raw.bytes = read_group(rest, number, depth + 1)?,
            WireType::EndGroup => return Err(malformed()),
        }
        Ok(raw)
    }

    pub(super) const fn is_default(self) -> bool {
        self.bits == 0 && self.bytes.is_empty()
    }

    pub(super) fn text(self) -> Result<&'a str> {
        str::from_utf8(self.bytes).map_err(|_| mismatch("a string isn't UTF-8"))
    }

    /// As in all of Protobuf's parsers, a type of 32 bits ignores the higher ones.
    pub(super) fn integer(self, scalar: Type) -> i128 {
        let low = self.bits as u32;
        let zigzag = |bits: i128| (bits >> 1) ^ -(bits & 1);
        match scalar {
            Type::Bool => (self.bits != 0).into(),
            Type::Int32 | Type::Sfixed32 => low.cast_signed().into(),
            Type::Uint32 | Type::Fixed32 => low.into(),
            Type::Sint32 => zigzag(low.into()),
            Type::Int64 | Type::Sfixed64 => self.bits.cast_signed().into(),
            Type::Sint64 => zigzag(self.bits.into()),
            _ => self.bits.into(),
        }
    }

    pub(super) fn write(self, scalar: Type, json: &mut Json) -> Result<()> {
        match scalar {
            Type::Bool => json.scalar(self.bits != 0),
            Type::Float => json.float(f32::from_bits(self.bits as u32)),
            Type::Double => json.float(f64::from_bits(self.bits)),
            Type::String => json.scalar(self.text()?),
            Type::Bytes => json.base64(self.bytes),
            Type::Int64 | Type::Uint64 | Type::Sint64 | Type::Fixed64 | Type::Sfixed64 => {
                json.quoted(self.integer(scalar))
            }
            _ => json.scalar(self.integer(scalar)),
        }
        Ok(())
    }
}

fn take<'a>(rest: &mut &'a [u8], n_bytes: u64) -> Result<&'a [u8]> {
    usize::try_from(n_bytes)
        .ok()
        .and_then(|n_bytes| rest.split_off(..n_bytes))
        .ok_or_else(malformed)
}

/// Returns the fields of a group, without the tag that ends it.
fn read_group<'a>(rest: &mut &'a [u8], group: u32, depth: usize) -> Result<&'a [u8]> {
    check_depth(depth)?;
    let all = *rest;
    loop {
        let fields = &all[..all.len() - rest.len()];
        let (number, wire_type) = read_tag(rest)?;
        if wire_type == WireType::EndGroup && number == group {
            return Ok(fields);
        }
        Raw::read(rest, number, wire_type, depth)?;
    }
}
