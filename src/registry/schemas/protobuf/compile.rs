//! Makes the descriptor of a text, for clients that ask for `format=serialized`.
//!
//! It keeps Protobuf's own options and those of Confluent. Other custom options are dropped: only a descriptor pool
//! could interpret them, and that of `prost-reflect` is bounded in neither memory nor stack.

use std::collections::HashSet;
use std::sync::LazyLock;

use prost::Message;
use prost_reflect::prost_types::{FileDescriptorProto, UninterpretedOption};
use prost_reflect::{DescriptorPool, DynamicMessage, MessageDescriptor, ReflectMessage, Value};
use protox::file::File;

use super::names::FILE_NAME;
use super::resolve::resolve;
use crate::decoding::protobuf::{ProtoSchema, check_text_memory, parse_descriptor};
use crate::decoding::{Tokens, without_comments};
use crate::registry::schemas::verdict::SchemaError;

const META_NAME: &str = "confluent/meta.proto";

/// The options that Confluent's clients define themselves. The names and numbers are those of its Python client.
const META: &str = "syntax = 'proto3'; package confluent; import 'google/protobuf/descriptor.proto';
    message Meta { string doc = 1; map<string, string> params = 2; repeated string tags = 3; repeated Rule rules = 4; }
    message Rule { string name = 1; string doc = 2; string expr = 3; string sql = 4; }
    extend google.protobuf.FileOptions { Meta file_meta = 1088; }
    extend google.protobuf.MessageOptions { Meta message_meta = 1088; }
    extend google.protobuf.FieldOptions { Meta field_meta = 1088; }
    extend google.protobuf.EnumOptions { Meta enum_meta = 1088; }
    extend google.protobuf.EnumValueOptions { Meta enum_value_meta = 1088; }";

/// The type of a descriptor whose options include Confluent's.
static FILE_TYPE: LazyLock<MessageDescriptor> = LazyLock::new(|| {
    let meta = File::from_source(META_NAME, META).expect("the text is valid");
    let mut pool = DescriptorPool::global();
    pool.add_file_descriptor_proto(meta.into()).expect("the pool has its import");
    pool.get_message_by_name("google.protobuf.FileDescriptorProto").expect("the pool has the type")
});

/// `text` is the first file of `schema`.
pub(super) fn compile(text: &str, schema: &ProtoSchema) -> Result<Vec<u8>, SchemaError> {
    let mut file = match parse_with_options(text) {
        Some(file) => file,
        None => {
            check_droppable(text)?;
            parse_descriptor(FILE_NAME, text)?
        }
    };
    file.source_code_info = None;
    resolve(&mut file, schema)?;
    drop_missing_imports(&mut file, schema);

    let mut message = DynamicMessage::new(FILE_TYPE.clone());
    message.transcode_from(&file).map_err(|error| SchemaError::new(error.to_string()))?;
    drop(file);
    interpret_options(&mut message)?;
    Ok(message.encode_to_vec())
}

/// Returns `None` if the parser rejects the options, or might not be bounded with them.
fn parse_with_options(text: &str) -> Option<FileDescriptorProto> {
    let text = without_comments(text.trim_start_matches('\u{feff}').as_bytes());
    check_text_memory(&text).ok()?;
    // The number of ranges so far, while in an `extensions` statement.
    let mut n_ranges = 0;
    for range in Tokens::of(&text) {
        match &text[range] {
            // A `#` or a line break in a string can hide tokens from the estimate. A `/` begins an `Any`, which nests.
            token if token == b"#" || token == b"/" || token.contains(&b'\n') => return None,
            // The parser copies the options for each range.
            b"[" if n_ranges > 1 => return None,
            b"[" | b";" => n_ranges = 0,
            b"extensions" => n_ranges += 1,
            b"," if n_ranges > 0 => n_ranges += 1,
            _ => {}
        }
    }
    File::from_source(FILE_NAME, str::from_utf8(&text).ok()?).ok().map(Into::into)
}

/// A client chooses the fields that it encrypts by their tags, so it must not get a descriptor that has lost them.
fn check_droppable(options: &str) -> Result<(), SchemaError> {
    let tokens = Tokens::of(options.as_bytes()).map(|range| &options.as_bytes()[range]);
    let mut pairs = tokens.clone().zip(tokens.skip(1));
    let sets_tags = pairs.any(|pair| matches!(pair, (b"tags", b":") | (b".tags", b"=")));
    if sets_tags && options.contains("field_meta") {
        return Err(SchemaError::new(
            "its options can't be compiled, and without them its fields would lose their tags",
        ));
    }
    Ok(())
}

/// Validation has shown that these imports supply no type. A client can't load a descriptor without all its imports.
fn drop_missing_imports(file: &mut FileDescriptorProto, schema: &ProtoSchema) {
    let public = HashSet::<i32>::from_iter(std::mem::take(&mut file.public_dependency));
    file.weak_dependency.clear();
    for (index, name) in (0..).zip(std::mem::take(&mut file.dependency)) {
        if name == META_NAME || schema.has_import(&name) {
            if public.contains(&index) {
                file.public_dependency.push(file.dependency.len() as i32);
            }
            file.dependency.push(name);
        }
    }
}

/// Turns the options that the parser has only listed into fields, in each part of a descriptor.
fn interpret_options(part: &mut DynamicMessage) -> Result<(), SchemaError> {
    if let Some(Value::List(options)) = part.take_field_by_name("uninterpreted_option") {
        for option in options.iter().filter_map(|it| it.as_message()?.transcode_to().ok()) {
            let text = text_format(&option);
            let parsed = DynamicMessage::parse_text_format(part.descriptor(), &text);
            // Several options may set the fields of one message, which only the binary format merges.
            if !parsed.is_ok_and(|it| part.merge(&*it.encode_to_vec()).is_ok()) {
                check_droppable(&text)?;
            }
        }
        return Ok(());
    }
    for (_, value) in part.fields_mut() {
        let values = match value {
            Value::List(values) => values,
            one => std::slice::from_mut(one),
        };
        values.iter_mut().filter_map(Value::as_message_mut).try_for_each(interpret_options)?;
    }
    Ok(())
}

/// The option in Protobuf's text format: `(a).b = 1` becomes `[a]: {b: 1}`.
fn text_format(option: &UninterpretedOption) -> String {
    let path = Vec::from_iter(option.name.iter().map(|part| {
        let name = part.name_part.trim_start_matches('.');
        if part.is_extension { format!("[{name}]") } else { name.to_owned() }
    }));
    let value = match option {
        UninterpretedOption { string_value: Some(it), .. } => format!("\"{}\"", it.escape_ascii()),
        UninterpretedOption { aggregate_value: Some(it), .. } => format!("{{{it}}}"),
        // None of the known options is a number.
        _ => option.identifier_value().to_owned(),
    };
    format!("{}: {value}{}", path.join(": {"), "}".repeat(path.len().saturating_sub(1)))
}
