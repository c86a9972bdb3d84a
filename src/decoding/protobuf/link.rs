//! Joins files into a schema, by finding the types that each takes from its imports.
//!
//! A missing import is an error only if a type is missing, too, since many imports only define options.
//!
//! Further files can be added, which the schema doesn't import. They supply extensions, and the types in an `Any`.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::{Arc, LazyLock};

use prost_reflect::prost_types::field_descriptor_proto::Type;
use prost_reflect::prost_types::{FieldDescriptorProto, FileDescriptorProto};
use protox::file::{FileResolver, GoogleFileResolver};

use super::file::{Declared, Enum, FieldKind, Message, ProtoField, ProtoFile, TypeName, qualified};
use crate::decoding::error::{DecodeError, Result, invalid};
use crate::decoding::limits::{Lookups, MAX_REFERENCES};

/// All built-in files. An `Any` may hold their types without an import.
pub(super) static BUILT_IN: LazyLock<ProtoSchema> = LazyLock::new(|| {
    let files = Vec::from_iter(FILES.clone());
    ProtoSchema::link(files, &|_| Ok(None)).expect("the built-in files are complete")
});

/// Returns an imported file, if there is one of this name.
type Import<'a> = &'a dyn Fn(&str) -> Result<Option<Arc<ProtoFile>>>;

#[derive(Debug, Default)]
pub(crate) struct ProtoSchema {
    pub(crate) files: Vec<Arc<ProtoFile>>,
    /// For each file, the file and the declaration of each of its externals.
    links: Vec<Vec<(usize, Declared)>>,
    /// The rank of each file. No file has a higher rank than an earlier one.
    ranks: Vec<Rank>,
    /// The index of each file by its name; `None` for an import that is missing.
    names: HashMap<String, Option<usize>>,
    /// By a message and the number of a field: the file that adds this field, and its index among the extensions there.
    extensions: HashMap<(MessageId, u32), (usize, usize)>,
    /// The extensions that two further files of the same rank define.
    contested: HashSet<(MessageId, u32)>,
    root: usize,
}

/// Why a file is in a schema, from the highest rank to the lowest. Of two definitions, that of the higher rank counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::decoding) enum Rank {
    /// The schema's own file, or one that it imports.
    Own,
    Named,
    InFolder,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct MessageId {
    pub(crate) file: usize,
    pub(crate) index: usize,
}

/// The type of a field.
#[derive(Clone, Copy)]
pub(crate) enum Kind<'a> {
    Scalar(Type),
    Enum(&'a Enum),
    Message(MessageId),
}

impl ProtoSchema {
    /// `files` keep their positions, and what they import is added after them.
    pub(crate) fn link(
        files: Vec<(String, Arc<ProtoFile>)>,
        import: Import<'_>,
    ) -> Result<ProtoSchema> {
        let mut schema = ProtoSchema::default();
        for (name, file) in files {
            schema.names.insert(name, Some(schema.files.len()));
            schema.files.push(file);
        }
        schema.link_new_files(Rank::Own, import)?;
        // As in Confluent's serializers, a file that only passes another on stands for that one.
        if let Some(first) = schema.files.first()
            && first.messages.is_empty()
            && let [only] = &first.imports[..]
            && only.is_public
        {
            schema.root = schema.names[&only.name].unwrap_or(0);
        }
        Ok(schema)
    }

    /// Adds a file that the schema doesn't import. Add the files by rank. After an error, the schema is still usable.
    pub(in crate::decoding) fn add_further(
        &mut self,
        file: Arc<ProtoFile>,
        rank: Rank,
        import: Import<'_>,
    ) -> Result<()> {
        let n_files = self.files.len();
        self.add_once(file);
        self.link_new_files(rank, import).inspect_err(|_| {
            self.files.truncate(n_files);
            self.links.truncate(n_files);
            self.ranks.truncate(n_files);
            self.names.retain(|_, file| file.is_none_or(|file| file < n_files));
        })
    }

    /// Returns the index of a file. Its path and an import may be two names for it.
    fn add_once(&mut self, file: Arc<ProtoFile>) -> usize {
        self.files.iter().position(|known| Arc::ptr_eq(known, &file)).unwrap_or_else(|| {
            self.files.push(file);
            self.files.len() - 1
        })
    }

    /// Links the files that have no links yet, and those that they import.
    fn link_new_files(&mut self, rank: Rank, import: Import<'_>) -> Result<()> {
        let first = self.links.len();
        self.add_imports(first, import)?;
        self.ranks.resize(self.files.len(), rank);
        let mut lookups = Lookups::default();
        for user in first..self.files.len() {
            let links = self.find_externals(user, &self.files[user].externals, &mut lookups)?;
            self.links.push(links);
        }
        (first..self.files.len()).try_for_each(|file| self.add_extensions(file))
    }

    fn add_imports(&mut self, first: usize, import: Import<'_>) -> Result<()> {
        let max_names = self.names.len() + MAX_REFERENCES;
        let mut user = first;
        while let Some(file) = self.files.get(user).cloned() {
            for name in file.import_names() {
                if !self.names.contains_key(name) {
                    let index = imported(name, import)?.map(|found| self.add_once(found));
                    self.names.insert(name.to_owned(), index);
                }
                if self.names.len() > max_names {
                    return Err(DecodeError::OverLimit(format!(
                        "it has more than {MAX_REFERENCES} files"
                    )));
                }
            }
            user += 1;
        }
        Ok(())
    }

    fn find_externals(
        &self,
        user: usize,
        names: &[String],
        lookups: &mut Lookups,
    ) -> Result<Vec<(usize, Declared)>> {
        let file = &self.files[user];
        let (visible, missing) = self.visible(user, lookups)?;
        let find = |name: &String| {
            for full_name in meanings(&file.package, name) {
                lookups.count(&full_name, visible.len())?;
                let declaration = |file: &usize| Some((*file, self.files[*file].find(&full_name)?));
                if let Some(found) = visible.iter().find_map(declaration) {
                    return Ok(found);
                }
            }
            Err(match &missing[..] {
                [] => DecodeError::UndefinedType(name.clone()),
                _ => DecodeError::MissingImport {
                    type_name: name.clone(),
                    imports: missing.join(" or "),
                },
            })
        };
        names.iter().map(find).collect()
    }

    /// The files whose types `user` sees: itself, its imports, and what those pass on with `import public`. Also
    /// returns the names of those that are missing.
    fn visible(&self, user: usize, lookups: &mut Lookups) -> Result<(Vec<usize>, Vec<&str>)> {
        let mut visible = vec![user];
        let mut missing = Vec::new();
        let mut seen = HashSet::new();
        let mut n_visited = 0;
        while let Some(&file) = visible.get(n_visited) {
            for import in &self.files[file].imports {
                lookups.count(&import.name, 1)?;
                if (file == user || import.is_public) && seen.insert(&import.name) {
                    match self.names[&import.name] {
                        Some(found) => visible.push(found),
                        None => missing.push(&*import.name),
                    }
                }
            }
            n_visited += 1;
        }
        Ok((visible, missing))
    }

    fn add_extensions(&mut self, file: usize) -> Result<()> {
        for (index, (extended, field)) in self.files[file].extensions.iter().enumerate() {
            let Kind::Message(message) = self.resolve(file, *extended) else { continue };
            let key = (message, field.number);
            let first = *self.extensions.entry(key).or_insert((file, index));
            if first != (file, index) && self.ranks[first.0] == self.ranks[file] {
                if self.ranks[file] == Rank::Own {
                    let name = &field.name;
                    return Err(invalid(format!("the number of the extension {name} is taken")));
                }
                self.contested.insert(key);
            }
        }
        Ok(())
    }

    /// The file that message indexes refer to.
    pub(crate) const fn root(&self) -> usize {
        self.root
    }

    pub(in crate::decoding) fn n_links(&self) -> usize {
        self.links.iter().map(Vec::len).sum::<usize>() + self.extensions.len() + self.names.len()
    }

    /// The messages of a file that aren't nested.
    pub(in crate::decoding) fn messages_of(&self, file: usize) -> impl Iterator<Item = MessageId> {
        self.files[file].outer.messages.iter().map(move |&index| MessageId { file, index })
    }

    pub(crate) fn find_message(&self, full_name: &str) -> Option<MessageId> {
        self.definitions(full_name).next()
    }

    /// Finds the message in an `Any`. Fails if two further files of the same rank define it.
    pub(super) fn find_packed(&self, full_name: &str) -> Result<Option<MessageId>> {
        let mut definitions = self.definitions(full_name);
        let Some(first) = definitions.next() else { return Ok(None) };
        let rank = self.ranks[first.file];
        if rank != Rank::Own && definitions.next().is_some_and(|it| self.ranks[it.file] == rank) {
            return Err(DecodeError::DefinedTwice(format!("its type `{full_name}`")));
        }
        Ok(Some(first))
    }

    fn definitions(&self, full_name: &str) -> impl Iterator<Item = MessageId> {
        (0..self.files.len()).filter_map(move |file| match self.files[file].find(full_name)? {
            Declared::Message(index) => Some(MessageId { file, index }),
            Declared::Enum(_) => None,
        })
    }

    pub(crate) fn name(&self, id: MessageId) -> &str {
        &self.message(id).full_name
    }

    pub(crate) fn message(&self, id: MessageId) -> &Message {
        &self.files[id.file].messages[id.index]
    }

    /// A field or an extension of a message, with its type.
    pub(crate) fn field(
        &self,
        id: MessageId,
        number: u32,
    ) -> Result<Option<(&ProtoField, Kind<'_>)>> {
        if let Some(field) = self.message(id).field(number) {
            return Ok(Some((field, self.kind(id.file, field))));
        }
        if self.contested.contains(&(id, number)) {
            return Err(DecodeError::DefinedTwice(format!("its extension {number}")));
        }
        let Some(&(file, index)) = self.extensions.get(&(id, number)) else { return Ok(None) };
        let (_, field) = &self.files[file].extensions[index];
        Ok(Some((field, self.kind(file, field))))
    }

    /// The type of a field that is declared in `file`.
    pub(crate) fn kind(&self, file: usize, field: &ProtoField) -> Kind<'_> {
        match field.kind {
            FieldKind::Scalar(scalar) => Kind::Scalar(scalar),
            FieldKind::Named(name) | FieldKind::Group(name) => self.resolve(file, name),
        }
    }

    /// The fields that a file adds to messages, each after its message.
    pub(crate) fn extensions_of(
        &self,
        file: usize,
    ) -> impl Iterator<Item = (MessageId, &ProtoField)> {
        self.files[file].extensions.iter().filter_map(move |(extended, field)| {
            let Kind::Message(message) = self.resolve(file, *extended) else { return None };
            Some((message, field))
        })
    }

    /// Whether the schema has the file that it imports by this name.
    pub(crate) fn has_import(&self, name: &str) -> bool {
        self.names.get(name).is_some_and(Option::is_some)
    }

    /// Finds a type by the name that the first file uses for it in `scope`, the full name of a message or the package.
    pub(crate) fn find_type(
        &self,
        scope: &str,
        name: &str,
        lookups: &mut Lookups,
    ) -> Result<Kind<'_>> {
        let user = match self.files[0].find(scope) {
            Some(Declared::Message(index)) => Some(index),
            _ => None,
        };
        let (file, declared) = match self.files[0].find_from(user, name) {
            Some(declared) => (0, declared),
            None => self.find_externals(0, &[name.to_owned()], lookups)?[0],
        };
        Ok(self.resolve(file, TypeName::Local(declared)))
    }

    fn resolve(&self, user: usize, name: TypeName) -> Kind<'_> {
        let (file, declared) = match name {
            TypeName::Local(declared) => (user, declared),
            TypeName::External(external) => self.links[user][external],
        };
        match declared {
            Declared::Message(index) => Kind::Message(MessageId { file, index }),
            Declared::Enum(index) => Kind::Enum(&self.files[file].enums[index]),
        }
    }
}

/// Protobuf's own files can't be replaced. The other built-in files can.
fn imported(name: &str, import: Import<'_>) -> Result<Option<Arc<ProtoFile>>> {
    let built_in = || FILES.get(name).cloned();
    if name.starts_with("google/protobuf/")
        && let Some(file) = built_in()
    {
        return Ok(Some(file));
    }
    Ok(import(name)?.or_else(built_in))
}

/// The full names that a name can stand for in a package, from the innermost outwards.
fn meanings<'a>(package: &'a str, name: &'a str) -> impl Iterator<Item = String> {
    let innermost = if name.starts_with('.') { "" } else { package };
    let outer =
        |scope: &&'a str| (!scope.is_empty()).then(|| scope.rsplit_once('.').unwrap_or_default().0);
    std::iter::successors(Some(innermost), outer)
        .map(|scope| qualified(scope, name.trim_start_matches('.')))
}

// The files that registries know themselves, so that a schema imports them without a reference.
//
// Files that only define options, such as `confluent/meta.proto`, aren't here, since no record needs them. The
// names and numbers of the fields are those that googleapis and Confluent's schema registry have published.

/// The files below `google/protobuf`, which `protox` has.
const WELL_KNOWN: [&str; 12] = [
    "any",
    "api",
    "compiler/plugin",
    "descriptor",
    "duration",
    "empty",
    "field_mask",
    "source_context",
    "struct",
    "timestamp",
    "type",
    "wrappers",
];

const DECIMAL: &str = "message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }";

/// The name and the messages of each other file.
const COMMON: [(&str, &str); 20] = [
    ("confluent/type/decimal", DECIMAL),
    // Python's client has used this name, with the same package.
    ("confluent/types/decimal", DECIMAL),
    ("confluent/type/variant", "message Variant { bytes metadata = 1; bytes value = 2; }"),
    (
        "google/type/calendar_period",
        "enum CalendarPeriod { CALENDAR_PERIOD_UNSPECIFIED = 0; DAY = 1; WEEK = 2; FORTNIGHT = 3; MONTH = 4;
         QUARTER = 5; HALF = 6; YEAR = 7; }",
    ),
    (
        "google/type/color",
        "import 'google/protobuf/wrappers.proto';
         message Color { float red = 1; float green = 2; float blue = 3; google.protobuf.FloatValue alpha = 4; }",
    ),
    ("google/type/date", "message Date { int32 year = 1; int32 month = 2; int32 day = 3; }"),
    (
        "google/type/datetime",
        "import 'google/protobuf/duration.proto';
         message DateTime { int32 year = 1; int32 month = 2; int32 day = 3; int32 hours = 4; int32 minutes = 5;
         int32 seconds = 6; int32 nanos = 7;
         oneof time_offset { google.protobuf.Duration utc_offset = 8; TimeZone time_zone = 9; } }
         message TimeZone { string id = 1; string version = 2; }",
    ),
    (
        "google/type/dayofweek",
        "enum DayOfWeek { DAY_OF_WEEK_UNSPECIFIED = 0; MONDAY = 1; TUESDAY = 2; WEDNESDAY = 3; THURSDAY = 4;
         FRIDAY = 5; SATURDAY = 6; SUNDAY = 7; }",
    ),
    ("google/type/decimal", "message Decimal { string value = 1; }"),
    ("google/type/expr", "message Expr { string expression = 1; string title = 2; string description = 3; string location = 4; }"),
    ("google/type/fraction", "message Fraction { int64 numerator = 1; int64 denominator = 2; }"),
    (
        "google/type/interval",
        "import 'google/protobuf/timestamp.proto';
         message Interval { google.protobuf.Timestamp start_time = 1; google.protobuf.Timestamp end_time = 2; }",
    ),
    ("google/type/latlng", "message LatLng { double latitude = 1; double longitude = 2; }"),
    ("google/type/localized_text", "message LocalizedText { string text = 1; string language_code = 2; }"),
    (
        "google/type/money",
        "message Money { string currency_code = 1; int64 units = 2; int32 nanos = 3; }",
    ),
    (
        "google/type/month",
        "enum Month { MONTH_UNSPECIFIED = 0; JANUARY = 1; FEBRUARY = 2; MARCH = 3; APRIL = 4; MAY = 5; JUNE = 6;
         JULY = 7; AUGUST = 8; SEPTEMBER = 9; OCTOBER = 10; NOVEMBER = 11; DECEMBER = 12; }",
    ),
    ("google/type/phone_number", "message PhoneNumber { message ShortCode { string region_code = 1; string number = 2; }
         oneof kind { string e164_number = 1; ShortCode short_code = 2; } string extension = 3; }"),
    (
        "google/type/postal_address",
        "message PostalAddress { int32 revision = 1; string region_code = 2; string language_code = 3;
         string postal_code = 4; string sorting_code = 5; string administrative_area = 6; string locality = 7;
         string sublocality = 8; repeated string address_lines = 9; repeated string recipients = 10;
         string organization = 11; }",
    ),
    ("google/type/quaternion", "message Quaternion { double x = 1; double y = 2; double z = 3; double w = 4; }"),
    (
        "google/type/timeofday",
        "message TimeOfDay { int32 hours = 1; int32 minutes = 2; int32 seconds = 3; int32 nanos = 4; }",
    ),
];

/// All files, by the names with which they are imported.
pub(super) static FILES: LazyLock<BTreeMap<String, Arc<ProtoFile>>> = LazyLock::new(|| {
    let well_known = WELL_KNOWN.iter().map(|name| {
        let name = format!("google/protobuf/{name}.proto");
        let file = GoogleFileResolver::new().open_file(&name).expect("protox has the file");
        (name, ProtoFile::new(&updated(file.file_descriptor_proto().clone())))
    });
    let common = COMMON.iter().map(|(path, messages)| {
        let owner = path.split('/').next().unwrap_or_default();
        let text = format!("syntax = 'proto3'; package {owner}.type; {messages}");
        (format!("{path}.proto"), ProtoFile::parse(path, &text))
    });
    let all = well_known.chain(common);
    all.map(|(name, file)| (name, Arc::new(file.expect("a built-in file is valid")))).collect()
});

/// Adds the field that Protobuf has given to two of its messages since `protox` has copied them.
fn updated(mut file: FileDescriptorProto) -> FileDescriptorProto {
    let edition = FieldDescriptorProto {
        name: Some("edition".to_owned()),
        number: Some(8),
        r#type: Some(Type::String.into()),
        ..FieldDescriptorProto::default()
    };
    for message in file.message_type.iter_mut().filter(|it| matches!(it.name(), "Api" | "Method")) {
        message.field.retain(|field| field.number != edition.number);
        message.field.push(edition.clone());
    }
    file
}
