//! Why a key or a value isn't decoded. Each message continues a sentence about that record or its schema.

use super::schema_id::SchemaId;
use super::side::Side;

/// Messages quote schemas and records, which can be long.
const MAX_BRIEF_BYTES: usize = 400;

pub(super) type Result<T> = std::result::Result<T, DecodeError>;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum DecodeError {
    /// A schema breaks the rules of its language, or lacks a reference.
    #[error("{0}")]
    InvalidSchema(String),
    #[error("the type `{0}` isn't defined")]
    UndefinedType(String),
    #[error("the type `{type_name}` isn't defined, and the import {imports} is missing")]
    MissingImport { type_name: String, imports: String },
    #[error("it uses Protobuf's editions, and only proto2 and proto3 can be decoded")]
    Editions,
    /// Schema files have several types that the values could have.
    #[error("--message has to name one of these types: {}", .0.join(", "))]
    TypeNeeded(Vec<String>),
    /// The bytes don't fit their schema.
    #[error("{0}")]
    Mismatch(String),
    /// A record or a schema would take too much time, memory or stack.
    #[error("{0}")]
    OverLimit(String),
    /// The bytes can be read in two ways, which this names.
    #[error("it fits both {0}")]
    Ambiguous(String),
    #[error(
        "it may be a number such as Java's Long, since it has eight bytes and names no known schema \
         of this topic's {}s",
        .0.name()
    )]
    MayBeNumber(Side),
    #[error("it looks like the format of {0}, whose schemas can't be looked up")]
    OtherRegistry(&'static str),
    #[error("it has an Any of type `{0}`, which the schema lacks")]
    UnknownAny(String),
    #[error("several files define {0}: name only the right one as a file")]
    DefinedTwice(String),
    #[error("schema {id} {reason}")]
    UnknownSchema { id: SchemaId, reason: Box<str> },
    #[error("schema {id} can't be used: {cause}")]
    UnusableSchema { id: SchemaId, cause: Box<DecodeError> },
    #[error("with schema {id}, {cause}")]
    WithSchema { id: SchemaId, cause: Box<DecodeError> },
    #[error("with the schema's file, {0}")]
    WithFile(Box<DecodeError>),
}

impl DecodeError {
    /// Whether the schema is missing or can't be used, which holds for all records with the same id.
    pub(crate) const fn is_of_schema(&self) -> bool {
        matches!(self, DecodeError::UnknownSchema { .. } | DecodeError::UnusableSchema { .. })
    }

    /// The message, shortened for a note or a response.
    pub(crate) fn brief(&self) -> String {
        shortened(self.to_string())
    }
}

/// Cuts a long text, and marks the cut with three dots.
pub(crate) fn shortened(mut text: String) -> String {
    if text.len() > MAX_BRIEF_BYTES {
        text.truncate(text.floor_char_boundary(MAX_BRIEF_BYTES));
        text.push_str("...");
    }
    text
}

#[cold]
pub(super) fn invalid(cause: impl Into<String>) -> DecodeError {
    DecodeError::InvalidSchema(cause.into())
}

#[cold]
pub(super) fn mismatch(cause: impl Into<String>) -> DecodeError {
    DecodeError::Mismatch(cause.into())
}
