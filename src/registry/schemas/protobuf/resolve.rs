//! Completes the descriptor of a parsed text as `protoc` does, and rejects the mistakes that decoding tolerates.

use std::collections::{BTreeMap, HashSet};
use std::ops::Range;

use prost_reflect::prost_types::field_descriptor_proto::Type;
use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto,
};

use super::names::{descriptor_type, json_name, type_name};
use crate::decoding::protobuf::{Kind, ProtoSchema, qualified};
use crate::decoding::{Lookups, MAX_SCHEMA_BYTES};
use crate::registry::schemas::verdict::SchemaError;

/// The field numbers that Protobuf keeps for itself.
const INTERNAL_NUMBERS: Range<i32> = 19_000..20_000;

type Result<T = ()> = std::result::Result<T, SchemaError>;

/// `file` is the first file of `schema`.
pub(super) fn resolve(file: &mut FileDescriptorProto, schema: &ProtoSchema) -> Result {
    for (extended, extension) in schema.extensions_of(0) {
        if let Some(field) = schema.message(extended).field(extension.number) {
            let cause =
                format!("the extension {} has the number of {}", extension.name, field.name);
            return Err(SchemaError::new(cause));
        }
    }

    let is_proto3 = file.syntax() == "proto3";
    let mut resolver = Resolver { schema, is_proto3, lookups: Lookups::default(), name_bytes: 0 };
    let package = &schema.files[0].package;
    file.message_type.iter_mut().try_for_each(|it| resolver.message(package, it))?;
    resolver.enums(package, &mut file.enum_type)?;
    file.extension.iter_mut().try_for_each(|it| resolver.field(package, it))?;
    for method in file.service.iter_mut().flat_map(|service| &mut service.method) {
        for name in method.input_type.iter_mut().chain(&mut method.output_type) {
            resolver.qualify_message(package, name)?;
        }
    }
    Ok(())
}

struct Resolver<'a> {
    schema: &'a ProtoSchema,
    is_proto3: bool,
    lookups: Lookups,
    /// The length of all full names so far. Each can be hundreds of times as long as the name in the text.
    name_bytes: usize,
}

impl<'a> Resolver<'a> {
    /// The parser has limited the depth of the messages.
    fn message(&mut self, scope: &str, message: &mut DescriptorProto) -> Result {
        let name = qualified(scope, message.name());
        let numbers = BTreeMap::from_iter(message.field.iter().map(|it| (it.number(), it.name())));
        let reserved = message.reserved_range.iter().map(|it| it.start()..it.end());
        for range in reserved.chain([INTERNAL_NUMBERS]).filter(|range| !range.is_empty()) {
            if let Some((number, field)) = numbers.range(range).next() {
                return Err(SchemaError::new(format!(
                    "the field {name}.{field} has the reserved number {number}"
                )));
            }
        }

        let mut fields = message.field.iter_mut().chain(&mut message.extension);
        fields.try_for_each(|it| self.field(&name, it))?;
        self.enums(&name, &mut message.enum_type)?;
        message.nested_type.iter_mut().try_for_each(|it| self.message(&name, it))
    }

    fn field(&mut self, scope: &str, field: &mut FieldDescriptorProto) -> Result {
        if let Some(name) = &mut field.type_name {
            let kind = self.qualify(scope, name)?;
            field.set_type(descriptor_type(kind, field.r#type() == Type::Group));
        }
        if let Some(name) = &mut field.extendee {
            self.qualify_message(scope, name)?;
        }
        if field.json_name.is_none() {
            field.json_name = Some(json_name(field.name()));
        }
        Ok(())
    }

    fn enums(&self, scope: &str, enums: &mut [EnumDescriptorProto]) -> Result {
        let mut names = HashSet::new();
        let mut values = enums.iter().flat_map(|it| &it.value);
        if let Some(value) = values.find(|it| !names.insert(it.name())) {
            let name = qualified(scope, value.name());
            return Err(SchemaError::new(format!(
                "the enum value {name} is defined twice; the enums of one scope share their names"
            )));
        }
        enums.iter_mut().try_for_each(|it| self.enumeration(scope, it))
    }

    fn enumeration(&self, scope: &str, values: &mut EnumDescriptorProto) -> Result {
        let fault = match values.value.first() {
            None => Some("has no values"),
            Some(first) if self.is_proto3 && first.number() != 0 => Some("has to begin with 0"),
            Some(_) => None,
        };
        if let Some(fault) = fault {
            let name = qualified(scope, values.name());
            return Err(SchemaError::new(format!("the enum {name} {fault}")));
        }

        // Clients reject aliases without this option, which may have been dropped with the others.
        let numbers = HashSet::<i32>::from_iter(values.value.iter().map(|it| it.number()));
        if numbers.len() < values.value.len() {
            values.options.get_or_insert_default().allow_alias = Some(true);
        }
        Ok(())
    }

    /// Replaces the name of a type with its full name.
    fn qualify(&mut self, scope: &str, name: &mut String) -> Result<Kind<'a>> {
        let kind = self.schema.find_type(scope, name, &mut self.lookups)?;
        *name = format!(".{}", type_name(self.schema, kind));
        self.name_bytes += name.len();
        if self.name_bytes > MAX_SCHEMA_BYTES {
            let limit = MAX_SCHEMA_BYTES >> 20;
            return Err(SchemaError::new(format!("its descriptor is longer than {limit} MiB")));
        }
        Ok(kind)
    }

    fn qualify_message(&mut self, scope: &str, name: &mut String) -> Result {
        match self.qualify(scope, name)? {
            Kind::Message(_) => Ok(()),
            _ => Err(SchemaError::new(format!("the enum {name} is used as a message"))),
        }
    }
}
