//! Parsing structs from JSON objects, and from nothing else.
//!
//! The code that serde derives for a struct also accepts a list, whose elements it assigns to the fields in order. So
//! `[1500]` would be accepted for `{"before":1500}`.

use std::fmt;
use std::marker::PhantomData;

use serde::Deserialize;
use serde::de::value::MapAccessDeserializer;
use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};

/// Parses a `T` from `json`, which has to be one object and nothing else. `what` completes the message "found a list,
/// expected …", as in "an object such as {\"before\":1500}".
///
/// Only `T` itself has to be an object. A struct in one of its fields needs a [`from_object`] of its own.
///
/// # Errors
/// A message that says what is wrong with the text, and where.
pub(crate) fn parse_object<'de, T: Deserialize<'de>>(
    json: &'de [u8],
    what: &'static str,
) -> Result<T, serde_json::Error> {
    read_object(serde_json::Deserializer::from_slice(json), what)
}

/// Parses a `T` like [`parse_object`], from a text that is known to be UTF-8.
pub(crate) fn parse_object_str<'de, T: Deserialize<'de>>(
    json: &'de str,
    what: &'static str,
) -> Result<T, serde_json::Error> {
    read_object(serde_json::Deserializer::from_str(json), what)
}

fn read_object<'de, T: Deserialize<'de>, R: serde_json::de::Read<'de>>(
    mut json: serde_json::Deserializer<R>,
    what: &'static str,
) -> Result<T, serde_json::Error> {
    let object = from_object(what).deserialize(&mut json)?;
    json.end()?;
    Ok(object)
}

/// Creates a seed that deserializes a `T` from an object only, for elements of lists and values of maps.
pub(crate) const fn from_object<T>(what: &'static str) -> ObjectSeed<T> {
    ObjectSeed { what, marker: PhantomData }
}

/// The seed that [`from_object`] creates.
pub(crate) struct ObjectSeed<T> {
    what: &'static str,
    marker: PhantomData<T>,
}

impl<T> ObjectSeed<T> {
    fn reject<E: Error>(&self, found: &str) -> Result<T, E> {
        Err(E::custom(format_args!("found {found}, expected {}", self.what)))
    }
}

impl<'de, T: Deserialize<'de>> DeserializeSeed<'de> for ObjectSeed<T> {
    type Value = T;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<T, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de, T: Deserialize<'de>> Visitor<'de> for ObjectSeed<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.what)
    }

    fn visit_map<M: MapAccess<'de>>(self, map: M) -> Result<T, M::Error> {
        T::deserialize(MapAccessDeserializer::new(map))
    }

    fn visit_seq<S: SeqAccess<'de>>(self, _list: S) -> Result<T, S::Error> {
        self.reject("a list")
    }

    fn visit_str<E: Error>(self, _text: &str) -> Result<T, E> {
        self.reject("a string")
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<T, E> {
        self.reject(if value { "true" } else { "false" })
    }

    fn visit_unit<E: Error>(self) -> Result<T, E> {
        self.reject("null")
    }

    fn visit_i64<E: Error>(self, _number: i64) -> Result<T, E> {
        self.reject("a number")
    }

    fn visit_u64<E: Error>(self, _number: u64) -> Result<T, E> {
        self.reject("a number")
    }

    fn visit_f64<E: Error>(self, _number: f64) -> Result<T, E> {
        self.reject("a number")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, Deserialize, PartialEq, Eq)]
    #[serde(deny_unknown_fields)]
    struct Truncate {
        before: u64,
    }

    fn parse(json: &str) -> Result<Truncate, String> {
        let parsed = parse_object(json.as_bytes(), "an object with `before`");
        parsed.map_err(|error| error.to_string())
    }

    #[test]
    fn an_object_is_parsed() {
        assert_eq!(parse(" {\"before\":1500} "), Ok(Truncate { before: 1500 }));
        for (json, said) in [
            ("{}", "missing field `before`"),
            ("{\"before\":1,\"x\":2}", "unknown field `x`"),
            ("{\"before\":1} 2", "trailing characters at line 1 column 14"),
            ("{\"before\":", "EOF"),
        ] {
            let message = parse(json).expect_err(json);
            assert!(message.contains(said), "{json}: {message}");
        }
    }

    #[test]
    fn nothing_else_is_accepted_for_an_object() {
        for (json, found) in [
            ("[1500]", "a list"),
            ("[]", "a list"),
            ("\"x\"", "a string"),
            ("1500", "a number"),
            ("-1", "a number"),
            ("1.5", "a number"),
            ("true", "true"),
            ("null", "null"),
        ] {
            let message = parse(json).expect_err(json);
            let expected = format!("found {found}, expected an object with `before` at line 1");
            assert!(message.starts_with(&expected), "{json}: {message}");
        }
    }
}
