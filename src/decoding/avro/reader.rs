//! Turns Avro's binary encoding into JSON in one pass, without building values in between.
//!
//! Each value adds to the JSON, so the limit on its length also bounds the time.

use super::types::{AvroSchema, Type};
use crate::decoding::json::{Json, check_depth};

const ENDS_EARLY: &str = "it ends in the middle of a value";

/// Returns the JSON of a record, or why it doesn't fit the schema.
pub(in crate::decoding) fn decode(schema: &AvroSchema, bytes: &[u8]) -> Result<Vec<u8>, String> {
    let mut reader = Reader { types: &schema.types, rest: bytes, json: Json::for_record(bytes) };
    reader.value(schema.root, 0)?;
    match reader.rest.len() {
        0 => reader.json.finish(),
        n_left => Err(format!("the schema covers only {} of its bytes", bytes.len() - n_left)),
    }
}

struct Reader<'a> {
    types: &'a [Type],
    rest: &'a [u8],
    json: Json,
}

impl<'a> Reader<'a> {
    fn value(&mut self, type_index: usize, depth: usize) -> Result<(), String> {
        check_depth(depth)?;
        self.json.check_room(1)?;
        let types = self.types;
        match &types[type_index] {
            Type::Null => self.json.raw("null"),
            Type::Boolean => match self.array_of_bytes()? {
                [0] => self.json.raw("false"),
                [1] => self.json.raw("true"),
                _ => return Err("a boolean is neither 0 nor 1".to_owned()),
            },
            Type::Int(shown_as) => {
                let number = i32::try_from(self.long()?).map_err(|_| "an int has over 32 bits")?;
                shown_as.write(number.into(), &mut self.json);
            }
            Type::Long(shown_as) => shown_as.write(self.long()?, &mut self.json),
            Type::Float => {
                let bytes = self.array_of_bytes()?;
                self.json.float(f32::from_le_bytes(bytes));
            }
            Type::Double => {
                let bytes = self.array_of_bytes()?;
                self.json.float(f64::from_le_bytes(bytes));
            }
            Type::String => self.string()?,
            Type::Bytes(shown_as) => shown_as.write(self.bytes()?, &mut self.json)?,
            Type::Fixed(size, shown_as) => shown_as.write(self.take(*size)?, &mut self.json)?,
            Type::Enum(symbols) => {
                let symbol = self.one_of(symbols, "an enum has no symbol")?;
                self.json.raw(symbol);
            }
            Type::Union(branches) => {
                // A union adds no level to the JSON. It can't contain itself, since it has no name.
                let branch = *self.one_of(branches, "a union has no branch")?;
                let is_union = matches!(types[branch], Type::Union(_));
                self.value(branch, depth + usize::from(is_union))?;
            }
            Type::Array(items) => {
                self.json.raw("[");
                self.blocks(|reader| reader.value(*items, depth + 1))?;
                self.json.raw("]");
            }
            Type::Map(values) => {
                self.json.raw("{");
                self.blocks(|reader| {
                    reader.string()?;
                    reader.json.raw(":");
                    reader.value(*values, depth + 1)
                })?;
                self.json.raw("}");
            }
            Type::Record(fields) => {
                self.json.raw("{");
                for field in fields {
                    self.json.separate();
                    self.json.raw(&field.label);
                    self.value(field.type_index, depth + 1)?;
                }
                self.json.raw("}");
            }
        }
        Ok(())
    }

    /// Reads the items of an array or a map. They come in blocks, each after its count, up to an empty block.
    fn blocks(&mut self, item: impl Fn(&mut Self) -> Result<(), String>) -> Result<(), String> {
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
    fn one_of<T>(&mut self, choices: &'a [T], lack: &str) -> Result<&'a T, String> {
        let index = self.long()?;
        let chosen = usize::try_from(index).ok().and_then(|index| choices.get(index));
        chosen.ok_or_else(|| format!("{lack} {index}"))
    }

    fn string(&mut self) -> Result<(), String> {
        let text = str::from_utf8(self.bytes()?).map_err(|_| "a string isn't UTF-8")?;
        self.json.scalar(text);
        Ok(())
    }

    fn bytes(&mut self) -> Result<&'a [u8], String> {
        let n_bytes = usize::try_from(self.long()?).map_err(|_| "a length is negative")?;
        self.take(n_bytes)
    }

    fn take(&mut self, n_bytes: usize) -> Result<&'a [u8], String> {
        Ok(self.rest.split_off(..n_bytes).ok_or(ENDS_EARLY)?)
    }

    fn array_of_bytes<const N: usize>(&mut self) -> Result<[u8; N], String> {
        let (bytes, rest) = self.rest.split_first_chunk().ok_or(ENDS_EARLY)?;
        self.rest = rest;
        Ok(*bytes)
    }

    fn long(&mut self) -> Result<i64, String> {
        zigzag(&mut self.rest)
    }
}

/// Reads a signed number of variable length. Its bytes are those of Protobuf's `sint64`.
pub(in crate::decoding) fn zigzag(rest: &mut &[u8]) -> Result<i64, String> {
    let bits = prost::encoding::decode_varint(rest);
    let bits = bits.map_err(|_| "a number is cut off or has over 64 bits")?;
    Ok((bits >> 1).cast_signed() ^ -(bits & 1).cast_signed())
}
