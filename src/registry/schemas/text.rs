//! The texts of a schema, and the limits on all of them together.

use super::verdict::SchemaError;
use crate::decoding::{MAX_REFERENCES, MAX_SCHEMA_BYTES, check_json_memory};

/// A referenced schema, with the name of the reference.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Text<'a> {
    pub(crate) name: &'a str,
    pub(crate) text: &'a str,
}

pub(super) fn check_size(text: &str, references: &[Text<'_>]) -> Result<(), SchemaError> {
    if references.len() > MAX_REFERENCES {
        return Err(SchemaError::new(format!("it references more than {MAX_REFERENCES} schemas")));
    }
    if text.len() + references.iter().map(|it| it.text.len()).sum::<usize>() > MAX_SCHEMA_BYTES {
        let limit = MAX_SCHEMA_BYTES >> 20;
        return Err(SchemaError::new(format!("with its references it is longer than {limit} MiB")));
    }
    Ok(())
}

/// The trees of all texts are in memory at once, so they share the limit that decoding has for each.
pub(super) fn check_memory_of_json(text: &str, references: &[Text<'_>]) -> Result<(), SchemaError> {
    // The separator ends a comment that a text has left open.
    let all = Vec::from_iter(references.iter().map(|it| it.text).chain([text])).join("\n/**/\n");
    Ok(check_json_memory(all.as_bytes())?)
}
