//! JSON bodies as the Go original reads them, by Go's `encoding/json`. Its clients rely on that.
//!
//! As in the original: names match in any case, and unknown names are ignored. A repeated name adds to the earlier
//! value or replaces it. `null` leaves an offset unchanged, and makes a value empty. An offset is an integer. Base64
//! may contain line breaks, and unused bits after its last byte.
//!
//! Unlike the original: a body has to be one JSON object of the expected form, and nothing else. The original appended
//! an empty record for `null` and `{}`, and ignored everything after the object. A value can't be an array of numbers.
//! Unknown values may be nested to any depth, since they are skipped without recursion; the original stops at 10,000.

use std::fmt;

use base64::Engine;
use base64::alphabet::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use bytes::Bytes;
use serde::Deserialize;
use serde::de::{DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, Visitor};

/// The base64 of values. It decodes as leniently as Go.
pub(crate) const BASE64: GeneralPurpose = GeneralPurpose::new(
    &STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_allow_trailing_bits(true)
        .with_decode_padding_mode(DecodePaddingMode::RequireCanonical),
);

/// Parses the value out of `{"record": {"value": "<base64>"}}`.
///
/// # Errors
/// A message that says what is wrong with the body, and where.
pub(crate) fn produce_value(body: &[u8]) -> Result<Bytes, serde_json::Error> {
    visit_object(body, ProduceVisitor)
}

/// Parses the offset out of `{"offset": N}`; 0 if there is none.
///
/// # Errors
/// A message that says what is wrong with the body, and where.
pub(crate) fn consume_offset(body: &[u8]) -> Result<u64, serde_json::Error> {
    visit_object(body, ConsumeVisitor)
}

fn visit_object<'de, V: Visitor<'de>>(body: &'de [u8], visitor: V) -> serde_json::Result<V::Value> {
    let mut json = serde_json::Deserializer::from_slice(body);
    let value = json.deserialize_map(visitor)?;
    json.end().map(|()| value)
}

/// The names of members that have a meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Name {
    Record,
    Value,
    Offset,
    Unknown,
}

impl Name {
    /// Finds a name, whatever its case.
    fn from_any_case(name: &[u8]) -> Name {
        // The long s is the only non-ASCII character that case-folds to a letter of these names.
        const OFF_LONG_S_ET: &[u8] = "off\u{17f}et".as_bytes();
        if name.eq_ignore_ascii_case(b"record") {
            Name::Record
        } else if name.eq_ignore_ascii_case(b"value") {
            Name::Value
        } else if name.eq_ignore_ascii_case(b"offset") || name.eq_ignore_ascii_case(OFF_LONG_S_ET) {
            Name::Offset
        } else {
            Name::Unknown
        }
    }
}

impl<'de> Deserialize<'de> for Name {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Name, D::Error> {
        struct NameVisitor;
        impl Visitor<'_> for NameVisitor {
            type Value = Name;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a name")
            }
            fn visit_bytes<E: Error>(self, name: &[u8]) -> Result<Name, E> {
                Ok(Name::from_any_case(name))
            }
        }
        // The name is read as bytes, since an unknown one needn't be valid UTF-8.
        deserializer.deserialize_bytes(NameVisitor)
    }
}

struct ConsumeVisitor;

impl<'de> Visitor<'de> for ConsumeVisitor {
    type Value = u64;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object with an offset")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<u64, A::Error> {
        let mut offset = 0;
        while let Some(name) = map.next_key::<Name>()? {
            if name == Name::Offset {
                offset = map.next_value::<Option<u64>>()?.unwrap_or(offset);
            } else {
                map.next_value::<IgnoredAny>()?;
            }
        }
        Ok(offset)
    }
}

struct ProduceVisitor;

impl<'de> Visitor<'de> for ProduceVisitor {
    type Value = Bytes;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object with a record")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Bytes, A::Error> {
        let mut record = None;
        while let Some(name) = map.next_key::<Name>()? {
            if name == Name::Record {
                map.next_value_seed(RecordSeed(&mut record))?;
            } else {
                map.next_value::<IgnoredAny>()?;
            }
        }
        record.map(Bytes::from).ok_or_else(|| A::Error::missing_field("record"))
    }
}

/// Deserializes a record on top of an earlier one in the same body. `null` changes nothing.
struct RecordSeed<'a>(&'a mut Option<Vec<u8>>);

impl<'de> DeserializeSeed<'de> for RecordSeed<'_> {
    type Value = ();
    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for RecordSeed<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a record as an object with a value")
    }

    fn visit_unit<E: Error>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        let value = self.0.get_or_insert_default();
        while let Some(name) = map.next_key::<Name>()? {
            match name {
                Name::Value => {
                    *value = map.next_value::<Option<Base64Value>>()?.unwrap_or_default().0
                }
                // The log assigns the offset, but an offset that the client sends must still be valid.
                Name::Offset => drop(map.next_value::<Option<u64>>()?),
                Name::Record | Name::Unknown => drop(map.next_value::<IgnoredAny>()?),
            }
        }
        Ok(())
    }
}

#[derive(Default)]
struct Base64Value(Vec<u8>);

impl<'de> Deserialize<'de> for Base64Value {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct StringVisitor;
        impl Visitor<'_> for StringVisitor {
            type Value = Base64Value;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a value as a base64 string")
            }
            fn visit_str<E: Error>(self, text: &str) -> Result<Base64Value, E> {
                decode_base64(text).map(Base64Value).map_err(E::custom)
            }
        }
        deserializer.deserialize_str(StringVisitor)
    }
}

fn decode_base64(text: &str) -> Result<Vec<u8>, String> {
    let decoded = if memchr::memchr2(b'\r', b'\n', text.as_bytes()).is_some() {
        BASE64.decode(text.replace(['\r', '\n'], ""))
    } else {
        BASE64.decode(text)
    };
    decoded.map_err(|error| format!("the value is not base64 (standard alphabet, padded): {error}"))
}

#[cfg(test)]
mod tests;
