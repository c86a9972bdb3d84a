//! Protobuf schemas, which clients send as a text or as a descriptor in base64.
//!
//! - `resolve` validates a parsed text, and gives its types their full names. `skipped` validates its options.
//! - `compile` makes a descriptor of a text, and `print` a text of a descriptor, since each client reads only one.
//! - `form` decides which schemas share an id, and `outline` which have the same messages.
//! - `indexes` keeps the positions by which records name their messages.
//! - `check` compares a reader with a writer. `maps` finds the entries of maps, however they are spelled.
//!
//! `decoding` parses and links the files, so the records of each valid schema can be decoded.

mod check;
mod compile;
mod form;
mod indexes;
mod maps;
mod names;
mod outline;
mod print;
mod resolve;
mod skipped;
#[cfg(test)]
mod tests;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost_reflect::prost_types::FileDescriptorProto;

use self::indexes::{Indexes, remove_placeholders};
use self::names::FILE_NAME;
use self::outline::{outline, outline_with};
use super::text::Text;
use super::verdict::{Incompatibility, SchemaError, Steps};
use crate::decoding::protobuf::{MessageId, ProtoFile, ProtoSchema, parse_descriptor};

/// The most memory for the full names of all referenced types.
const MAX_NAME_BYTES: usize = 16 << 20;

/// The referenced files, by the names with which they are imported.
type Imports<'a> = HashMap<&'a str, Arc<ProtoFile>>;

#[derive(Debug)]
pub(crate) struct ProtobufSchema {
    /// The schema's own file without placeholders, followed by those that it imports.
    linked: ProtoSchema,
    /// The entries of its maps, also those that are spelled out.
    entries: HashSet<MessageId>,
    /// The message indexes of its text.
    indexes_form: Vec<u8>,
    /// The text that was sent, or the printed descriptor.
    text: String,
    /// The descriptor, if that was sent.
    descriptor: Option<Vec<u8>>,
}

impl ProtobufSchema {
    pub(super) fn parse(text: &str, references: &[Text<'_>]) -> Result<Self, SchemaError> {
        let imports = parse_imports(references)?;
        let mut file = parse_descriptor(FILE_NAME, text)?;
        if is_empty(&file) {
            return Err(SchemaError::new("it declares nothing"));
        }
        let Ok(descriptor) = STANDARD.decode(text) else {
            return ProtobufSchema::of_text(text.to_owned(), file, &imports);
        };

        // A descriptor is valid if its text is, and says the same. So each client can read each valid schema.
        ProtoFile::new(&file)?;
        let text = print::print(&file);
        remove_placeholders(&mut file.message_type);
        let linked = link(&file, &imports)?;
        drop(file);
        let printed = parse_descriptor(FILE_NAME, &text)
            .map_err(SchemaError::from)
            .and_then(|file| ProtobufSchema::of_text(text, file, &imports))
            .map_err(|error| error.within("the text of its descriptor"))?;
        if outline(&printed.linked) != outline(&linked) {
            return Err(SchemaError::new("no .proto file compiles to this descriptor"));
        }
        Ok(ProtobufSchema { descriptor: Some(descriptor), ..printed })
    }

    fn of_text(
        text: String,
        mut file: FileDescriptorProto,
        imports: &Imports<'_>,
    ) -> Result<Self, SchemaError> {
        skipped::check_skipped(&text)?;
        // The tables limit the length of the full names, which the indexes hold too.
        ProtoFile::new(&file)?;
        let indexes = Indexes::of_text(&file);
        remove_placeholders(&mut file.message_type);
        let linked = link(&file, imports)?;
        resolve::resolve(&mut file, &linked)?;

        let entries = maps::entries(&linked);
        let indexes_form = indexes.form(&entries.iter().map(|it| linked.name(*it)).collect());
        Ok(ProtobufSchema { linked, entries, indexes_form, text, descriptor: None })
    }

    pub(super) fn form(&self) -> Vec<u8> {
        match &self.descriptor {
            Some(descriptor) => form::of_descriptor(descriptor),
            None => form::of_text(&self.text),
        }
    }

    pub(super) fn check_reads(
        &self,
        writer: &Self,
        steps: &mut Steps,
    ) -> Result<(), Incompatibility> {
        check::check_reads(&self.linked, &self.entries, &writer.linked, &writer.entries, steps)
    }

    /// Whether a valid schema is a descriptor. No text that declares something has only the characters of base64.
    pub(crate) fn is_descriptor(text: &str) -> bool {
        STANDARD.decode(text).is_ok()
    }

    /// Is equal for two files that declare the same messages, in order, with the same fields. Their options and imports
    /// may differ. No id is derived from this.
    pub(crate) fn messages_form(&self) -> Vec<u8> {
        outline(&self.linked).into_bytes()
    }

    /// Like [`ProtobufSchema::messages_form`], but a map may be spelled out.
    pub(super) fn lookup_form(&self) -> Vec<u8> {
        outline_with(&self.linked, |id| self.entries.contains(&id)).into_bytes()
    }

    /// For two files with the same messages, this is equal if each client gives each message the same indexes in both.
    pub(crate) fn indexes_form(&self) -> Vec<u8> {
        self.indexes_form.clone()
    }

    /// Whether the text of a descriptor has placeholders. The descriptor isn't validated.
    pub(crate) fn needs_placeholders(descriptor: &str) -> bool {
        parse_descriptor(FILE_NAME, descriptor).is_ok_and(|file| print::has_placeholders(&file))
    }

    /// A text as it was sent, or a descriptor as a text without custom options.
    pub(crate) fn as_text(&self) -> &str {
        &self.text
    }

    /// The descriptor in base64. Fails if that of a text would lack the tags of its fields.
    pub(crate) fn serialized(&self) -> Result<String, SchemaError> {
        match &self.descriptor {
            Some(descriptor) => Ok(STANDARD.encode(descriptor)),
            None => Ok(STANDARD.encode(compile::compile(&self.text, &self.linked)?)),
        }
    }
}

/// Of two versions of one file, the later one counts, as in decoding.
fn parse_imports<'a>(references: &[Text<'a>]) -> Result<Imports<'a>, SchemaError> {
    let mut imports = Imports::new();
    let mut name_bytes = 0;
    for Text { name, text } in references {
        let file = ProtoFile::parse(name, text)
            .map_err(|error| SchemaError::from(error).within(format!("the reference `{name}`")))?;
        // A full name can be a hundred times as long as its declaration.
        name_bytes += file.name_bytes();
        if name_bytes > MAX_NAME_BYTES {
            return Err(SchemaError::new(
                "the full names of the types in its references are too long",
            ));
        }
        imports.insert(name, Arc::new(file));
    }
    Ok(imports)
}

fn link(file: &FileDescriptorProto, imports: &Imports<'_>) -> Result<ProtoSchema, SchemaError> {
    let own = (String::new(), Arc::new(ProtoFile::new(file)?));
    Ok(ProtoSchema::link(vec![own], &|name| Ok(imports.get(name).cloned()))?)
}

/// Protobuf skips unknown fields, so many words are the base64 of an empty descriptor.
fn is_empty(file: &FileDescriptorProto) -> bool {
    file.syntax.is_none()
        && file.package.is_none()
        && file.dependency.is_empty()
        && file.message_type.is_empty()
        && file.enum_type.is_empty()
}
