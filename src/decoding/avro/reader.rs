//! Turns Avro's binary encoding into JSON in one pass, without building values in between.
//!
//! Each value adds to the JSON, so the limit on its length also bounds the time.

use std::fmt::Display;
use std::sync::Arc;

use super::link::{AvroSchema, TypeId};
use super::logical::BytesAs;
use super::types::{AvroField, Type};
use crate::decoding::error::{DecodeError, Result, mismatch};
use crate::decoding::json::{Json, check_depth};
use crate::decoding::reading::{Branch, Reading, Style};

const ENDS_EARLY: &str = "it ends in the middle of a value";

/// Returns the JSON of a record, or why it doesn't fit the schema.
pub(in crate::decoding) fn decode(
    schema: &AvroSchema,
    bytes: &[u8],
    style: Style,
) -> Result<Reading> {
    let mut reader = AvroReader {
        schema,
        style,
        document: 0,
        types: &[],
        rest: bytes,
        json: Json::for_record(bytes),
        type_name: None,
        branches: Vec::new(),
        branch_bytes: 0,
    };
    reader.value_in(schema.root, 0)?;
    let AvroReader { rest, json, type_name, branches, .. } = reader;
    if !rest.is_empty() {
        let n_read = bytes.len() - rest.len();
        return Err(mismatch(format!("the schema covers only {n_read} of its bytes")));
    }
    Ok(Reading { json: json.finish()?, type_name, branches, ..Reading::default() })
}

/// Like [`decode`], for the payload of a registry's serializer. If the whole schema is `bytes`, Confluent's serializers
/// leave out the length, and others write it.
pub(in crate::decoding) fn decode_framed(
    schema: &AvroSchema,
    bytes: &[u8],
    style: Style,
) -> Result<Reading> {
    let Type::Bytes(shown) = schema.resolve(schema.root) else {
        return decode(schema, bytes, style);
    };
    let mut json = Json::for_record(bytes);
    shown.by(style).write(bytes, &mut json)?;
    let json = json.finish()?;
    if decode(schema, bytes, style).is_ok_and(|with_length| with_length.json != json) {
        let readings =
            "bytes after their length, as in Avro, and bytes alone, as Confluent writes them";
        return Err(DecodeError::Ambiguous(readings.to_owned()));
    }
    Ok(Reading { json, ..Reading::default() })
}

struct AvroReader<'a> {
    schema: &'a AvroSchema,
    style: Style,
    /// The document that indexes of types refer to now, and its types.
    document: usize,
    types: &'a [Type],
    rest: &'a [u8],
    json: Json,
    type_name: Option<Arc<str>>,
    /// The pointers are built from their ends, as the values around a branch are finished.
    branches: Vec<Branch>,
    branch_bytes: usize,
}

impl<'a> AvroReader<'a> {
    /// Reads a value whose type may be in another document.
    fn value_in(&mut self, id: TypeId, depth: usize) -> Result<()> {
        let document = std::mem::replace(&mut self.document, id.document);
        let types = std::mem::replace(&mut self.types, &self.schema.documents[id.document].types);
        self.value(id.index, depth)?;
        self.document = document;
        self.types = types;
        Ok(())
    }

    fn value(&mut self, type_index: usize, depth: usize) -> Result<()> {
        check_depth(depth)?;
        self.json.check_room(1)?;

        let types = self.types;
        match &types[type_index] {
            Type::Null => self.json.raw("null"),
            Type::Boolean => match self.array_of_bytes()? {
                [0] => self.json.raw("false"),
                [1] => self.json.raw("true"),
                _ => return Err(mismatch("a boolean is neither 0 nor 1")),
            },
            Type::Int(shown) => {
                let number =
                    i32::try_from(self.long()?).map_err(|_| mismatch("an int has over 32 bits"))?;
                shown.by(self.style).write(number.into(), &mut self.json);
            }
            Type::Long(shown) => shown.by(self.style).write(self.long()?, &mut self.json),
            Type::Float => {
                let bytes = self.array_of_bytes()?;
                self.json.float(f32::from_le_bytes(bytes));
            }
            Type::Double => {
                let bytes = self.array_of_bytes()?;
                self.json.float(f64::from_le_bytes(bytes));
            }
            Type::String => _ = self.string()?,
            Type::Bytes(shown) => shown.by(self.style).write(self.bytes()?, &mut self.json)?,
            Type::Fixed(size, shown_as) => shown_as.write(self.take(*size)?, &mut self.json)?,
            Type::Enum(symbols) => {
                let symbol = self.one_of(symbols, "an enum has no symbol")?;
                self.json.raw(symbol);
            }
            Type::Union { branches, has_several_records } => {
                self.union(branches, *has_several_records, depth)?
            }
            Type::Array(items) => self.array(*items, depth)?,
            Type::Map(values) => self.map(*values, depth)?,
            Type::Record { is_decimal: true, .. } if self.style.has_debezium_types => {
                let scale = self.long()?;
                BytesAs::Decimal { scale }.write(self.bytes()?, &mut self.json)?;
            }
            Type::Record { name, fields, .. } => self.record(name, fields, depth)?,
            Type::External(external) => {
                self.value_in(self.schema.links[self.document][*external], depth)?
            }
        }
        Ok(())
    }

    fn union(
        &mut self,
        branches: &'a [usize],
        has_several_records: bool,
        depth: usize,
    ) -> Result<()> {
        let index = *self.one_of(branches, "a union has no branch")?;
        if has_several_records
            && depth > 0
            && let Type::Record { name, .. } =
                self.schema.resolve(TypeId { document: self.document, index })
        {
            self.count_branch_bytes(size_of::<Branch>() + name.len())?;
            self.branches.push(Branch { pointer: String::new(), type_name: Arc::clone(name) });
        }
        // A union adds no level to the JSON. It can't contain itself, since it has no name.
        let is_union = matches!(self.types[index], Type::Union { .. });
        self.value(index, depth + usize::from(is_union))
    }

    fn array(&mut self, items: usize, depth: usize) -> Result<()> {
        self.json.raw("[");
        let mut position = 0_usize;
        self.blocks(|reader| {
            reader.child(items, depth, || position)?;
            position += 1;
            Ok(())
        })?;
        self.json.raw("]");
        Ok(())
    }

    fn map(&mut self, values: usize, depth: usize) -> Result<()> {
        self.json.raw("{");
        self.blocks(|reader| {
            let key = reader.string()?;
            reader.json.raw(":");
            reader.child(values, depth, || key)
        })?;
        self.json.raw("}");
        Ok(())
    }

    fn record(&mut self, name: &Arc<str>, fields: &[AvroField], depth: usize) -> Result<()> {
        if depth == 0 {
            self.type_name = Some(Arc::clone(name));
        }
        self.json.raw("{");
        for field in fields {
            self.json.separate();
            self.json.raw(&field.label);
            self.child(field.type_index, depth, || field.name())?;
        }
        self.json.raw("}");
        Ok(())
    }

    /// Reads a field or an item. `step` returns its name or its position, for the branches in it.
    fn child<T: Display>(
        &mut self,
        type_index: usize,
        depth: usize,
        step: impl FnOnce() -> T,
    ) -> Result<()> {
        let n_before = self.branches.len();
        self.value(type_index, depth + 1)?;
        if self.branches.len() > n_before {
            self.prefix_branches(n_before, &step())?;
        }
        Ok(())
    }

    #[cold]
    fn prefix_branches(&mut self, first: usize, step: &dyn Display) -> Result<()> {
        let step = format!("/{}", step.to_string().replace('~', "~0").replace('/', "~1"));
        self.count_branch_bytes(step.len().saturating_mul(self.branches.len() - first))?;
        self.branches[first..].iter_mut().for_each(|branch| branch.pointer.insert_str(0, &step));
        Ok(())
    }

    /// Branches count towards the limit of the JSON.
    fn count_branch_bytes(&mut self, n_bytes: usize) -> Result<()> {
        self.branch_bytes = self.branch_bytes.saturating_add(n_bytes);
        self.json.check_room(self.branch_bytes)
    }

    /// Reads the items of an array or a map. They come in blocks, each after its count, up to an empty block.
    fn blocks(&mut self, mut item: impl FnMut(&mut Self) -> Result<()>) -> Result<()> {
        loop {
            let count = self.long()?;
            if count == 0 {
                return Ok(());
            }
            if count < 0 {
                // The size of the block follows, for readers that skip it.
                self.long()?;
            }
            let count = usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX);
            self.json.check_room(count)?;
            for _ in 0..count {
                self.json.separate();
                item(self)?;
            }
        }
    }

    /// Reads an index into `choices`.
    fn one_of<T>(&mut self, choices: &'a [T], lack: &str) -> Result<&'a T> {
        let index = self.long()?;
        let chosen = usize::try_from(index).ok().and_then(|index| choices.get(index));
        chosen.ok_or_else(|| mismatch(format!("{lack} {index}")))
    }

    fn string(&mut self) -> Result<&'a str> {
        let text = str::from_utf8(self.bytes()?).map_err(|_| mismatch("a string isn't UTF-8"))?;
        self.json.scalar(text);
        Ok(text)
    }

    fn bytes(&mut self) -> Result<&'a [u8]> {
        let n_bytes =
            usize::try_from(self.long()?).map_err(|_| mismatch("a length is negative"))?;
        self.take(n_bytes)
    }

    fn take(&mut self, n_bytes: usize) -> Result<&'a [u8]> {
        self.rest.split_off(..n_bytes).ok_or_else(|| mismatch(ENDS_EARLY))
    }

    fn array_of_bytes<const N: usize>(&mut self) -> Result<[u8; N]> {
        let (bytes, rest) = self.rest.split_first_chunk().ok_or_else(|| mismatch(ENDS_EARLY))?;
        self.rest = rest;
        Ok(*bytes)
    }

    fn long(&mut self) -> Result<i64> {
        zigzag(&mut self.rest)
    }
}

/// Reads a signed number of variable length. Its bytes are those of Protobuf's `sint64`.
pub(in crate::decoding) fn zigzag(rest: &mut &[u8]) -> Result<i64> {
    let bits = prost::encoding::decode_varint(rest);
    let bits = bits.map_err(|_| mismatch("a number is cut off or has over 64 bits"))?;
    Ok((bits >> 1).cast_signed() ^ -(bits & 1).cast_signed())
}
