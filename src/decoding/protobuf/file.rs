//! One `.proto` as tables of its messages and enums. The types of other files are only names here, so that all schemas
//! which import the file can share it.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Range;
use std::sync::Arc;

use prost::Message as _;
use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto,
    FileDescriptorSet,
};

use super::source;
use super::well_known::Form;
use crate::decoding::error::{DecodeError, Result, invalid};
use crate::decoding::limits::check_name;

#[derive(Debug, Default)]
pub(crate) struct ProtoFile {
    pub(crate) package: String,
    pub(super) imports: Vec<Import>,
    pub(super) outer: Scope,
    pub(crate) messages: Vec<Message>,
    pub(crate) enums: Vec<Enum>,
    /// Each field that the file adds to a message, after that message.
    pub(super) extensions: Vec<(TypeName, ProtoField)>,
    /// The names that the file uses without defining them, as they are written.
    pub(super) externals: Vec<String>,
}

#[derive(Debug)]
pub(super) struct Import {
    pub(super) name: String,
    pub(super) is_public: bool,
}

/// The types that are declared directly in a file or a message.
#[derive(Debug, Default)]
pub(super) struct Scope {
    by_name: HashMap<String, Declared>,
    /// The messages, in the order of the descriptor.
    pub(super) messages: Vec<usize>,
}

/// An index into one of a file's tables.
#[derive(Clone, Copy, Debug)]
pub(super) enum Declared {
    Message(usize),
    Enum(usize),
}

#[derive(Clone, Copy, Debug)]
pub(super) enum TypeName {
    Local(Declared),
    External(usize),
}

#[derive(Debug)]
pub(crate) struct Message {
    pub(crate) full_name: Arc<str>,
    /// Sorted by their numbers.
    pub(crate) fields: Vec<ProtoField>,
    /// The numbers of the fields that were removed.
    pub(super) reserved: Vec<Range<i32>>,
    pub(super) nested: Scope,
    pub(super) form: Form,
    pub(crate) is_map_entry: bool,
    parent: Option<usize>,
}

#[derive(Debug)]
pub(crate) struct Enum {
    pub(crate) full_name: String,
    pub(crate) names: BTreeMap<i32, String>,
    /// Whether this is `google.protobuf.NullValue`.
    pub(super) is_null: bool,
}

#[derive(Debug)]
pub(crate) struct ProtoField {
    /// The name in JSON.
    pub(crate) name: String,
    pub(crate) number: u32,
    pub(super) kind: FieldKind,
    pub(crate) oneof: Option<i32>,
    pub(crate) is_repeated: bool,
    pub(crate) is_required: bool,
    /// Whether its declaration tells a missing value from the default. A message is always told apart.
    pub(crate) is_optional: bool,
    pub(super) is_extension: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum FieldKind {
    Scalar(Type),
    Named(TypeName),
    Group(TypeName),
}

impl ProtoFile {
    /// `name` is for errors.
    pub(crate) fn parse(name: &str, text: &str) -> Result<ProtoFile> {
        ProtoFile::new(&source::parse(name, text)?)
    }

    /// Reads the names and files of a descriptor set, as `protoc` writes it. Sets that were joined may repeat a file.
    pub(in crate::decoding) fn parse_set(bytes: &[u8]) -> Result<Vec<(String, Arc<ProtoFile>)>> {
        let set =
            FileDescriptorSet::decode(bytes).map_err(|_| invalid("it is no descriptor set"))?;
        let mut by_name = HashMap::new();
        let mut files = Vec::new();
        for file in &set.file {
            match by_name.insert(file.name(), file) {
                None => files.push((file.name().to_owned(), Arc::new(ProtoFile::new(file)?))),
                Some(earlier) if earlier == file => {}
                Some(_) => return Err(invalid(format!("it has two versions of {}", file.name()))),
            }
        }
        Ok(files)
    }

    pub(crate) fn new(descriptor: &FileDescriptorProto) -> Result<ProtoFile> {
        let is_proto3 = match descriptor.syntax() {
            "" | "proto2" => false,
            "proto3" => true,
            "editions" => return Err(DecodeError::Editions),
            _ => return Err(invalid("its syntax is neither proto2 nor proto3")),
        };
        check_name(descriptor.package().len())?;
        let public = HashSet::<&i32>::from_iter(&descriptor.public_dependency);
        let import = |(index, name): (i32, &String)| Import {
            name: name.clone(),
            is_public: public.contains(&index),
        };
        let file = ProtoFile {
            package: descriptor.package().to_owned(),
            imports: (0..).zip(&descriptor.dependency).map(import).collect(),
            ..ProtoFile::default()
        };
        let mut builder =
            Builder { file, is_proto3, descriptors: Vec::new(), externals: HashMap::new() };
        builder.file.outer =
            builder.declare(None, &descriptor.message_type, &descriptor.enum_type)?;
        builder.add_extensions(None, &descriptor.extension)?;
        (0..builder.descriptors.len()).try_for_each(|message| builder.add_fields(message))?;
        Ok(builder.file)
    }

    pub(super) fn find(&self, full_name: &str) -> Option<Declared> {
        if self.package.is_empty() {
            return self.find_in(&self.outer, full_name);
        }
        self.find_in(&self.outer, full_name.strip_prefix(&self.package)?.strip_prefix('.')?)
    }

    fn find_in(&self, scope: &Scope, path: &str) -> Option<Declared> {
        let Some((first, rest)) = path.split_once('.') else {
            return scope.by_name.get(path).copied();
        };
        let Declared::Message(outer) = scope.by_name.get(first)? else { return None };
        self.find_in(&self.messages[*outer].nested, rest)
    }

    /// Finds a type from inside the message `user`. The innermost declaration counts.
    pub(super) fn find_from(&self, user: Option<usize>, name: &str) -> Option<Declared> {
        if let Some(full_name) = name.strip_prefix('.') {
            return self.find(full_name);
        }
        let around = std::iter::successors(user, |message| self.messages[*message].parent);
        let mut scopes = around.map(|message| &self.messages[message].nested).chain([&self.outer]);
        scopes.find_map(|scope| self.find_in(scope, name))
    }

    pub(in crate::decoding) fn has_type(&self, full_name: &str) -> bool {
        self.find(full_name).is_some()
    }

    /// The full names of the messages that aren't nested.
    pub(in crate::decoding) fn outer_names(&self) -> impl Iterator<Item = &str> {
        self.outer.messages.iter().map(|message| &*self.messages[*message].full_name)
    }

    pub(in crate::decoding) fn import_names(&self) -> impl Iterator<Item = &str> {
        self.imports.iter().map(|import| &*import.name)
    }

    pub(crate) fn name_bytes(&self) -> usize {
        let of_messages = self.messages.iter().map(|message| message.full_name.len());
        let of_enums = self.enums.iter().map(|it| it.full_name.len());
        let of_extensions = self.extensions.iter().map(|(_, field)| field.name.len());
        of_messages.chain(of_enums).chain(of_extensions).sum()
    }
}

impl Message {
    pub(crate) fn field(&self, number: u32) -> Option<&ProtoField> {
        let index = self.fields.binary_search_by_key(&number, |field| field.number).ok()?;
        Some(&self.fields[index])
    }

    /// A schema can declare any message to be the entry of a map.
    pub(crate) fn can_be_map_entry(&self) -> bool {
        let [key, value] = &self.fields[..] else { return false };
        let FieldKind::Scalar(key_type) = key.kind else { return false };
        !matches!(key_type, Type::Float | Type::Double | Type::Bytes)
            && [key.number, value.number] == [1, 2]
            && !key.is_repeated
            && !value.is_repeated
    }
}

impl ProtoField {
    pub(crate) const fn is_group(&self) -> bool {
        matches!(self.kind, FieldKind::Group(_))
    }
}

/// Declares all types first, since a field may use one that comes later.
struct Builder<'a> {
    file: ProtoFile,
    is_proto3: bool,
    /// The descriptor of each of the file's messages.
    descriptors: Vec<&'a DescriptorProto>,
    externals: HashMap<&'a str, usize>,
}

impl<'a> Builder<'a> {
    fn full_name(&self, parent: Option<usize>, name: &str) -> Result<String> {
        let scope = parent.map_or(&*self.file.package, |it| &self.file.messages[it].full_name);
        check_name(scope.len() + name.len())?;
        Ok(qualified(scope, name))
    }

    /// The parsers of both forms of a file limit the nesting of messages.
    fn declare(
        &mut self,
        parent: Option<usize>,
        messages: &'a [DescriptorProto],
        enums: &[EnumDescriptorProto],
    ) -> Result<Scope> {
        let mut scope = Scope::default();
        let mut add = |name: &str, declared| match scope.by_name.insert(name.to_owned(), declared) {
            Some(_) => Err(invalid(format!("the type `{name}` is defined twice"))),
            None => Ok(()),
        };
        for descriptor in messages {
            let index = self.declare_message(parent, descriptor)?;
            add(descriptor.name(), Declared::Message(index))?;
            scope.messages.push(index);
        }
        for descriptor in enums {
            add(descriptor.name(), Declared::Enum(self.file.enums.len()))?;
            let mut names = BTreeMap::new();
            for value in &descriptor.value {
                // Of several names for one number, the first counts.
                names.entry(value.number()).or_insert_with(|| value.name().to_owned());
            }
            let full_name = self.full_name(parent, descriptor.name())?;
            let is_null = full_name == "google.protobuf.NullValue";
            self.file.enums.push(Enum { full_name, names, is_null });
        }
        Ok(scope)
    }

    fn declare_message(
        &mut self,
        parent: Option<usize>,
        descriptor: &'a DescriptorProto,
    ) -> Result<usize> {
        let index = self.file.messages.len();
        let full_name = self.full_name(parent, descriptor.name())?;
        self.descriptors.push(descriptor);
        self.file.messages.push(Message {
            form: Form::of(&full_name),
            full_name: full_name.into(),
            fields: Vec::new(),
            reserved: descriptor.reserved_range.iter().map(|it| it.start()..it.end()).collect(),
            nested: Scope::default(),
            is_map_entry: is_map_entry(descriptor),
            parent,
        });
        self.file.messages[index].nested =
            self.declare(Some(index), &descriptor.nested_type, &descriptor.enum_type)?;
        Ok(index)
    }

    fn add_fields(&mut self, index: usize) -> Result<()> {
        let descriptor = self.descriptors[index];
        let fields = descriptor.field.iter().map(|field| self.field(Some(index), field));
        let mut fields: Vec<ProtoField> = fields.collect::<Result<_>>()?;
        fields.sort_by_key(|field| field.number);
        let message = &mut self.file.messages[index];
        message.fields = fields;
        let name = &message.full_name;
        if let Some(pair) = message.fields.windows(2).find(|pair| pair[0].number == pair[1].number)
        {
            return Err(invalid(format!(
                "{name} has two fields with the number {}",
                pair[0].number
            )));
        }
        let mut names = HashSet::new();
        if let Some(field) = message.fields.iter().find(|field| !names.insert(&field.name)) {
            return Err(invalid(format!("{name} has two fields with the name {}", field.name)));
        }
        if message.is_map_entry && !message.can_be_map_entry() {
            return Err(invalid(format!("{name} can't be the entry of a map")));
        }
        self.add_extensions(Some(index), &descriptor.extension)
    }

    fn add_extensions(
        &mut self,
        parent: Option<usize>,
        fields: &'a [FieldDescriptorProto],
    ) -> Result<()> {
        // Extensions of Protobuf's own messages define options.
        for descriptor in fields.iter().filter(|it| !it.extendee().contains("google.protobuf.")) {
            let field = ProtoField {
                name: format!("[{}]", self.full_name(parent, descriptor.name())?),
                oneof: None,
                is_optional: true,
                is_extension: true,
                ..self.field(parent, descriptor)?
            };
            let extended = self.type_name(parent, descriptor.extendee())?;
            self.file.extensions.push((extended, field));
        }
        Ok(())
    }

    fn field(
        &mut self,
        parent: Option<usize>,
        descriptor: &'a FieldDescriptorProto,
    ) -> Result<ProtoField> {
        // The parser leaves out the type of a field that names one.
        let kind = match descriptor.r#type.and_then(|number| Type::try_from(number).ok()) {
            None | Some(Type::Message | Type::Enum) => {
                FieldKind::Named(self.type_name(parent, descriptor.type_name())?)
            }
            Some(Type::Group) => FieldKind::Group(self.type_name(parent, descriptor.type_name())?),
            Some(scalar) => FieldKind::Scalar(scalar),
        };
        Ok(ProtoField {
            name: descriptor.name().to_owned(),
            number: descriptor.number().cast_unsigned(),
            kind,
            oneof: descriptor.oneof_index,
            is_repeated: descriptor.label() == Label::Repeated,
            is_required: descriptor.label() == Label::Required,
            is_optional: !self.is_proto3
                || descriptor.oneof_index.is_some()
                || descriptor.proto3_optional(),
            is_extension: false,
        })
    }

    fn type_name(&mut self, user: Option<usize>, name: &'a str) -> Result<TypeName> {
        check_name(name.len())?;
        if let Some(declared) = self.file.find_from(user, name) {
            return Ok(TypeName::Local(declared));
        }
        Ok(TypeName::External(*self.externals.entry(name).or_insert_with(|| {
            self.file.externals.push(name.to_owned());
            self.file.externals.len() - 1
        })))
    }
}

pub(crate) fn qualified(scope: &str, name: &str) -> String {
    if scope.is_empty() { name.to_owned() } else { format!("{scope}.{name}") }
}

/// The parser doesn't interpret the options that a text spells out.
fn is_map_entry(descriptor: &DescriptorProto) -> bool {
    let Some(options) = &descriptor.options else { return false };
    options.map_entry()
        || options.uninterpreted_option.iter().any(|option| {
            matches!(&option.name[..], [only] if only.name_part == "map_entry")
                && option.identifier_value() == "true"
        })
}
