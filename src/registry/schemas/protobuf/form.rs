//! The forms from which ids are derived, so they never change.
//!
//! A descriptor is rewritten field by field. Decoding it would drop the custom options, and encoding it again would
//! make the form depend on the fields that `prost` knows.

use prost::encoding::{WireType, encode_key, encode_varint};

use super::names::json_name;
use crate::decoding::Tokens;
use crate::decoding::protobuf::{Raw, read_tag};

/// The tokens, without comments and with one space before each.
pub(super) fn of_text(text: &str) -> Vec<u8> {
    let text = text.trim_start_matches('\u{feff}').as_bytes();
    let mut form = b"text".to_vec();
    for token in Tokens::of(text) {
        form.push(b' ');
        form.extend_from_slice(&text[token]);
    }
    form
}

/// The descriptor without what depends on how `protoc` was run.
pub(super) fn of_descriptor(descriptor: &[u8]) -> Vec<u8> {
    [b"descriptor ", &*rewritten(DescriptorPart::File, descriptor)].concat()
}

/// The messages of `descriptor.proto` that are rewritten.
#[derive(Clone, Copy)]
enum DescriptorPart {
    File,
    Message,
    Field,
}

/// Parsing has limited the depth of the messages.
fn rewritten(part: DescriptorPart, bytes: &[u8]) -> Vec<u8> {
    let name = split(bytes).filter(|field| field.number == 1).last().unwrap_or_default().content;
    let derived = json_name(&String::from_utf8_lossy(name));
    let mut form = Vec::new();
    for field in split(bytes) {
        let inner = match (part, field.number) {
            // These are `name`, `source_code_info` and `json_name`.
            (DescriptorPart::File, 1 | 9) => continue,
            (DescriptorPart::Field, 10) if field.content == derived.as_bytes() => continue,
            // These are `message_type` and `nested_type`, and then `extension` and `field`.
            (DescriptorPart::File, 4) | (DescriptorPart::Message, 3) => {
                rewritten(DescriptorPart::Message, field.content)
            }
            (DescriptorPart::File, 7) | (DescriptorPart::Message, 6 | 2) => {
                rewritten(DescriptorPart::Field, field.content)
            }
            _ => {
                form.extend_from_slice(field.encoded);
                continue;
            }
        };
        encode_key(field.number, WireType::LengthDelimited, &mut form);
        encode_varint(inner.len() as u64, &mut form);
        form.extend(inner);
    }
    form
}

#[derive(Default)]
struct WireField<'a> {
    number: u32,
    content: &'a [u8],
    /// The content with its tag and length.
    encoded: &'a [u8],
}

/// Bytes that can't be split come last, with the number 0.
fn split(mut rest: &[u8]) -> impl Iterator<Item = WireField<'_>> {
    std::iter::from_fn(move || {
        let all = rest;
        if let Ok((number, wire_type)) = read_tag(&mut rest)
            && let Ok(raw) = Raw::read(&mut rest, number, wire_type, 0)
        {
            let encoded = &all[..all.len() - rest.len()];
            return Some(WireField { number, content: raw.bytes, encoded });
        }
        rest = &[];
        (!all.is_empty()).then_some(WireField { encoded: all, ..WireField::default() })
    })
}
