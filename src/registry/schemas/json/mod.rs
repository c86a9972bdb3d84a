//! JSON Schema, drafts 4 to 2020-12. `parser` validates a schema, and makes a table of its subschemas with the
//! `keywords` that constrain a value. `inclusion` compares two tables, for which `cases` splits up the writer's values,
//! and `equality` finds unchanged parts.

mod cases;
mod equality;
mod inclusion;
mod keywords;
mod nodes;
mod parser;

use self::nodes::{NodeId, Nodes};
use super::text::{Text, check_memory_of_json};
use super::value::Value;
use super::verdict::{Incompatibility, SchemaError, Steps};

#[derive(Debug)]
pub(crate) struct JsonSchema {
    /// The subschemas of the schema and of its references.
    nodes: Nodes,
    root: NodeId,
    document: Value,
}

impl JsonSchema {
    pub(super) fn parse(text: &str, references: &[Text<'_>]) -> Result<JsonSchema, SchemaError> {
        check_memory_of_json(text, references)?;
        let mut parser = parser::Parser::default();
        for Text { name, text } in references {
            Value::parse(text)
                .and_then(|document| parser.read(name, &document))
                .map_err(|error| error.within(format_args!("the reference `{name}`")))?;
        }
        let document = Value::parse(text)?;
        let root = parser.read("", &document)?;
        Ok(JsonSchema { nodes: parser.finish()?, root, document })
    }

    pub(super) fn form(&self) -> Vec<u8> {
        self.document.to_string().into_bytes()
    }

    pub(super) fn check_reads(
        &self,
        writer: &JsonSchema,
        steps: &mut Steps,
    ) -> Result<(), Incompatibility> {
        inclusion::check(&self.nodes, self.root, &writer.nodes, writer.root, steps)
    }
}
