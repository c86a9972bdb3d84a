//! Protobuf: `source` parses a text with `protox`, `file` makes tables of it, and `link` joins the files of a schema.
//! `indexes` chooses the message of a record, `wire` splits it into fields, and `reader` writes those as JSON.
//! `memory` bounds what the parsers may take.
//!
//! The descriptor pools of `prost-reflect` aren't used. They can't share a file, so each schema would compile and hold
//! all its imports again, and they reject schemas that registries and `protoc` accept.

mod file;
mod indexes;
mod link;
mod memory;
mod reader;
mod source;
mod well_known;
mod wire;

pub(crate) use self::file::{Message, ProtoField, ProtoFile, qualified};
pub(super) use self::indexes::decode_framed;
pub(super) use self::link::Rank;
pub(crate) use self::link::{Kind, MessageId, ProtoSchema};
pub(crate) use self::memory::check_text as check_text_memory;
pub(super) use self::reader::decode;
pub(crate) use self::source::{MAX_FIELD_NUMBER, parse as parse_descriptor};
pub(crate) use self::wire::{Raw, read_tag};
