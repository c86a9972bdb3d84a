//! Decides whether one Avro schema can read another, by the specification's rules of schema resolution.
//!
//! Each pair of named types is compared once, so recursive types end. Such pairs wait in a queue, so the stack grows
//! only with the nesting of arrays, maps and unions in one text.

use std::collections::{HashSet, VecDeque};
use std::fmt::{self, Display};

use super::types::{Decimal, FieldsByName, FullName, SchemaField, Type, TypeId};
use crate::registry::schemas::value::Value;
use crate::registry::schemas::verdict::{Incompatibility, PAIR_STEPS, Steps};

type Result<T> = std::result::Result<T, Incompatibility>;

/// A type or a field of the reader. Both are absent at the top of a schema.
#[derive(Clone, Copy, Default)]
struct ReaderPlace<'a> {
    owner: Option<&'a FullName>,
    field: Option<&'a str>,
}

impl Display for ReaderPlace<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.owner.map_or(Ok(()), |owner| write!(f, "{owner}"))?;
        self.field.map_or(Ok(()), |field| write!(f, ".{field}"))
    }
}

struct Resolution<'a> {
    readers: &'a [Type],
    writers: &'a [Type],
    steps: &'a mut Steps,
    place: ReaderPlace<'a>,
    seen: HashSet<(TypeId, TypeId)>,
    waiting: VecDeque<(TypeId, TypeId)>,
}

pub(super) fn check(
    readers: &[Type],
    reader: TypeId,
    writers: &[Type],
    writer: TypeId,
    steps: &mut Steps,
) -> Result<()> {
    let mut resolution = Resolution {
        readers,
        writers,
        steps,
        place: ReaderPlace::default(),
        seen: HashSet::new(),
        waiting: VecDeque::new(),
    };
    resolution.resolve(reader, writer)?;
    while let Some((reader, writer)) = resolution.waiting.pop_front() {
        resolution.compare_definitions(&readers[reader], &writers[writer])?;
    }
    Ok(())
}

impl<'a> Resolution<'a> {
    fn conflict<T>(&self, reason: String) -> Result<T> {
        Err(Incompatibility::conflict(self.place, reason))
    }

    fn resolve(&mut self, reader_id: TypeId, writer_id: TypeId) -> Result<()> {
        let reader = &self.readers[reader_id];
        let writer = &self.writers[writer_id];
        match (reader, writer) {
            (_, Type::Union(branches)) => {
                self.steps.take(1, self.place)?;
                branches.iter().try_for_each(|branch| self.resolve(reader_id, *branch))
            }
            (Type::Union(branches), _) => {
                let branch = self.choose(branches, writer)?;
                self.resolve(branch, writer_id)
            }
            _ if !self.is_match(reader, writer)? => {
                let hint = if reader.kind() == writer.kind() { " without an alias" } else { "" };
                self.conflict(format!(
                    "the reader's {reader} can't read the writer's {writer}{hint}"
                ))
            }
            (Type::Array(reader), Type::Array(writer)) | (Type::Map(reader), Type::Map(writer)) => {
                self.resolve(*reader, *writer)
            }
            (Type::Primitive(_, reader), Type::Primitive(_, writer)) => {
                self.compare_decimals(*reader, *writer)
            }
            _ => {
                if self.seen.insert((reader_id, writer_id)) {
                    self.steps.take(PAIR_STEPS, self.place)?;
                    self.waiting.push_back((reader_id, writer_id));
                }
                Ok(())
            }
        }
    }

    /// The branch that reads `writer`: as in Java, the one of the same type and full name, or else the first match.
    fn choose(&mut self, branches: &[TypeId], writer: &Type) -> Result<TypeId> {
        self.steps.take(1 + branches.len() / 8, self.place)?;
        let is_same =
            |it: &Type| it.kind() == writer.kind() && it.full_name() == writer.full_name();
        if let Some(same) = branches.iter().find(|branch| is_same(&self.readers[**branch])) {
            return Ok(*same);
        }
        for branch in branches {
            if self.is_match(&self.readers[*branch], writer)? {
                return Ok(*branch);
            }
        }
        self.conflict(format!("the reader's union has no branch for the writer's {writer}"))
    }

    /// Whether the kinds and the names fit, whatever the types contain.
    fn is_match(&mut self, reader: &Type, writer: &Type) -> Result<bool> {
        self.steps.take(1 + reader.name().map_or(0, |it| it.aliases.len()), self.place)?;
        Ok(match (reader.kind(), writer.kind()) {
            ("long", "int") | ("float", "int" | "long") | ("double", "int" | "long" | "float") => {
                true
            }
            ("string", "bytes") | ("bytes", "string") => true,
            (read, written) if read != written => false,
            _ => reader.name().zip(writer.full_name()).is_none_or(|(name, written)| {
                name.full.simple == written.simple || name.aliases.contains(written)
            }),
        })
    }

    /// The specification also forbids a greater precision, but that changes no value.
    fn compare_decimals(&self, reader: Option<Decimal>, writer: Option<Decimal>) -> Result<()> {
        match reader.zip(writer) {
            Some((read, written))
                if read.scale != written.scale || read.precision < written.precision =>
            {
                self.conflict(format!(
                    "the reader's decimal({}, {}) can't read the writer's decimal({}, {})",
                    read.precision, read.scale, written.precision, written.scale
                ))
            }
            _ => Ok(()),
        }
    }

    fn compare_definitions(&mut self, reader: &'a Type, writer: &'a Type) -> Result<()> {
        self.place = ReaderPlace { owner: reader.full_name(), field: None };
        match (reader, writer) {
            (Type::Fixed { size, .. }, Type::Fixed { size: written, .. }) if size != written => {
                self.conflict(format!("the reader has the size {size}, and the writer {written}"))
            }
            (Type::Fixed { decimal, .. }, Type::Fixed { decimal: written, .. }) => {
                self.compare_decimals(*decimal, *written)
            }
            (
                Type::Enum { symbols, has_default: false, .. },
                Type::Enum { symbols: written, .. },
            ) => {
                for symbol in written {
                    self.steps.take_text(symbol.size(), self.place)?;
                    if symbols.binary_search(symbol).is_err() {
                        return self.conflict(format!(
                            "the reader's enum has no default, and lacks the writer's symbol {symbol}"
                        ));
                    }
                }
                Ok(())
            }
            (Type::Record { fields, .. }, Type::Record { by_name, .. }) => {
                let mut taken = HashSet::new();
                fields.iter().try_for_each(|field| self.compare_field(field, by_name, &mut taken))
            }
            _ => Ok(()),
        }
    }

    /// `taken` has the writer's fields that earlier fields of the reader have matched.
    fn compare_field(
        &mut self,
        field: &'a SchemaField,
        written: &FieldsByName,
        taken: &mut HashSet<&'a str>,
    ) -> Result<()> {
        self.place.field = Some(&field.name);
        for name in [&field.name].into_iter().chain(&field.aliases) {
            self.steps.take_text(name.len(), self.place)?;
            if let Some(writer) = written.get(name) {
                if !taken.insert(name) {
                    let reason = format!(
                        "two fields have the name or alias `{name}`, and only one gets its value"
                    );
                    return Err(Incompatibility::undecided(self.place, reason));
                }
                return self.resolve(field.type_id, *writer);
            }
        }
        let fault = match &field.default {
            Some(default) if self.is_of_type(default, field.type_id)? => return Ok(()),
            Some(default) => {
                format!("the reader's default {default} doesn't have the field's type")
            }
            None => "the reader has no default for it".to_owned(),
        };
        self.conflict(format!("the writer lacks this field, and {fault}"))
    }

    /// Whether a default fits a type of the reader. Since Avro 1.12, it may fit any branch of a union.
    fn is_of_type(&mut self, value: &Value, id: TypeId) -> Result<bool> {
        self.steps.take_text(value.size(), self.place)?;

        let mut parts = Vec::new();
        match (&self.readers[id], value) {
            (Type::Union(branches), _) => {
                for branch in branches {
                    if self.is_of_type(value, *branch)? {
                        return Ok(true);
                    }
                }
                return Ok(false);
            }
            (Type::Array(id), Value::Array(items)) => {
                parts.extend(items.iter().map(|it| (it, *id)))
            }
            (Type::Map(id), Value::Object(map)) => parts.extend(map.values().map(|it| (it, *id))),
            (Type::Record { fields, .. }, Value::Object(object)) => {
                self.steps.take(fields.len(), self.place)?;
                for field in fields {
                    match object.get(&field.name) {
                        Some(part) => parts.push((part, field.type_id)),
                        None if field.default.is_some() => {}
                        None => return Ok(false),
                    }
                }
            }
            (other, _) => return Ok(is_scalar_of(other, value)),
        }

        for (part, id) in parts {
            if !self.is_of_type(part, id)? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

fn is_scalar_of(scalar: &Type, value: &Value) -> bool {
    match (scalar, scalar.kind(), value) {
        (Type::Enum { symbols, .. }, ..) => symbols.binary_search(value).is_ok(),
        (Type::Fixed { size, .. }, _, Value::String(text)) => text.chars().count() as i128 == *size,
        (_, "int", _) => value.as_integer().is_some_and(|it| i32::try_from(it).is_ok()),
        (_, "long", _) => value.as_integer().is_some_and(|it| i64::try_from(it).is_ok()),
        // Java writes the numbers that JSON lacks as strings.
        (_, "float" | "double", Value::String(text)) => {
            ["NaN", "Infinity", "-Infinity"].contains(&&**text)
        }
        (_, "null", Value::Null)
        | (_, "boolean", Value::Bool(_))
        | (_, "float" | "double", Value::Number(_))
        | (_, "string" | "bytes", Value::String(_)) => true,
        _ => false,
    }
}
