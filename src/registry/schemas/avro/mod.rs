//! Avro: `parser` validates a schema, and makes its table of types and its form. `resolution` compares two tables,
//! and `lookup` recognizes a schema that a library has printed again.
//!
//! The tables of `decoding` can't serve, since they have no defaults, aliases or names of enums.

mod lookup;
mod parser;
mod resolution;
mod types;

use self::parser::Parser;
use self::types::{Objects, Type, TypeId};
use super::text::{Text, check_memory_of_json};
use super::verdict::{Incompatibility, SchemaError, Steps};
use crate::decoding::check_avro_compiles;

#[derive(Debug)]
pub(crate) struct AvroSchema {
    /// The types of the schema and of its references.
    types: Vec<Type>,
    objects: Objects,
    root: TypeId,
    form: String,
}

impl AvroSchema {
    pub(super) fn parse(text: &str, references: &[Text<'_>]) -> Result<AvroSchema, SchemaError> {
        check_memory_of_json(text, references)?;
        let mut parser = Parser::default();
        for Text { name, text } in references {
            parser.read(text).map_err(|it| it.within(format_args!("the reference `{name}`")))?;
        }
        let (root, form) = parser.read(text).map(|(root, form)| (root, form.to_string()))?;
        check_avro_compiles(references.iter().map(|it| it.text).chain([text]))?;
        let (types, objects) = parser.finish();
        Ok(AvroSchema { types, objects, root, form })
    }

    pub(super) fn form(&self) -> Vec<u8> {
        self.form.clone().into_bytes()
    }

    pub(super) fn lookup_form(&self) -> Vec<u8> {
        lookup::form(&self.types, &self.objects, self.root).into_bytes()
    }

    pub(super) fn check_reads(
        &self,
        writer: &AvroSchema,
        steps: &mut Steps,
    ) -> Result<(), Incompatibility> {
        resolution::check(&self.types, self.root, &writer.types, writer.root, steps)
    }
}
