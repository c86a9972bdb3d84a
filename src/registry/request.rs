//! A request to the registry, apart from HTTP. Like other registries, this ignores parameters that it doesn't know.

use bytes::Bytes;
use percent_encoding::percent_decode_str;

use super::error::{ApiError, BAD_REQUEST, Result};
use crate::log::LogName;
use crate::security::{AccessError, Need};
use crate::service::audit::Actor;

/// What the ACL allows the caller.
pub(crate) trait Permissions: Send + Sync {
    fn may(&self, topic: &LogName, need: Need) -> bool;

    /// Like [`Permissions::may`], but a denial is counted and logged.
    fn require(&self, topic: &LogName, need: Need) -> std::result::Result<(), AccessError>;
}

pub(crate) struct RegistryRequest {
    /// The path of its route, such as `/subjects/{subject}`.
    pub(crate) pattern: &'static str,
    /// The path and the query, still percent-encoded.
    pub(crate) path: String,
    pub(crate) query: String,
    pub(crate) body: Bytes,
    pub(crate) caller: Box<dyn Permissions>,
    pub(crate) actor: Actor,
}

impl RegistryRequest {
    /// The segment of the path that stands for a placeholder, such as `{id}`.
    pub(super) fn segment(&self, placeholder: &str) -> Option<String> {
        let position = self.pattern.split('/').position(|it| it == placeholder)?;
        Some(decode(self.path.split('/').nth(position)?))
    }

    /// The subject in the path. `None` on the routes of global settings.
    pub(super) fn optional_subject(&self) -> Option<String> {
        self.segment("{subject}").map(without_default_context)
    }

    pub(super) fn subject(&self) -> String {
        self.optional_subject().unwrap_or_default()
    }

    /// An empty parameter counts as absent.
    pub(super) fn parameter(&self, name: &str) -> Option<String> {
        let mut pairs = self.query.split('&').filter_map(|pair| pair.split_once('='));
        let (_, value) = pairs.find(|(known, value)| *known == name && !value.is_empty())?;
        Some(decode(&value.replace('+', " ")))
    }

    /// The parameter `subject`, or the prefix of subjects in `subjectPrefix`.
    pub(super) fn subject_parameter(&self, name: &str) -> String {
        let subject = without_default_context(self.parameter(name).unwrap_or_default());
        subject.strip_prefix(":*:").unwrap_or(&subject).to_owned()
    }

    /// Python's client writes `True`.
    pub(super) fn flag(&self, name: &str) -> bool {
        self.parameter(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// `None` if the parameter is missing or negative.
    pub(super) fn count(&self, name: &str) -> Result<Option<usize>> {
        let Some(text) = self.parameter(name) else { return Ok(None) };
        let invalid = |_| ApiError::new(BAD_REQUEST, format!("`{name}` has to be a number"));
        Ok(usize::try_from(text.parse::<i64>().map_err(invalid)?).ok())
    }
}

fn decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

fn without_default_context(subject: String) -> String {
    subject.strip_prefix(":.:").map(str::to_owned).unwrap_or(subject)
}
