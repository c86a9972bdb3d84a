//! Prints a descriptor as a text, without its custom options, for clients that parse only texts.
//!
//! A descriptor has a nested message for each map and group, which a text declares with its field. Each other nested
//! message has to keep its index, whether or not a client counts those. So it is printed before such fields, and if it
//! follows one in the descriptor, a placeholder takes that position. Spelling a map out would also keep the indexes,
//! but `protoc` and Go's client reject that.

use std::collections::{HashMap, HashSet};

use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto,
    ServiceDescriptorProto,
};
use prost_reflect::{ReflectMessage, Value};

use super::indexes::placeholder_name;
use super::names::{entry_name, json_name, keyword};
use crate::decoding::protobuf::MAX_FIELD_NUMBER;

/// The text of an invalid descriptor is invalid, or has other messages.
pub(super) fn print(file: &FileDescriptorProto) -> String {
    let is_proto3 = file.syntax() == "proto3";
    let mut printer = Printer { text: String::new(), depth: 0, is_proto3 };
    printer.line(&format!("syntax = \"proto{}\";", if is_proto3 { 3 } else { 2 }));
    if !file.package().is_empty() {
        printer.line(&format!("package {};", file.package()));
    }
    let public = HashSet::<&i32>::from_iter(&file.public_dependency);
    for (index, name) in (0..).zip(&file.dependency) {
        let modifier = if public.contains(&index) { "public " } else { "" };
        printer.line(&format!("import {modifier}{};", quoted(name)));
    }
    printer.options(&file.options);

    // The client of kafkajs takes the first declaration for the message of a record.
    let mut nested = Nested::new(&file.message_type, &[], &file.extension);
    printer.declarations(&mut nested, &file.enum_type, &file.extension);
    file.service.iter().for_each(|service| printer.service(service));
    printer.text
}

/// Whether the text of a descriptor has a placeholder.
pub(super) fn has_placeholders(file: &FileDescriptorProto) -> bool {
    Nested::new(&file.message_type, &[], &file.extension).has_placeholders_within()
}

/// The messages that are declared directly in a file or a message.
struct Nested<'a> {
    messages: &'a [DescriptorProto],
    positions: HashMap<&'a str, usize>,
    /// By its position, the map or group that declares a message.
    owners: HashMap<usize, &'a FieldDescriptorProto>,
    /// The position after the last message that no field declares.
    declared_end: usize,
    n_printed: usize,
}

impl<'a> Nested<'a> {
    fn new(
        messages: &'a [DescriptorProto],
        fields: &'a [FieldDescriptorProto],
        extensions: &'a [FieldDescriptorProto],
    ) -> Nested<'a> {
        let positions = messages.iter().map(DescriptorProto::name).zip(0..).collect();
        let mut nested =
            Nested { messages, positions, owners: HashMap::new(), declared_end: 0, n_printed: 0 };
        for field in fields.iter().chain(extensions) {
            if let Some(position) = nested.type_of(field)
                && (field.r#type() == Type::Group || is_map(field, &messages[position]))
            {
                nested.owners.insert(position, field);
            }
        }
        let last = (0..messages.len()).rfind(|position| !nested.owners.contains_key(position));
        nested.declared_end = last.map_or(0, |last| last + 1);
        nested
    }

    fn of(message: &'a DescriptorProto) -> Nested<'a> {
        Nested::new(&message.nested_type, &message.field, &message.extension)
    }

    fn has_placeholders(&self) -> bool {
        self.owners.keys().any(|position| *position < self.declared_end)
    }

    /// Parsing has limited the depth of the messages.
    fn has_placeholders_within(&self) -> bool {
        self.has_placeholders()
            || self.messages.iter().any(|it| Nested::of(it).has_placeholders_within())
    }

    fn type_of(&self, field: &FieldDescriptorProto) -> Option<usize> {
        self.positions.get(field.type_name().rsplit('.').next()?).copied()
    }

    /// The position of the message that a field declares. Each message has at most one such field.
    fn declared_by(&self, field: &FieldDescriptorProto) -> Option<usize> {
        let position = self.type_of(field)?;
        std::ptr::eq(*self.owners.get(&position)?, field).then_some(position)
    }
}

struct Printer {
    text: String,
    depth: usize,
    is_proto3: bool,
}

impl Printer {
    fn line(&mut self, line: &str) {
        self.text.extend(std::iter::repeat_n("  ", self.depth).chain([line, "\n"]));
    }

    fn block(&mut self, head: &str, print_body: impl FnOnce(&mut Printer)) {
        if self.depth == 0 {
            self.line("");
        }
        self.line(&format!("{head} {{"));
        self.depth += 1;
        print_body(self);
        self.depth -= 1;
        self.line("}");
    }

    fn options(&mut self, options: &Option<impl ReflectMessage>) {
        settings(options).iter().for_each(|setting| self.line(&format!("option {setting};")));
    }

    /// Parsing has limited the depth of the messages.
    fn body(&mut self, message: &DescriptorProto) {
        self.options(&message.options);
        let mut nested = Nested::of(message);
        if nested.has_placeholders() {
            self.messages_before(nested.declared_end, &mut nested);
        }
        self.fields(message, &mut nested);
        self.declarations(&mut nested, &message.enum_type, &message.extension);
        for range in &message.extension_range {
            self.line(&format!("extensions {};", field_numbers(range.start(), range.end())));
        }
        for range in &message.reserved_range {
            self.line(&format!("reserved {};", field_numbers(range.start(), range.end())));
        }
        self.reserved_names(&message.reserved_name);
    }

    fn reserved_names(&mut self, names: &[String]) {
        names.iter().for_each(|name| self.line(&format!("reserved {};", quoted(name))));
    }

    /// Prints each `oneof` in the place of its first field.
    fn fields(&mut self, message: &DescriptorProto, nested: &mut Nested<'_>) {
        let mut oneofs: HashMap<i32, Vec<&FieldDescriptorProto>> = HashMap::new();
        for field in &message.field {
            if let Some(index) = oneof_index(field) {
                oneofs.entry(index).or_default().push(field);
            }
        }
        for field in &message.field {
            let Some(index) = oneof_index(field) else {
                self.messages_before(nested.declared_by(field).unwrap_or(0), nested);
                self.field(field, nested);
                continue;
            };
            let Some(members) = oneofs.remove(&index) else { continue };
            let first_group = members.iter().find_map(|member| nested.declared_by(member));
            self.messages_before(first_group.unwrap_or(0), nested);
            let oneof = usize::try_from(index).ok().and_then(|it| message.oneof_decl.get(it));
            self.block(&format!("oneof {}", oneof.map_or("", |it| it.name())), |printer| {
                members.iter().for_each(|member| printer.field(member, nested));
            });
        }
    }

    fn field(&mut self, field: &FieldDescriptorProto, nested: &Nested<'_>) {
        let label = match field.label() {
            Label::Repeated => "repeated ",
            Label::Required => "required ",
            Label::Optional if field.proto3_optional() => "optional ",
            Label::Optional if self.is_proto3 || field.oneof_index.is_some() => "",
            Label::Optional => "optional ",
        };
        let name = field.name();
        let end = format!("= {}{}", field.number(), bracketed(&field_settings(field)));
        match nested.declared_by(field).map(|position| &nested.messages[position]) {
            Some(group) if field.r#type() == Type::Group => {
                self.block(&format!("{label}group {} {end}", group.name()), |it| it.body(group));
            }
            Some(entry) => {
                let [key, value] = [0, 1].map(|index| field_type(&entry.field[index]));
                self.line(&format!("map<{key}, {value}> {name} {end};"));
            }
            None => self.line(&format!("{label}{} {name} {end};", field_type(field))),
        }
    }

    /// Prints the nested messages up to a position, except those that are printed with a field.
    fn messages_before(&mut self, position: usize, nested: &mut Nested<'_>) {
        while nested.n_printed < position {
            let message = &nested.messages[nested.n_printed];
            match nested.owners.get(&nested.n_printed) {
                None => self.block(&format!("message {}", message.name()), |it| it.body(message)),
                Some(_) if nested.n_printed < nested.declared_end => {
                    let name =
                        placeholder_name(message.name(), |it| nested.positions.contains_key(it));
                    self.line(&format!("message {name} {{}}"));
                }
                Some(owner) if owner.extendee.is_some() => self.extension(owner, nested),
                Some(_) => {}
            }
            nested.n_printed += 1;
        }
    }

    fn extension(&mut self, field: &FieldDescriptorProto, nested: &Nested<'_>) {
        self.block(&format!("extend {}", field.extendee()), |it| it.field(field, nested));
    }

    /// Prints the remaining messages, and then the enums and extensions.
    fn declarations(
        &mut self,
        nested: &mut Nested<'_>,
        enums: &[EnumDescriptorProto],
        extensions: &[FieldDescriptorProto],
    ) {
        self.messages_before(nested.messages.len(), nested);
        enums.iter().for_each(|values| self.enumeration(values));
        for field in extensions {
            if nested.declared_by(field).is_none_or(|position| position < nested.declared_end) {
                self.extension(field, nested);
            }
        }
    }

    fn enumeration(&mut self, values: &EnumDescriptorProto) {
        self.block(&format!("enum {}", values.name()), |printer| {
            printer.options(&values.options);
            for value in &values.value {
                let options = bracketed(&settings(&value.options));
                printer.line(&format!("{} = {}{options};", value.name(), value.number()));
            }
            for range in &values.reserved_range {
                printer.line(&format!("reserved {} to {};", range.start(), range.end()));
            }
            printer.reserved_names(&values.reserved_name);
        });
    }

    fn service(&mut self, service: &ServiceDescriptorProto) {
        let stream = |is_stream| if is_stream { "stream " } else { "" };
        self.block(&format!("service {}", service.name()), |printer| {
            for method in &service.method {
                let input = format!("{}{}", stream(method.client_streaming()), method.input_type());
                let output =
                    format!("{}{}", stream(method.server_streaming()), method.output_type());
                printer.line(&format!("rpc {}({input}) returns ({output});", method.name()));
            }
        });
    }
}

/// Whether `map<K, V>` compiles to this field and this type of it. Any other map is spelt out as its entries.
fn is_map(field: &FieldDescriptorProto, entry: &DescriptorProto) -> bool {
    entry.options.as_ref().is_some_and(|options| options.map_entry())
        && field.label() == Label::Repeated
        && field.extendee.is_none()
        && entry.name() == entry_name(field.name())
        && entry.field.iter().map(|it| (it.name(), it.number())).eq([("key", 1), ("value", 2)])
}

/// In proto3, each `optional` field has a `oneof` of its own that the text doesn't show.
fn oneof_index(field: &FieldDescriptorProto) -> Option<i32> {
    if field.proto3_optional() { None } else { field.oneof_index }
}

fn field_type(field: &FieldDescriptorProto) -> &str {
    if field.type_name().is_empty() { keyword(field.r#type()) } else { field.type_name() }
}

/// `end` is the first number after the range.
fn field_numbers(start: i32, end: i32) -> String {
    match end.saturating_sub(1) {
        last if last == start => start.to_string(),
        last if i64::from(last) >= MAX_FIELD_NUMBER.into() => format!("{start} to max"),
        last => format!("{start} to {last}"),
    }
}

fn field_settings(field: &FieldDescriptorProto) -> Vec<String> {
    let mut all = settings(&field.options);
    if let Some(value) = &field.default_value {
        all.push(match field.r#type() {
            Type::String => format!("default = {}", quoted(value)),
            // A descriptor has these bytes with their escapes.
            Type::Bytes => format!("default = \"{value}\""),
            _ => format!("default = {value}"),
        });
    }
    if field.json_name.as_ref().is_some_and(|name| *name != json_name(field.name())) {
        all.push(format!("json_name = {}", quoted(field.json_name())));
    }
    all
}

/// Each of Protobuf's own options that is set, as `name = value`.
fn settings(options: &Option<impl ReflectMessage>) -> Vec<String> {
    let Some(options) = options.as_ref().map(ReflectMessage::transcode_to_dynamic) else {
        return Vec::new();
    };
    let settings = options.fields().filter_map(|(field, value)| {
        let value = match value {
            Value::Bool(value) => value.to_string(),
            Value::String(value) => quoted(value),
            Value::EnumNumber(it) => field.kind().as_enum()?.get_value(*it)?.name().to_owned(),
            _ => return None,
        };
        Some(format!("{} = {value}", field.name()))
    });
    settings.collect()
}

fn bracketed(settings: &[String]) -> String {
    if settings.is_empty() { String::new() } else { format!(" [{}]", settings.join(", ")) }
}

/// Escapes as little as possible, since the parser of kafkajs's client knows few escapes.
fn quoted(text: &str) -> String {
    let mut literal = String::from('"');
    for character in text.chars() {
        if character.is_ascii() && character != '\'' {
            literal.extend((character as u8).escape_ascii().map(char::from));
        } else {
            literal.push(character);
        }
    }
    literal + "\""
}
