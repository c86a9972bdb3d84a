//! Finds the id of a key's or a value's schema.
//!
//! Confluent's serializers write a zero byte and a number of four bytes before the payload. Newer ones can use a header
//! instead, which has that prefix, or a one and a GUID. For Protobuf, the message indexes follow the id in both places.

use super::error::{DecodeError, Result, mismatch};
use super::schema_id::SchemaId;
use super::side::Side;

const APICURIO: DecodeError = DecodeError::OtherRegistry("Apicurio Registry");
const GLUE: DecodeError = DecodeError::OtherRegistry("AWS Glue Schema Registry");

/// A key or a value that names its schema.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Framed<'a> {
    pub(crate) id: SchemaId,
    pub(crate) side: Side,
    /// Whether it has eight bytes. From 2^24 on, a number of that size begins like an id.
    pub(crate) may_be_number: bool,
    /// If the id is in a header: what follows it there.
    pub(super) rest_of_header: Option<&'a [u8]>,
    pub(super) payload: &'a [u8],
}

impl<'a> Framed<'a> {
    /// Returns `None` if the bytes name no schema, and an error if they name one in a way that can't be followed.
    pub(crate) fn of(
        bytes: &'a [u8],
        side: Side,
        headers: impl IntoIterator<Item = (&'a str, &'a [u8])>,
    ) -> Result<Option<Framed<'a>>> {
        let (of_confluent, of_apicurio) = match side {
            Side::Key => ("__key_schema_id", "apicurio.key."),
            Side::Value => ("__value_schema_id", "apicurio.value."),
        };

        let mut header: &[u8] = &[];
        let mut is_of_apicurio = false;
        for (name, value) in headers {
            if name == of_confluent {
                header = value;
            }
            is_of_apicurio |= matches!(
                name.strip_prefix(of_apicurio),
                Some("globalId" | "contentId" | "contentHash" | "artifactId")
            );
        }

        if !header.is_empty() {
            let (id, rest) =
                (split_guid(header).or_else(|| split_number(header))).ok_or_else(|| {
                    mismatch(format!("the header {of_confluent} has neither an id nor a GUID"))
                })?;
            let rest_of_header = Some(rest);
            return Ok(Some(Framed {
                id,
                side,
                may_be_number: false,
                rest_of_header,
                payload: bytes,
            }));
        }

        if is_of_apicurio {
            return Err(APICURIO);
        }
        Framed::by_prefix(bytes, side)
    }

    fn by_prefix(bytes: &'a [u8], side: Side) -> Result<Option<Framed<'a>>> {
        if let Some((id, payload)) = split_number(bytes) {
            let may_be_number = bytes.len() == size_of::<i64>();
            return Ok(Some(Framed { id, side, may_be_number, rest_of_header: None, payload }));
        }
        match bytes {
            // Kafka Streams writes the key of a window as two numbers.
            _ if side == Side::Key && bytes.len() == 2 * size_of::<i64>() => Ok(None),
            // Glue writes its version, a compression and a UUID.
            [3, 0 | 5, rest @ ..] if rest.len() >= 16 => Err(GLUE),
            // Apicurio writes a zero byte and an id of eight bytes.
            [0, 0, 0, 0, rest @ ..] if split_number(rest).is_some() => Err(APICURIO),
            _ => Ok(None),
        }
    }

    pub(crate) const fn is_in_header(&self) -> bool {
        self.rest_of_header.is_some()
    }
}

/// No registry assigns the id 0, and a small number in eight bytes, which is a common key, begins like that.
fn split_number(bytes: &[u8]) -> Option<(SchemaId, &[u8])> {
    let ([0, id @ ..], rest) = bytes.split_first_chunk::<5>()? else { return None };
    let number = u32::from_be_bytes(*id);
    (number != 0).then_some((SchemaId::Number(number), rest))
}

fn split_guid(bytes: &[u8]) -> Option<(SchemaId, &[u8])> {
    let ([1, guid @ ..], rest) = bytes.split_first_chunk::<17>()? else { return None };
    Some((SchemaId::Guid(*guid), rest))
}
