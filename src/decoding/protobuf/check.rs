//! Walks a message before `prost-reflect` decodes it, to reject what that crate doesn't.
//!
//! - The crate takes hundreds of bytes of memory for a nested message of four bytes.
//! - It has no limit for an `Any` inside an `Any`, so those could overflow the stack.
//! - Its JSON leaves out fields that the schema lacks, so the bytes of another message would be shown as `{}`.

use std::collections::BTreeSet;

use prost::encoding::{WireType, decode_key, decode_varint};
use prost_reflect::{Kind, MessageDescriptor};

use crate::decoding::json::check_depth;

/// The most memory for a decoded message, and upper bounds of what the crate takes for its parts.
const MAX_MEMORY_BYTES: usize = 64 << 20;
const MESSAGE_BYTES: usize = 768;
const VALUE_BYTES: usize = 128;

const ANY: &str = "google.protobuf.Any";
const MALFORMED: &str = "it is cut off, or isn't Protobuf";

pub(super) fn check(message: &MessageDescriptor, mut bytes: &[u8]) -> Result<(), String> {
    Walk { memory_bytes: 0 }.message(message, &mut bytes, 0)
}

struct Walk {
    memory_bytes: usize,
}

impl Walk {
    /// Reads fields up to the end of `rest`, or of a group. The crate checks later that these ends are the right ones.
    fn message(
        &mut self,
        message: &MessageDescriptor,
        rest: &mut &[u8],
        depth: usize,
    ) -> Result<(), String> {
        self.spend(MESSAGE_BYTES)?;
        let mut singular_messages = BTreeSet::new();
        let mut first_fields: [&[u8]; 2] = [b"", b""];
        while !rest.is_empty() {
            let (number, wire_type) = decode_key(rest).map_err(|_| MALFORMED)?;
            if wire_type == WireType::EndGroup {
                break;
            }
            let (kind, is_repeated) = field(message, number)?;
            // For each value in a `oneof`, the crate clears all its other fields.
            if let Some(oneof) = message.get_field(number).and_then(|it| it.containing_oneof()) {
                self.spend(oneof.fields().len())?;
            }
            // Two such fields are merged, which could pair the type of one `Any` with the unchecked bytes of another.
            if kind.as_message().is_some() && !is_repeated && !singular_messages.insert(number) {
                return Err(format!("it has field {number} of {} twice", message.full_name()));
            }
            let content =
                self.value(&kind, wire_type, rest, depth + 1 + usize::from(is_repeated))?;
            if let 1 | 2 = number {
                first_fields[number as usize - 1] = content;
            }
        }
        if message.full_name() == ANY {
            let [type_url, mut packed] = first_fields;
            self.message(&packed_type(message, type_url)?, &mut packed, depth + 1)?;
        }
        Ok(())
    }

    /// Reads the value of a field, and returns its content if it has a length.
    fn value<'a>(
        &mut self,
        kind: &Kind,
        wire_type: WireType,
        rest: &mut &'a [u8],
        depth: usize,
    ) -> Result<&'a [u8], String> {
        check_depth(depth)?;
        self.spend(VALUE_BYTES)?;
        let n_bytes = match (wire_type, kind) {
            (WireType::Varint, _) => decode_varint(rest).map(|_| 0).map_err(|_| MALFORMED)?,
            (WireType::ThirtyTwoBit, _) => 4,
            (WireType::SixtyFourBit, _) => 8,
            (WireType::LengthDelimited, _) => decode_varint(rest).map_err(|_| MALFORMED)?,
            (WireType::StartGroup, Kind::Message(group)) => {
                self.message(group, rest, depth)?;
                0
            }
            _ => return Err(MALFORMED.to_owned()),
        };
        let content = usize::try_from(n_bytes).ok().and_then(|n_bytes| rest.split_off(..n_bytes));
        let content = content.ok_or(MALFORMED)?;
        if wire_type != WireType::LengthDelimited {
            return Ok(b"");
        }
        match kind {
            Kind::Message(nested) => self.message(nested, &mut &*content, depth)?,
            Kind::String | Kind::Bytes => self.spend(content.len())?,
            number => self.spend(n_packed(number, content).saturating_mul(VALUE_BYTES))?,
        }
        Ok(content)
    }

    fn spend(&mut self, n_bytes: usize) -> Result<(), String> {
        self.memory_bytes = self.memory_bytes.saturating_add(n_bytes);
        if self.memory_bytes > MAX_MEMORY_BYTES {
            return Err(format!("decoding it would take over {} MiB", MAX_MEMORY_BYTES >> 20));
        }
        Ok(())
    }
}

/// The type of a field, and whether the field is repeated.
fn field(message: &MessageDescriptor, number: u32) -> Result<(Kind, bool), String> {
    if let Some(field) = message.get_field(number) {
        return Ok((field.kind(), field.is_list() || field.is_map()));
    }
    match message.get_extension(number) {
        Some(extension) => Ok((extension.kind(), extension.is_list())),
        None => Err(format!("it has field {number}, which {} lacks", message.full_name())),
    }
}

/// The type of the message in an `Any`.
fn packed_type(any: &MessageDescriptor, type_url: &[u8]) -> Result<MessageDescriptor, String> {
    let type_url = String::from_utf8_lossy(type_url);
    let name = type_url.rsplit('/').next().unwrap_or_default();
    let found = any.parent_pool().get_message_by_name(name);
    found.ok_or_else(|| format!("it has an Any of type `{name}`, which the schema lacks"))
}

/// How many numbers a packed field has.
fn n_packed(kind: &Kind, content: &[u8]) -> usize {
    match kind.wire_type() {
        WireType::ThirtyTwoBit => content.len() / 4,
        WireType::SixtyFourBit => content.len() / 8,
        _ => content.iter().filter(|byte| **byte < 0x80).count(),
    }
}
