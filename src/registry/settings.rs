//! Compatibility levels and modes, of a subject or of the whole registry.

use serde_json::{Value, json};

use super::call::{Call, Outcome};
use super::error::{
    ApiError, BAD_REQUEST, INVALID_LEVEL, INVALID_MODE, INVALID_SUBJECT, NO_LEVEL, NO_MODE,
    NOT_PERMITTED, Result, STORE_FAILED,
};
use super::records::{Fields, essence, markers, record};
use crate::decoding::{MAX_CONTENTS_BYTES, RegistryKey, parse_untrusted, split_context};
use crate::security::Need;
use crate::service::audit::Event;

pub(super) const MAX_NAME_BYTES: usize = 1024;

/// A kind of setting.
pub(super) struct RegistrySetting {
    key: fn(Option<String>) -> RegistryKey,
    /// The setting's field in a record, and its name in messages.
    field: &'static str,
    name: &'static str,
    /// The first is the default.
    values: &'static [&'static str],
    if_unset: u32,
    if_invalid: u32,
}

pub(super) const LEVEL: RegistrySetting = RegistrySetting {
    key: RegistryKey::Config,
    field: "compatibilityLevel",
    name: "compatibility level",
    values: &[
        "BACKWARD",
        "BACKWARD_TRANSITIVE",
        "FORWARD",
        "FORWARD_TRANSITIVE",
        "FULL",
        "FULL_TRANSITIVE",
        "NONE",
    ],
    if_unset: NO_LEVEL,
    if_invalid: INVALID_LEVEL,
};

pub(super) const MODE: RegistrySetting = RegistrySetting {
    key: RegistryKey::Mode,
    field: "mode",
    name: "mode",
    values: &["READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT"],
    if_unset: NO_MODE,
    if_invalid: INVALID_MODE,
};

impl RegistrySetting {
    pub(super) fn stored(&self, call: &Call<'_>, subject: Option<&str>) -> Option<Fields> {
        call.contents.setting(&(self.key)(subject.map(str::to_owned)))
    }

    fn parse(&self, value: &Value) -> Option<&'static str> {
        let text = value.as_str()?;
        self.values.iter().copied().find(|it| it.eq_ignore_ascii_case(text))
    }

    /// The value that applies to a subject, or the global one.
    pub(super) fn applied(&self, call: &Call<'_>, subject: Option<&str>) -> &'static str {
        let own = |subject| self.parse(self.stored(call, subject)?.get(self.field)?);
        match own(None) {
            Some(global @ "READONLY_OVERRIDE") => global,
            global => own(subject).or(global).unwrap_or(self.values[0]),
        }
    }

    fn require_valid(&self, value: &Value) -> Result<&'static str> {
        self.parse(value).ok_or_else(|| {
            let message = format!("Invalid {}: use one of {}", self.name, self.values.join(", "));
            ApiError::new(self.if_invalid, message)
        })
    }

    /// The stored fields, with the value that applies. Without `uses_global`, a subject has to have its own.
    fn describe(
        &self,
        call: &Call<'_>,
        subject: Option<&str>,
        uses_global: bool,
    ) -> Result<Fields> {
        call.require_complete()?;
        let own = self.stored(call, subject);
        if let (None, Some(subject), false) = (&own, subject, uses_global) {
            let message = format!("Subject '{subject}' has no {} of its own", self.name);
            return Err(ApiError::new(self.if_unset, message));
        }
        let mut fields = own.or_else(|| self.stored(call, None)).unwrap_or_default();
        fields.retain(|name, value| name != "subject" && !value.is_null());
        fields.insert(self.field.to_owned(), self.applied(call, subject).into());
        Ok(fields)
    }

    pub(super) fn get(&self, call: &Call<'_>) -> Result<Outcome> {
        let subject = call.request.optional_subject();
        subject.iter().try_for_each(|subject| call.require_read(subject))?;
        let uses_global = call.request.flag("defaultToGlobal");
        Ok(Outcome::of(&self.describe(call, subject.as_deref(), uses_global)?))
    }

    /// Responds with the old setting.
    pub(super) fn delete(&self, call: &Call<'_>) -> Result<Outcome> {
        let subject = self.check_change(call)?;
        let old = self.describe(call, subject.as_deref(), false)?;
        Ok(Outcome {
            event: Some(self.event(subject.as_deref(), "default")),
            records: markers(call.contents, &(self.key)(subject)),
            ..Outcome::of(&old)
        })
    }

    /// Stores new fields, and keeps those that another registry has stored.
    fn put(&self, call: &Call<'_>, new: Fields, response: &Value) -> Result<Outcome> {
        let subject = self.check_change(call)?;
        require_room(call)?;
        let mut fields = self.stored(call, subject.as_deref()).unwrap_or_default();
        // Karapace rejects a record without this field.
        fields.entry(self.field).or_insert(self.applied(call, subject.as_deref()).into());
        fields.extend(new);
        let event = self.event(subject.as_deref(), fields[self.field].as_str().unwrap_or_default());
        let records = vec![record(&(self.key)(subject), fields)];
        Ok(Outcome { records, event: Some(event), ..Outcome::of(response) })
    }

    /// Returns the subject in the path, if its setting may be changed.
    fn check_change(&self, call: &Call<'_>) -> Result<Option<String>> {
        let subject = call.request.optional_subject();
        call.require(subject.as_deref().unwrap_or_default(), Need::ManageSchemas)?;
        if self.field == MODE.field {
            subject.as_deref().map_or(Ok(()), check_subject)?;
        } else {
            require_writable(call, subject.as_deref())?;
        }
        Ok(subject)
    }

    fn event(&self, subject: Option<&str>, value: &str) -> Event {
        let whose = subject.unwrap_or("all subjects");
        Event::registry_configured(format!("{whose}: {}={value}", self.field))
    }
}

pub(super) fn put_level(call: &Call<'_>) -> Result<Outcome> {
    let subject = call.request.optional_subject();
    let name = subject.as_deref().unwrap_or_default();
    let is_producer = subject.is_some() && call.may(name, Need::Append);
    if !is_producer {
        call.require(name, Need::ManageSchemas)?;
    }

    let mut new = Fields::new();
    let mut response = json!({});
    // Terraform's provider sends an empty text for a setting that its user has left out.
    let is_absent = |value: &Value| value.is_null() || value.as_str() == Some("");
    for (name, value) in body(call)?.into_iter().filter(|(_, value)| !is_absent(value)) {
        if name == "compatibility" || name == LEVEL.field {
            response["compatibility"] = LEVEL.require_valid(&value)?.into();
            new.insert(LEVEL.field.to_owned(), response["compatibility"].clone());
        } else if name == "normalize" && value.is_boolean() {
            response["normalize"] = value.clone();
            new.insert(name, value);
        } else if essence(&value).is_some() {
            let message = format!("Only `compatibility` and `normalize` can be set, not `{name}`");
            return Err(ApiError::new(NOT_PERMITTED, message));
        }
    }
    if new.is_empty() {
        LEVEL.require_valid(&Value::Null)?;
    }

    // kafkajs's client sets the level after each first registration. A producer may do so if that changes nothing.
    let unchanged = json!({"compatibility": LEVEL.applied(call, subject.as_deref())});
    if response == unchanged && !call.may(name, Need::ManageSchemas) {
        return Ok(Outcome::of(&response));
    }
    LEVEL.put(call, new, &response)
}

pub(super) fn put_mode(call: &Call<'_>) -> Result<Outcome> {
    let subject = MODE.check_change(call)?;
    let mode = MODE.require_valid(body(call)?.get("mode").unwrap_or(&Value::Null))?;
    let has_schemas = match &subject {
        Some(subject) => call.live(subject).next().is_some(),
        None => call.contents.since(0).any(|it| !it.is_deleted),
    };
    let begins_import = mode == "IMPORT" && MODE.applied(call, subject.as_deref()) != mode;
    if begins_import && has_schemas && !call.request.flag("force") {
        let message = "There are schemas already: add `force=true` to import beside them";
        return Err(ApiError::new(NOT_PERMITTED, message));
    }
    MODE.put(call, Fields::from_iter([("mode".to_owned(), mode.into())]), &json!({"mode": mode}))
}

fn body(call: &Call<'_>) -> Result<Fields> {
    parse_untrusted(&call.request.body).map_err(|error| {
        ApiError::new(BAD_REQUEST, format!("The body has to be a JSON object: {error}"))
    })
}

/// Rejects a subject that can't be changed in any mode.
fn check_subject(subject: &str) -> Result<()> {
    let is_unreadable = |c: char| c.is_control() || c == char::REPLACEMENT_CHARACTER;
    let rule = if !split_context(subject).0.is_empty() {
        "Only the default context can be changed".to_owned()
    } else if !(1..=MAX_NAME_BYTES).contains(&subject.len()) || subject.contains(is_unreadable) {
        format!("A subject has 1 to {MAX_NAME_BYTES} bytes of UTF-8, without control characters")
    } else {
        return Ok(());
    };
    Err(ApiError::new(INVALID_SUBJECT, rule))
}

/// Fails unless a subject, or the global level, may be changed now.
pub(super) fn require_writable(call: &Call<'_>, subject: Option<&str>) -> Result<()> {
    subject.map_or(Ok(()), check_subject)?;
    let mode = MODE.applied(call, subject);
    if mode.starts_with("READONLY") {
        let message = format!("The mode is {mode}: set it to READWRITE first");
        return Err(ApiError::new(NOT_PERMITTED, message));
    }
    Ok(())
}

/// Keeps the registry from filling itself, since it couldn't even delete anything then.
pub(super) fn require_room(call: &Call<'_>) -> Result<()> {
    if call.contents.has_room() {
        return Ok(());
    }
    let limit = MAX_CONTENTS_BYTES >> 20;
    let message = format!("The schemas take nearly {limit} MiB: delete some of them for good");
    Err(ApiError::new(STORE_FAILED, message))
}
