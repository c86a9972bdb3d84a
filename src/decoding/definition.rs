//! A schema as a registry has it, before it is compiled.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::error::{Result, invalid};
use super::limits::check_json_memory;

/// A registry has these fields both in its topic and in its responses.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Definition {
    pub(crate) schema: String,
    schema_type: Option<String>,
    pub(crate) references: Option<Vec<Reference>>,
}

/// Another schema that a schema uses.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) struct Reference {
    /// For Protobuf, the name by which it is imported.
    pub(crate) name: String,
    pub(crate) subject: String,
    /// -1 stands for the newest.
    pub(crate) version: i32,
}

impl Definition {
    pub(crate) fn schema_type(&self) -> &str {
        self.schema_type.as_deref().unwrap_or("AVRO")
    }

    pub(crate) fn all_references(&self) -> &[Reference] {
        self.references.as_deref().unwrap_or_default()
    }

    /// The schemas that decoding needs besides this one. JSON can be read without any.
    pub(crate) fn references(&self) -> &[Reference] {
        if self.schema_type() == "JSON" { &[] } else { self.all_references() }
    }
}

impl From<&str> for Definition {
    /// An Avro schema without references.
    fn from(text: &str) -> Definition {
        Definition { schema: text.to_owned(), schema_type: None, references: None }
    }
}

impl Reference {
    /// The subject with its context. Unless it names one, that is the context of the subject `user`.
    pub(crate) fn subject_for(&self, user: &str) -> String {
        match split_context(&self.subject) {
            ("", name) => format!("{}{name}", split_context(user).0),
            (":.:", name) => name.to_owned(),
            _ => self.subject.clone(),
        }
    }
}

/// Parses a client's JSON in bounded memory. It may begin with a byte-order mark.
pub(crate) fn parse_untrusted<T: DeserializeOwned>(json: &[u8]) -> Result<T> {
    let json = json.strip_prefix("\u{feff}".as_bytes()).unwrap_or(json);
    check_json_memory(json)?;
    serde_json::from_slice(json).map_err(|error| invalid(error.to_string()))
}

/// Splits `:.staging:orders-value` into the prefix of its context and the rest.
pub(crate) fn split_context(subject: &str) -> (&str, &str) {
    let end = subject.strip_prefix(":.").and_then(|rest| rest.find(':'));
    subject.split_at(end.map_or(0, |end| end + 3))
}
