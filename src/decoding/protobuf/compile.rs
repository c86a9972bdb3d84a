//! Compiles a `.proto` with the files that it imports. `protox` parses each, and `prost-reflect` links them.
//!
//! Custom options are dropped in between. They don't change how a record is read, their definitions are often missing,
//! and the parser of their values has no limit on nesting.

use std::collections::{BTreeSet, HashMap};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost::Message;
use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto,
    FileDescriptorSet, UninterpretedOption,
};
use prost_reflect::{Cardinality, DescriptorPool, FileDescriptor, Kind, MessageDescriptor};
use protox::file::{File, FileResolver, GoogleFileResolver};

use crate::decoding::limits::{MAX_REFERENCES, check_name};

/// Registries know these files themselves, so a schema imports them without a reference. Each is given by its name and
/// its messages. `confluent/meta.proto` has only options.
pub(in crate::decoding) const BUILT_IN: [(&str, &str); 15] = [
    ("confluent/meta", ""),
    (
        "confluent/type/decimal",
        "message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }",
    ),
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
    ("google/type/fraction", "message Fraction { int64 numerator = 1; int64 denominator = 2; }"),
    (
        "google/type/interval",
        "import 'google/protobuf/timestamp.proto';
         message Interval { google.protobuf.Timestamp start_time = 1; google.protobuf.Timestamp end_time = 2; }",
    ),
    ("google/type/latlng", "message LatLng { double latitude = 1; double longitude = 2; }"),
    (
        "google/type/money",
        "message Money { string currency_code = 1; int64 units = 2; int32 nanos = 3; }",
    ),
    (
        "google/type/month",
        "enum Month { MONTH_UNSPECIFIED = 0; JANUARY = 1; FEBRUARY = 2; MARCH = 3; APRIL = 4; MAY = 5; JUNE = 6;
         JULY = 7; AUGUST = 8; SEPTEMBER = 9; OCTOBER = 10; NOVEMBER = 11; DECEMBER = 12; }",
    ),
    (
        "google/type/postal_address",
        "message PostalAddress { int32 revision = 1; string region_code = 2; string language_code = 3;
         string postal_code = 4; string sorting_code = 5; string administrative_area = 6; string locality = 7;
         string sublocality = 8; repeated string address_lines = 9; repeated string recipients = 10;
         string organization = 11; }",
    ),
    (
        "google/type/timeofday",
        "message TimeOfDay { int32 hours = 1; int32 minutes = 2; int32 seconds = 3; int32 nanos = 4; }",
    ),
];

/// Returns the text of an imported file, if there is one of this name.
pub(in crate::decoding) type Import<'a> = &'a dyn Fn(&str) -> Result<Option<String>, String>;

/// Compiles the text of the file `name`.
pub(in crate::decoding) fn compile(
    name: &str,
    text: &str,
    import: Import<'_>,
) -> Result<FileDescriptor, String> {
    let pool = link(vec![parse(name, text)?], import)?;
    pool.get_file_by_name(name).ok_or_else(|| format!("{name} is missing"))
}

/// Reads a descriptor set, as `protoc` writes it.
pub(in crate::decoding) fn read_descriptor_set(bytes: &[u8]) -> Result<DescriptorPool, String> {
    let set = FileDescriptorSet::decode(bytes).map_err(|_| "it is no descriptor set")?;
    link(set.file, &|_| Ok(None))
}

/// Adds the files that are imported, directly or not, and resolves the names of types.
fn link(mut files: Vec<FileDescriptorProto>, import: Import<'_>) -> Result<DescriptorPool, String> {
    let mut n_visited = 0;
    while let Some(file) = files.get_mut(n_visited) {
        simplify(file)?;
        for name in file.dependency.clone() {
            if files.len() > MAX_REFERENCES {
                return Err(format!("it has more than {MAX_REFERENCES} files"));
            }
            if files.iter().all(|known| known.name() != name) {
                files.push(imported(&name, import)?);
            }
        }
        n_visited += 1;
    }
    // Each file is added after its imports, so those that are left over import each other.
    let mut pool = DescriptorPool::new();
    let mut exports = HashMap::new();
    while !files.is_empty() {
        let is_added = |name: &String| pool.get_file_by_name(name).is_some();
        let next = files.iter().position(|file| file.dependency.iter().all(is_added));
        let mut next = files.swap_remove(next.ok_or("its files import each other")?);
        flatten_imports(&mut next, &mut exports);
        pool.add_file_descriptor_proto(next).map_err(|error| error.to_string())?;
    }
    pool.all_messages().try_for_each(|message| check_map_entry(&message))?;
    check_any(&pool)?;
    Ok(pool)
}

/// Makes a file import directly what its imports pass on with `import public`. The crate misses such chains, and takes
/// exponential time for some. `exports` has the files that each earlier file passes on.
fn flatten_imports(
    file: &mut FileDescriptorProto,
    exports: &mut HashMap<String, BTreeSet<String>>,
) {
    let mut all = BTreeSet::new();
    let mut public = BTreeSet::new();
    let public_indexes = BTreeSet::from_iter(std::mem::take(&mut file.public_dependency));
    for (index, name) in (0..).zip(std::mem::take(&mut file.dependency)) {
        let mut visible = exports.get(&name).cloned().unwrap_or_default();
        visible.insert(name);
        if public_indexes.contains(&index) {
            public.extend(visible.iter().cloned());
        }
        all.extend(visible);
    }
    file.dependency = Vec::from_iter(all);
    file.weak_dependency.clear();
    exports.insert(file.name().to_owned(), public);
}

/// The check of a record's depth and size relies on the usual fields of `Any`.
fn check_any(pool: &DescriptorPool) -> Result<(), String> {
    let Some(any) = pool.get_message_by_name("google.protobuf.Any") else { return Ok(()) };
    let has_field =
        |number, kind| any.get_field(number).is_some_and(|it| it.kind() == kind && !it.is_list());
    if has_field(1, Kind::String) && has_field(2, Kind::Bytes) {
        Ok(())
    } else {
        Err("it redefines google.protobuf.Any".to_owned())
    }
}

fn imported(name: &str, import: Import<'_>) -> Result<FileDescriptorProto, String> {
    if let Ok(well_known) = GoogleFileResolver::new().open_file(name) {
        return Ok(well_known.file_descriptor_proto().clone());
    }
    if let Some(text) = import(name)? {
        return parse(name, &text);
    }
    let built_in = BUILT_IN.iter().find(|(path, _)| name.strip_suffix(".proto") == Some(path));
    let (path, messages) = built_in.ok_or_else(|| format!("the import {name} is missing"))?;
    let package = path.rsplit_once('/').unwrap_or_default().0.replace('/', ".");
    parse(name, &format!("syntax = 'proto3'; package {package}; {messages}"))
}

/// Some clients register a file as its descriptor in base64, and some registries store it that way.
fn parse(name: &str, text: &str) -> Result<FileDescriptorProto, String> {
    let encoded = STANDARD.decode(text).ok();
    if let Some(file) = encoded.and_then(|bytes| FileDescriptorProto::decode(&*bytes).ok()) {
        return Ok(FileDescriptorProto { name: Some(name.to_owned()), ..file });
    }
    // The error's `Debug` has the line and the column.
    let file = File::from_source(name, text).map_err(|error| format!("{error:?}"))?;
    Ok(file.file_descriptor_proto().clone())
}

/// Drops all that reading a record doesn't need.
fn simplify(file: &mut FileDescriptorProto) -> Result<(), String> {
    // The crate panics on any other syntax, such as that of editions.
    if !matches!(file.syntax.as_deref(), None | Some("" | "proto2" | "proto3")) {
        return Err("its syntax is neither proto2 nor proto3".to_owned());
    }
    file.syntax = file.syntax.take().filter(|syntax| !syntax.is_empty());
    file.options = None;
    file.source_code_info = None;
    file.service.clear();
    // Extensions of Protobuf's own messages define options.
    file.extension.retain(|field| !field.extendee().contains("google.protobuf."));
    file.extension.iter_mut().for_each(simplify_field);
    let scope_bytes = file.package().len();
    check_name(scope_bytes)?;
    file.enum_type.iter_mut().try_for_each(|nested| simplify_enum(nested, scope_bytes))?;
    file.message_type.iter_mut().try_for_each(|nested| simplify_message(nested, scope_bytes))
}

/// The parsers of both forms of a file limit the nesting of messages.
fn simplify_message(message: &mut DescriptorProto, scope_bytes: usize) -> Result<(), String> {
    let scope_bytes = scope_bytes + message.name().len();
    check_name(scope_bytes)?;
    if let Some(options) = &mut message.options {
        keep_option(&mut options.uninterpreted_option, "map_entry");
    }
    message.field.iter_mut().chain(&mut message.extension).for_each(simplify_field);
    message.oneof_decl.iter_mut().for_each(|oneof| oneof.options = None);
    message.extension_range.iter_mut().for_each(|range| range.options = None);
    message.reserved_range.clear();
    message.reserved_name.clear();
    message.enum_type.iter_mut().try_for_each(|nested| simplify_enum(nested, scope_bytes))?;
    message.nested_type.iter_mut().try_for_each(|nested| simplify_message(nested, scope_bytes))
}

/// The crate would copy a default, however long, into each message that has the field.
fn simplify_field(field: &mut FieldDescriptorProto) {
    field.options = None;
    field.default_value = None;
}

fn simplify_enum(nested: &mut EnumDescriptorProto, scope_bytes: usize) -> Result<(), String> {
    if let Some(options) = &mut nested.options {
        keep_option(&mut options.uninterpreted_option, "allow_alias");
    }
    nested.value.iter_mut().for_each(|value| value.options = None);
    nested.reserved_range.clear();
    nested.reserved_name.clear();
    check_name(scope_bytes + nested.name().len())
}

fn keep_option(options: &mut Vec<UninterpretedOption>, name: &str) {
    options.retain(|option| {
        let is_named =
            matches!(&option.name[..], [only] if only.name_part == name && !only.is_extension);
        is_named && option.aggregate_value.is_none()
    });
}

/// A schema can declare any message to be the entry of a map, and the crate panics on one that can't be.
fn check_map_entry(message: &MessageDescriptor) -> Result<(), String> {
    if !message.is_map_entry() {
        return Ok(());
    }
    if let [Some(key), Some(value)] = [1, 2].map(|number| message.get_field(number))
        && !matches!(
            key.kind(),
            Kind::Float | Kind::Double | Kind::Bytes | Kind::Message(_) | Kind::Enum(_)
        )
        && key.cardinality() != Cardinality::Repeated
        && value.cardinality() != Cardinality::Repeated
    {
        return Ok(());
    }
    Err(format!("{} can't be the entry of a map", message.full_name()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_with_editions_is_rejected() {
        let syntax = Some("editions".to_owned());
        let file = FileDescriptorProto { name: Some("a".to_owned()), syntax, ..Default::default() };
        let set = FileDescriptorSet { file: vec![file] }.encode_to_vec();
        assert!(read_descriptor_set(&set).unwrap_err().contains("neither proto2 nor proto3"));
    }

    #[test]
    fn public_imports_reach_through_chains_and_take_little_time() {
        // Each file passes on the two files before it, and the first has the message.
        let import = |name: &str| {
            Ok(Some(match name.parse::<u32>().unwrap() {
                0 => "syntax = 'proto3'; message Deep {}".to_owned(),
                1 => "syntax = 'proto3'; import public '0';".to_owned(),
                n => format!(
                    "syntax = 'proto3'; import public '{}'; import public '{}';",
                    n - 1,
                    n - 2
                ),
            }))
        };
        let text = "syntax = 'proto3'; import '60'; message Top { Deep deep = 1; }";
        assert_eq!(compile("top", text, &import).unwrap().messages().len(), 1);
    }

    #[test]
    fn another_any_is_rejected() {
        let text = "syntax = 'proto3'; package google.protobuf;
            message Any { string type_url = 1; repeated fixed32 value = 2; }";
        assert!(compile("any", text, &|_| Ok(None)).unwrap_err().contains("redefines"));
    }
}
