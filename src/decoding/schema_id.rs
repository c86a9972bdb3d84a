//! The two ways in which a record can name its schema.

use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum SchemaId {
    /// Each context of a registry counts these by itself.
    Number(u32),
    /// A hash of the schema, which is the same in all contexts.
    Guid([u8; 16]),
}

impl fmt::Display for SchemaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SchemaId::Number(number) => number.fmt(f),
            SchemaId::Guid(bytes) => f.write_str(&uuid_text(bytes)),
        }
    }
}

/// The usual form of a UUID's 16 bytes.
pub(super) fn uuid_text(bytes: &[u8]) -> String {
    let number = bytes.iter().fold(0, |high, low| high << 8 | u128::from(*low));
    let mut text = format!("{number:032x}");
    for at in [20, 16, 12, 8] {
        text.insert(at, '-');
    }
    text
}
