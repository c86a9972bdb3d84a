//! Checks whether a reader can read the records of a writer. Messages are matched by name, and fields by number.
//!
//! Scalars are compatible within the groups of Protobuf's language guide. So a reader may still cut off an integer that
//! its type can't hold, or fail on `bytes` that it takes for a `string` and that aren't UTF-8. Like
//! fields, the values of an enum are known by their numbers, so they may be added, removed and renamed.

use std::collections::{HashMap, HashSet, VecDeque};
use std::fmt::{self, Display};

use prost_reflect::prost_types::field_descriptor_proto::Type;

use super::names::{descriptor_type, type_name};
use crate::decoding::protobuf::{Kind, MessageId, ProtoField, ProtoSchema};
use crate::registry::schemas::verdict::{Incompatibility, Steps};

type Result<T = ()> = std::result::Result<T, Incompatibility>;

/// Checks each message of the writer's own file, and the imported ones that those use.
pub(super) fn check_reads(
    reader: &ProtoSchema,
    our_entries: &HashSet<MessageId>,
    writer: &ProtoSchema,
    their_entries: &HashSet<MessageId>,
    steps: &mut Steps,
) -> Result {
    let [ours, theirs] = [reader, writer].map(|schema| &schema.files[schema.root()].package);
    if ours != theirs {
        let reason = format!("the reader has the package `{ours}`, and the writer `{theirs}`");
        return Err(Incompatibility::conflict("", reason));
    }

    let mut check = Check {
        reader,
        writer,
        our_entries,
        their_entries,
        steps,
        seen: HashSet::new(),
        waiting: VecDeque::new(),
    };
    let file = writer.root();
    for (index, message) in writer.files[file].messages.iter().enumerate() {
        // The entry of a map is named after its field, so it is matched by that field's number.
        if !their_entries.contains(&MessageId { file, index }) {
            let name = &message.full_name;
            let lacking = || Incompatibility::conflict(name, "the reader lacks this message");
            let reading = check.find_in_reader(name)?.ok_or_else(lacking)?;
            check.add(reading, MessageId { file, index });
        }
    }
    (0..writer.files.len()).try_for_each(|file| check.extensions(file))?;
    while let Some((reading, written)) = check.waiting.pop_front() {
        check.message(reading, written)?;
    }
    Ok(())
}

struct Check<'a> {
    reader: &'a ProtoSchema,
    writer: &'a ProtoSchema,
    /// The entries of the reader's maps, and of the writer's.
    our_entries: &'a HashSet<MessageId>,
    their_entries: &'a HashSet<MessageId>,
    steps: &'a mut Steps,
    /// Pairs of the reader's and the writer's messages. Messages can contain each other, so each pair is checked once.
    seen: HashSet<(MessageId, MessageId)>,
    waiting: VecDeque<(MessageId, MessageId)>,
}

/// A field with its type.
type Typed<'a> = (&'a ProtoField, Kind<'a>);

impl Check<'_> {
    fn add(&mut self, reading: MessageId, written: MessageId) {
        if self.seen.insert((reading, written)) {
            self.waiting.push_back((reading, written));
        }
    }

    fn find_in_reader(&mut self, name: &str) -> Result<Option<MessageId>> {
        let found = self.reader.find_message(name);
        let n_searched = found.map_or(self.reader.files.len(), |it| it.file + 1);
        self.steps.take_text(n_searched * name.len(), name)?;
        Ok(found)
    }

    fn extensions(&mut self, file: usize) -> Result {
        for (extended, field) in self.writer.extensions_of(file) {
            let message = self.writer.name(extended);
            if let Some(reading) = self.find_in_reader(message)?
                && let Some(ours) = find_field(self.reader, reading, field.number)
            {
                self.field(
                    FieldInMessage { message, field },
                    ours,
                    (field, self.writer.kind(file, field)),
                )?;
            }
        }
        Ok(())
    }

    fn message(&mut self, reading: MessageId, written: MessageId) -> Result {
        let message = self.writer.name(written);
        let our_fields = &self.reader.message(reading).fields;
        let their_fields = &self.writer.message(written).fields;
        self.steps.take(1 + our_fields.len() + their_fields.len(), message)?;

        for field in our_fields.iter().filter(|field| field.is_required) {
            if !find_field(self.writer, written, field.number).is_some_and(|it| it.0.is_required) {
                let reason = "the reader requires this field, and the writer doesn't";
                return Err(Incompatibility::conflict(FieldInMessage { message, field }, reason));
            }
        }
        let mut oneofs = Oneofs::default();
        for field in their_fields {
            let place = FieldInMessage { message, field };
            let ours = find_field(self.reader, reading, field.number);
            if let Some(ours) = ours {
                self.field(place, ours, (field, self.writer.kind(written.file, field)))?;
            } else if field.is_required {
                let reason = "the writer requires this field, and the reader lacks it";
                return Err(Incompatibility::conflict(place, reason));
            }
            oneofs.check(place, ours.map(|it| it.0))?;
        }
        Ok(())
    }

    fn field(&mut self, place: FieldInMessage<'_>, ours: Typed<'_>, theirs: Typed<'_>) -> Result {
        let our_name = type_name(self.reader, ours.1);
        let their_name = type_name(self.writer, theirs.1);
        self.steps.take_text(their_name.len(), place)?;
        let mut is_compatible = wire_group(ours) == wire_group(theirs);
        if let (Kind::Message(reading), Kind::Message(written)) = (ours.1, theirs.1) {
            let are_maps =
                self.our_entries.contains(&reading) && self.their_entries.contains(&written);
            let has_map = self.reader.message(reading).is_map_entry
                || self.writer.message(written).is_map_entry;
            // Messages of two names mean two things, even if their fields agree, as those of a time and a duration do.
            is_compatible &= are_maps || (!has_map && our_name == their_name);
            self.add(reading, written);
        }
        if !is_compatible {
            let [ours, theirs] = [described(self.reader, ours), described(self.writer, theirs)];
            let reason = format!("the reader has {ours}, and the writer {theirs}");
            return Err(Incompatibility::conflict(place, reason));
        }
        if theirs.0.is_repeated && !ours.0.is_repeated {
            let reason = "the writer repeats this field, and the reader keeps at most one value";
            return Err(Incompatibility::conflict(place, reason));
        }
        Ok(())
    }
}

/// Checks that the fields of a message exclude each other in the same way for the reader as for the writer.
///
/// So one field may move into a new `oneof` or out of its own, and a `oneof` may be removed as a whole.
#[derive(Default)]
struct Oneofs<'a> {
    /// For each `oneof` of the writer, its latest field so far, and the reader's field of that number.
    of_writer: HashMap<i32, (&'a ProtoField, Option<&'a ProtoField>)>,
    /// For each `oneof` of the reader, the latest field of the writer that it has.
    of_reader: HashMap<i32, &'a ProtoField>,
}

impl<'a> Oneofs<'a> {
    /// `place` has the writer's field.
    fn check(&mut self, place: FieldInMessage<'a>, ours: Option<&'a ProtoField>) -> Result {
        let theirs = place.field;
        if let Some(oneof) = theirs.oneof
            && let Some((other, our_other)) = self.of_writer.insert(oneof, (theirs, ours))
            && (ours.is_some() || our_other.is_some())
            && !ours.zip(our_other).is_some_and(|(one, other)| share_oneof(one, other))
        {
            let lacking = |field, kept: &ProtoField| {
                let reason =
                    format!("the reader lacks this field of the `oneof` of `{}`", kept.name);
                Incompatibility::conflict(FieldInMessage { field, ..place }, reason)
            };
            let split = format!("only the writer has it in a `oneof` with `{}`", other.name);
            return Err(match (ours, our_other) {
                (None, _) => lacking(theirs, other),
                (_, None) => lacking(other, theirs),
                _ => Incompatibility::conflict(place, split),
            });
        }
        if let Some(oneof) = ours.and_then(|field| field.oneof)
            && let Some(other) = self.of_reader.insert(oneof, theirs)
            && !share_oneof(theirs, other)
        {
            let reason = format!("only the reader has it in a `oneof` with `{}`", other.name);
            return Err(Incompatibility::conflict(place, reason));
        }
        Ok(())
    }
}

fn share_oneof(one: &ProtoField, other: &ProtoField) -> bool {
    one.oneof.is_some() && one.oneof == other.oneof
}

/// Only the further files of a user can contest a number, and a registry's schema has none.
fn find_field(schema: &ProtoSchema, message: MessageId, number: u32) -> Option<Typed<'_>> {
    schema.field(message, number).ok().flatten()
}

/// One type that stands for all types whose values are encoded alike.
const fn wire_group((field, kind): Typed<'_>) -> Type {
    match descriptor_type(kind, field.is_group()) {
        Type::Int32 | Type::Uint32 | Type::Uint64 | Type::Bool | Type::Enum => Type::Int64,
        Type::Sint32 => Type::Sint64,
        Type::Sfixed32 => Type::Fixed32,
        Type::Sfixed64 => Type::Fixed64,
        Type::String => Type::Bytes,
        other => other,
    }
}

fn described(schema: &ProtoSchema, (field, kind): Typed<'_>) -> String {
    let name = type_name(schema, kind);
    match kind {
        Kind::Message(_) if field.is_group() => format!("the group `{name}`"),
        Kind::Message(entry) if schema.message(entry).is_map_entry => "a map".to_owned(),
        _ => format!("the type `{name}`"),
    }
}

#[derive(Clone, Copy)]
struct FieldInMessage<'a> {
    message: &'a str,
    field: &'a ProtoField,
}

impl Display for FieldInMessage<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{} = {}", self.message, self.field.name, self.field.number)
    }
}
