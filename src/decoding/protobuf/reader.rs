//! Writes a message by Protobuf's JSON mapping, with the field names of the `.proto`.
//!
//! Unlike Protobuf's own parsers, this rejects a field that the schema lacks, and a singular message that is given
//! twice. Otherwise the bytes of another message would be shown as `{}`, or with a part of their content. A
//! field whose number is reserved was once part of this message, so it is skipped.

use std::collections::BTreeMap;
use std::sync::Arc;

use prost::encoding::WireType;
use prost_reflect::prost_types::field_descriptor_proto::Type;

use super::file::{FieldKind, ProtoField};
use super::link::{BUILT_IN, Kind, MessageId, ProtoSchema};
use super::well_known::{self, Form};
use super::wire::{self, Raw};
use crate::decoding::error::{DecodeError, Result, mismatch};
use crate::decoding::json::{Json, check_depth};
use crate::decoding::reading::{Caveat, Reading, Style};

/// The most memory for the values of one record, and what each counts. The limit also bounds the time, since a lookup
/// that takes no memory counts as a byte.
const MAX_MEMORY_BYTES: usize = 64 << 20;
const VALUE_BYTES: usize = 64;

/// The most reserved fields that are named for one record.
const MAX_CAVEATS: usize = 8;

/// Returns the JSON of a message, or why it doesn't fit the schema.
pub(in crate::decoding) fn decode(
    schema: &ProtoSchema,
    id: MessageId,
    bytes: &[u8],
    style: Style,
) -> Result<Reading> {
    let read = |prints_defaults| {
        let json = Json::for_record(bytes);
        let mut reader = ProtobufReader {
            schema,
            prints_defaults,
            json,
            spent_bytes: 0,
            warning: None,
            caveats: Vec::new(),
        };
        reader.message(id, bytes, 0)?;
        let ProtobufReader { json, warning, caveats, .. } = reader;
        Ok(Reading { json: json.finish()?, warning, caveats, ..Reading::default() })
    };
    let mut reading = read(style.prints_defaults)?;
    reading.type_name = Some(Arc::clone(&schema.message(id).full_name));
    if style.is_searched && !style.prints_defaults {
        reading.with_defaults = Some(read(true)?.json);
    }
    Ok(reading)
}

/// One value of a field.
#[derive(Clone, Copy)]
struct FieldValue<'a> {
    field: &'a ProtoField,
    kind: Kind<'a>,
    /// `None` if the entry is only there to get the field printed.
    raw: Option<Raw<'a>>,
}

impl FieldValue<'_> {
    /// Whether the field is printed whenever it is set, and never otherwise.
    const fn has_presence(&self) -> bool {
        !self.field.is_repeated && (self.field.is_optional || matches!(self.kind, Kind::Message(_)))
    }

    const fn wire_type(&self) -> WireType {
        match (self.kind, self.field.kind) {
            (Kind::Scalar(scalar), _) => wire::wire_type(scalar),
            (Kind::Enum(_), _) => WireType::Varint,
            (Kind::Message(_), FieldKind::Group(_)) => WireType::StartGroup,
            (Kind::Message(_), _) => WireType::LengthDelimited,
        }
    }
}

/// The value of a singular field: the last one, or else the default.
fn last<'a>(entries: &[FieldValue<'a>], number: u32) -> Raw<'a> {
    let mut of_field = entries.iter().rev().filter(|entry| entry.field.number == number);
    of_field.find_map(|entry| entry.raw).unwrap_or_default()
}

struct ProtobufReader<'a> {
    schema: &'a ProtoSchema,
    prints_defaults: bool,
    json: Json,
    spent_bytes: usize,
    warning: Option<DecodeError>,
    caveats: Vec<Caveat>,
}

impl<'a> ProtobufReader<'a> {
    /// Splits a message into its values, in their order.
    fn split(
        &mut self,
        id: MessageId,
        mut rest: &'a [u8],
        depth: usize,
    ) -> Result<Vec<FieldValue<'a>>> {
        let name = self.schema.name(id);
        let mut entries = Vec::new();
        while !rest.is_empty() {
            let (number, wire_type) = wire::read_tag(&mut rest)?;
            let Some((field, kind)) = self.schema.field(id, number)? else {
                self.leave_out(id, number)?;
                Raw::read(&mut rest, number, wire_type, depth)?;
                continue;
            };
            let entry = FieldValue { field, kind, raw: None };
            let mut raw = Raw::read(&mut rest, number, wire_type, depth)?;
            let may_be_packed = field.is_repeated && !matches!(kind, Kind::Message(_));
            if wire_type == entry.wire_type() {
                self.push(&mut entries, FieldValue { raw: Some(raw), ..entry })?;
            } else if wire_type == WireType::LengthDelimited && may_be_packed {
                while !raw.bytes.is_empty() {
                    let item = Raw::read(&mut raw.bytes, number, entry.wire_type(), depth)?;
                    self.push(&mut entries, FieldValue { raw: Some(item), ..entry })?;
                }
            } else {
                return Err(mismatch(format!(
                    "its field {number} has another type than in {name}"
                )));
            }
        }
        keep_last_of_oneofs(&mut entries);
        Ok(entries)
    }

    /// Notes a field that a message lacks. Fails unless its number is reserved.
    fn leave_out(&mut self, id: MessageId, number: u32) -> Result<()> {
        let message = self.schema.message(id);
        self.spend(message.reserved.len())?;
        if !message.reserved.iter().any(|range| range.contains(&number.cast_signed())) {
            let name = &message.full_name;
            return Err(mismatch(format!("it has field {number}, which {name} lacks")));
        }
        let caveat = Caveat::ReservedField { number, message: Arc::clone(&message.full_name) };
        if self.caveats.len() < MAX_CAVEATS && !self.caveats.contains(&caveat) {
            self.caveats.push(caveat);
        }
        Ok(())
    }

    fn push(&mut self, entries: &mut Vec<FieldValue<'a>>, entry: FieldValue<'a>) -> Result<()> {
        self.spend(VALUE_BYTES)?;
        entries.push(entry);
        Ok(())
    }

    fn spend(&mut self, n_bytes: usize) -> Result<()> {
        self.spent_bytes += n_bytes;
        if self.spent_bytes > MAX_MEMORY_BYTES {
            let cause = format!("decoding it would take over {} MiB", MAX_MEMORY_BYTES >> 20);
            return Err(DecodeError::OverLimit(cause));
        }
        Ok(())
    }

    fn message(&mut self, id: MessageId, bytes: &'a [u8], depth: usize) -> Result<()> {
        check_depth(depth)?;
        let mut entries = self.split(id, bytes, depth)?;
        let message = self.schema.message(id);

        let seconds = || last(&entries, 1).bits.cast_signed();
        let nanos = || last(&entries, 2).bits as i32;
        let text = match (message.form, &message.fields[..]) {
            (Form::Wrapper, [field]) => {
                entries.insert(
                    0,
                    FieldValue { field, kind: self.schema.kind(id.file, field), raw: None },
                );
                return self.field(&entries, depth);
            }
            (Form::Value, _) => return self.dynamic_value(&entries, depth),
            (Form::Any, _) => {
                return self.any(last(&entries, 1).text()?, last(&entries, 2).bytes, depth);
            }
            (Form::Timestamp, _) => well_known::timestamp(seconds(), nanos()),
            (Form::Duration, _) => well_known::duration(seconds(), nanos()),
            (Form::FieldMask, _) => {
                well_known::field_mask(entries.iter().filter_map(|it| Some(it.raw?.bytes)))
            }
            (Form::Object | Form::Wrapper, _) => None,
        };
        if let Some(text) = text {
            self.json.scalar(text);
            return Ok(());
        }

        self.json.raw("{");
        self.fields(id, entries, depth)?;
        self.json.raw("}");
        Ok(())
    }

    /// Writes the fields of a message into an open object.
    fn fields(
        &mut self,
        id: MessageId,
        mut entries: Vec<FieldValue<'a>>,
        depth: usize,
    ) -> Result<()> {
        if self.prints_defaults {
            for field in &self.schema.message(id).fields {
                self.spend(1)?;
                let entry = FieldValue { field, kind: self.schema.kind(id.file, field), raw: None };
                if !entry.has_presence() {
                    self.push(&mut entries, entry)?;
                }
            }
        }
        entries.sort_by_key(|entry| (entry.field.is_extension, entry.field.number));
        for values in entries.chunk_by(|one, other| one.field.number == other.field.number) {
            let field = values[0].field;
            let is_set = field.is_repeated
                || values[0].has_presence()
                || !last(values, field.number).is_default();
            if is_set || self.prints_defaults {
                self.label(&field.name);
                self.field(values, depth)?;
            }
        }
        Ok(())
    }

    fn label(&mut self, name: &str) {
        self.json.separate();
        self.json.scalar(name);
        self.json.raw(":");
    }

    /// Writes the content of one field, from all its entries. There is at least one.
    fn field(&mut self, entries: &[FieldValue<'a>], depth: usize) -> Result<()> {
        self.json.check_room(1)?;
        let FieldValue { field, kind, .. } = entries[0];
        let values = entries.iter().filter_map(|entry| entry.raw);
        match kind {
            Kind::Message(id) if field.is_repeated && self.schema.message(id).is_map_entry => {
                self.map(id, values, depth)
            }
            _ if field.is_repeated => {
                self.json.raw("[");
                for raw in values {
                    self.json.separate();
                    self.value(kind, raw, depth + 2)?;
                }
                self.json.raw("]");
                Ok(())
            }
            Kind::Message(_) if entries.len() > 1 => {
                Err(mismatch(format!("it has the field {} twice", field.name)))
            }
            _ => self.value(kind, last(entries, field.number), depth + 1),
        }
    }

    /// Writes a map in the order of its keys. Of two values for one key, the last counts.
    fn map(
        &mut self,
        id: MessageId,
        pairs: impl Iterator<Item = Raw<'a>>,
        depth: usize,
    ) -> Result<()> {
        let fields = &self.schema.message(id).fields;
        let [ProtoField { kind: FieldKind::Scalar(key_type), .. }, value_field] = &fields[..]
        else {
            unreachable!("a file has only valid entries of maps")
        };

        let mut sorted = BTreeMap::new();
        for pair in pairs {
            let entries = self.split(id, pair.bytes, depth)?;
            if entries.iter().filter(|entry| matches!(entry.kind, Kind::Message(_))).count() > 1 {
                return Err(mismatch("an entry of a map has its value twice"));
            }
            let key = last(&entries, 1);
            sorted.insert((key.integer(*key_type), key.text()?), last(&entries, 2));
        }

        self.json.raw("{");
        for ((number, text), raw) in sorted {
            match key_type {
                Type::String => self.label(text),
                Type::Bool => self.label(if number == 0 { "false" } else { "true" }),
                _ => self.label(&number.to_string()),
            }
            self.value(self.schema.kind(id.file, value_field), raw, depth + 2)?;
        }
        self.json.raw("}");
        Ok(())
    }

    fn value(&mut self, kind: Kind<'a>, raw: Raw<'a>, depth: usize) -> Result<()> {
        self.json.check_room(1)?;
        match kind {
            Kind::Scalar(scalar) => raw.write(scalar, &mut self.json)?,
            Kind::Message(id) => self.message(id, raw.bytes, depth)?,
            Kind::Enum(values) => match values.names.get(&(raw.bits as i32)) {
                Some(_) if values.is_null => self.json.raw("null"),
                Some(name) => self.json.scalar(name),
                None => self.json.scalar(raw.bits as i32),
            },
        }
        Ok(())
    }

    /// Writes a `google.protobuf.Value`.
    fn dynamic_value(&mut self, entries: &[FieldValue<'a>], depth: usize) -> Result<()> {
        match entries.last() {
            None => self.json.raw("null"),
            // Such a number is written as a string, which a `Value` can hold, too.
            Some(FieldValue { kind: Kind::Scalar(Type::Double), raw: Some(raw), .. })
                if !f64::from_bits(raw.bits).is_finite() =>
            {
                return Err(mismatch("a google.protobuf.Value has a number that JSON lacks"));
            }
            Some(_) => self.field(entries, depth)?,
        }
        Ok(())
    }

    fn any(&mut self, type_url: &str, bytes: &'a [u8], depth: usize) -> Result<()> {
        self.json.raw("{");
        if !type_url.is_empty() || !bytes.is_empty() {
            self.label("@type");
            self.json.scalar(type_url);
            self.packed(type_url.rsplit('/').next().unwrap_or_default(), bytes, depth)?;
        }
        self.json.raw("}");
        Ok(())
    }

    /// Writes the content of an `Any` into an open object.
    fn packed(&mut self, name: &str, bytes: &'a [u8], depth: usize) -> Result<()> {
        self.spend(self.schema.files.len() * (1 + name.len() / VALUE_BYTES))?;
        let (schema, id) = match find_packed(self.schema, name) {
            Ok(found) => found,
            Err(cause) => {
                self.warning.get_or_insert(cause);
                self.label("@bytes");
                self.json.base64(bytes);
                return Ok(());
            }
        };
        let outer = std::mem::replace(&mut self.schema, schema);
        if schema.message(id).form == Form::Object {
            let entries = self.split(id, bytes, depth)?;
            self.fields(id, entries, depth + 1)?;
        } else {
            self.label("value");
            self.message(id, bytes, depth + 1)?;
        }
        self.schema = outer;
        Ok(())
    }
}

/// The message in an `Any`, and the schema that has it.
fn find_packed<'a>(schema: &'a ProtoSchema, name: &str) -> Result<(&'a ProtoSchema, MessageId)> {
    if let Some(id) = schema.find_packed(name)? {
        return Ok((schema, id));
    }
    let id = BUILT_IN.find_message(name).ok_or_else(|| DecodeError::UnknownAny(name.to_owned()))?;
    Ok((&*BUILT_IN, id))
}

/// Of the fields of a `oneof`, only the one that comes last is set.
fn keep_last_of_oneofs(entries: &mut Vec<FieldValue<'_>>) {
    let mut set = BTreeMap::new();
    set.extend(entries.iter().filter_map(|entry| Some((entry.field.oneof?, entry.field.number))));
    entries.retain(|entry| entry.field.oneof.is_none_or(|oneof| set[&oneof] == entry.field.number));
}
