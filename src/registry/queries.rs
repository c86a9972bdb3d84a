//! The handlers that list subjects and versions, and that return schemas.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::call::{Call, Outcome};
use super::error::{ApiError, DENIED, NO_SCHEMA, NOT_PERMITTED, Result, STORE_FAILED};
use super::identity::{is_descriptor, is_same, parse};
use super::records::{Fields, version_fields};
use super::schemas::{Schema, SchemaType};
use crate::decoding::{Registered, SchemaId, split_context};
use crate::security::Need;

/// The most text in a list of schemas.
const MAX_LIST_BYTES: usize = 32 << 20;

pub(super) fn types(_: &Call<'_>) -> Result<Outcome> {
    Ok(Outcome::of(&SchemaType::ALL.map(SchemaType::name)))
}

pub(super) fn contexts(call: &Call<'_>) -> Result<Outcome> {
    let mut names = BTreeSet::from(["."]);
    for subject in call.contents.subjects().filter(|it| it.starts_with(":.") && call.may_read(it)) {
        names.extend(Some(split_context(subject).0.trim_matches(':')).filter(|it| !it.is_empty()));
    }
    Ok(Outcome::of(&page(call, names)?))
}

pub(super) fn subjects(call: &Call<'_>) -> Result<Outcome> {
    let is_listed = deletion_filter(call);
    let subjects = readable_subjects(call).filter(|it| is_listed(call.live(it).next().is_none()));
    Ok(Outcome::of(&page(call, subjects)?))
}

pub(super) fn versions(call: &Call<'_>) -> Result<Outcome> {
    let subject = call.request.subject();
    call.require_read(&subject)?;
    let is_listed = deletion_filter(call);
    let versions = call.contents.versions(&subject).filter(|it| is_listed(it.is_deleted));
    let numbers = Vec::from_iter(versions.map(Registered::version));
    if numbers.is_empty() {
        return Err(ApiError::no_subject(&subject));
    }
    Ok(Outcome::of(&page(call, numbers)?))
}

pub(super) fn schemas(call: &Call<'_>) -> Result<Outcome> {
    let is_listed = deletion_filter(call);
    let n_newest = if call.request.flag("latestOnly") { 1 } else { usize::MAX };
    let listed = readable_subjects(call).flat_map(|subject| {
        let versions = call.contents.versions(subject).rev().filter(|it| is_listed(it.is_deleted));
        Vec::from_iter(versions.take(n_newest)).into_iter().rev()
    });
    let mut n_bytes = 0;
    let mut described = Vec::new();
    for stored in page(call, listed)? {
        let text = Value::Object(describe(call, stored)?).to_string();
        n_bytes += text.len();
        if n_bytes > MAX_LIST_BYTES {
            let limit = MAX_LIST_BYTES >> 20;
            let message = format!("The list has more than {limit} MiB: use `offset` and `limit`");
            return Err(ApiError::new(NOT_PERMITTED, message));
        }
        described.push(text);
    }
    Ok(Outcome { body: format!("[{}]", described.join(",")), ..Outcome::default() })
}

pub(super) fn version(call: &Call<'_>) -> Result<Outcome> {
    Ok(Outcome::of(&describe(call, readable_version(call)?)?))
}

pub(super) fn version_text(call: &Call<'_>) -> Result<Outcome> {
    Ok(Outcome { body: text(call, readable_version(call)?)?, ..Outcome::default() })
}

pub(super) fn referenced_by(call: &Call<'_>) -> Result<Outcome> {
    let version = readable_version(call)?;
    let users = call.references().filter(|(_, used)| std::ptr::eq(*used, version));
    let users = users.filter(|(user, _)| !user.is_deleted && call.may_read(&user.subject));
    Ok(Outcome::of(&page(call, BTreeSet::from_iter(users.map(|(user, _)| user.number())))?))
}

/// Serves both ids and GUIDs.
pub(super) fn schema(call: &Call<'_>) -> Result<Outcome> {
    let mut fields = describe(call, named_schema(call)?)?;
    fields.retain(|name, _| !matches!(name.as_str(), "subject" | "version" | "deleted"));
    Ok(Outcome::of(&fields))
}

pub(super) fn schema_text(call: &Call<'_>) -> Result<Outcome> {
    Ok(Outcome { body: text(call, named_schema(call)?)?, ..Outcome::default() })
}

pub(super) fn subjects_of_id(call: &Call<'_>) -> Result<Outcome> {
    let subjects = BTreeSet::from_iter(listed_holders(call)?.into_iter().map(|it| &it.subject));
    Ok(Outcome::of(&page(call, subjects)?))
}

pub(super) fn versions_of_id(call: &Call<'_>) -> Result<Outcome> {
    let name = |it: &Registered| json!({"subject": it.subject, "version": it.version()});
    Ok(Outcome::of(&page(call, listed_holders(call)?.into_iter().map(name))?))
}

/// The part of a list that `offset` and `limit` ask for.
fn page<T>(call: &Call<'_>, list: impl IntoIterator<Item = T>) -> Result<Vec<T>> {
    call.require_complete()?;
    let offset = call.request.count("offset")?.unwrap_or(0);
    let limit = call.request.count("limit")?.unwrap_or(usize::MAX);
    Ok(list.into_iter().skip(offset).take(limit).collect())
}

/// Returns whether an item is listed, given whether it is soft-deleted.
fn deletion_filter(call: &Call<'_>) -> impl Fn(bool) -> bool + use<> {
    // Python's client has its own name for the parameter.
    let only_deleted = call.request.flag("deletedOnly") || call.request.flag("deleted_only");
    let includes_deleted = only_deleted || call.request.flag("deleted");
    move |is_deleted| if is_deleted { includes_deleted } else { !only_deleted }
}

fn readable_subjects<'a>(call: &Call<'a>) -> impl Iterator<Item = &'a str> {
    let prefix = call.request.subject_parameter("subjectPrefix");
    call.contents.subjects().filter(move |it| it.starts_with(&prefix) && call.may_read(it))
}

/// The version that the path names. `latest` is the newest that the caller may read, since a serializer asks for that of
/// each file that it imports, and must not stop when another team adds a version.
fn readable_version<'a>(call: &Call<'a>) -> Result<&'a Registered> {
    let subject = call.request.subject();
    let includes_deleted = call.request.flag("deleted");
    let mut found = call.version(includes_deleted);
    if call.names_latest()
        && let Ok(latest) = &mut found
    {
        let mut readable = call.readable_versions(&subject).into_iter();
        *latest = readable.find(|it| includes_deleted || !it.is_deleted).unwrap_or(*latest);
    }
    call.require_version(&subject, found.as_ref().ok().copied())?;
    found
}

/// The readable versions with the id or the GUID in the path. An id counts in the context of the parameter `subject`.
fn holders<'a>(call: &Call<'a>) -> Result<Vec<&'a Registered>> {
    let guid = call.request.segment("{guid}");
    let name = guid.clone().or_else(|| call.request.segment("{id}")).unwrap_or_default();
    let holders = if guid.is_some() {
        let bytes = u128::from_str_radix(&name.replace('-', ""), 16).map(u128::to_be_bytes);
        let guid = bytes.ok().map(SchemaId::Guid);
        Vec::from_iter(call.contents.since(0).filter(|it| it.guid() == guid))
    } else {
        let subject = call.request.subject_parameter("subject");
        let context = split_context(&subject).0;
        let all = name.parse::<u32>().into_iter().flat_map(|id| call.contents.with_id(id));
        // Clients name the subject of their topic without its context.
        Vec::from_iter(all.filter(|it| {
            let (own_context, own_name) = split_context(&it.subject);
            own_context == context || own_name == subject
        }))
    };

    if holders.is_empty() {
        return Err(ApiError::new(NO_SCHEMA, format!("Schema {name} not found")));
    }
    let mut readable =
        Vec::from_iter(holders.iter().copied().filter(|it| call.may_read(&it.subject)));
    if readable.is_empty() {
        readable.extend(holders.iter().copied().filter(|it| call.may_read_as_reference(it)));
    }
    if readable.is_empty() {
        if call.is_confirmed {
            // This counts and logs the denial. The caller doesn't learn the topic.
            let _ = call.require(&holders[0].subject, Need::ReadSchemas);
        }
        let message = "permission denied: this request needs the permission `produce` or `consume` on a topic \
                       that has this schema";
        return Err(ApiError::new(DENIED, message));
    }
    Ok(readable)
}

fn listed_holders<'a>(call: &Call<'a>) -> Result<Vec<&'a Registered>> {
    let is_listed = deletion_filter(call);
    let mut holders = holders(call)?;
    holders.retain(|it| is_listed(it.is_deleted));
    Ok(holders)
}

/// The one schema of an id. A topic that another registry has written may have two, and then the subject has to choose.
fn named_schema<'a>(call: &Call<'a>) -> Result<&'a Registered> {
    // Thousands of subjects may share the id of a key's schema, so the named one is tried first.
    let subject = call.request.subject_parameter("subject");
    let id = call.request.segment("{id}").and_then(|id| id.parse::<u32>().ok());
    let own = Vec::from_iter(call.contents.versions(&subject).filter(|it| Some(it.number()) == id));
    let holders = if !own.is_empty() && call.may_read(&subject) { own } else { holders(call)? };
    let first = holders[0];
    let differs = |it: &&Registered| !is_same(call.contents, first, it);
    let Some(other) = holders.into_iter().find(differs) else { return Ok(first) };
    let [one, other] =
        [first, other].map(|it| format!("version {} of '{}'", it.version(), it.subject));
    let message = format!(
        "The id {} has two schemas, {one} and {other}: choose one with the parameter `subject`, or delete one for good",
        first.number()
    );
    Err(ApiError::new(STORE_FAILED, message))
}

pub(super) fn describe(call: &Call<'_>, stored: &Registered) -> Result<Fields> {
    let mut fields = stored.other_fields();
    fields
        .retain(|name, value| matches!(name.as_str(), "metadata" | "ruleSet") && !value.is_null());
    let Registered { subject, definition, .. } = stored;
    fields.extend(version_fields(subject, stored.version(), stored.number(), definition));
    fields.insert("schema".to_owned(), text(call, stored)?.into());
    fields.extend(stored.guid().map(|guid| ("guid".to_owned(), guid.to_string().into())));
    if stored.is_deleted {
        fields.insert("deleted".to_owned(), true.into());
    }
    Ok(fields)
}

/// The schema as it is stored, except that Protobuf is a descriptor with `format=serialized`, and otherwise a text.
fn text(call: &Call<'_>, stored: &Registered) -> Result<String> {
    let Registered { subject, definition, .. } = stored;
    let format = call.request.parameter("format").unwrap_or_default();
    if format == "resolved"
        && definition.schema_type() == "AVRO"
        && !definition.references().is_empty()
    {
        let message = "The format `resolved` isn't supported: get the references one by one";
        return Err(ApiError::new(NOT_PERMITTED, message));
    }
    let wants_descriptor = format == "serialized";
    if definition.schema_type() == SchemaType::Protobuf.name()
        && is_descriptor(definition) != wants_descriptor
        && let Ok(Schema::Protobuf(schema)) =
            parse(call.contents, subject, definition).map(|parsed| parsed.schema)
    {
        if wants_descriptor {
            return schema.serialized().map_err(ApiError::invalid_schema);
        }
        return Ok(schema.as_text().to_owned());
    }
    Ok(definition.schema.clone())
}
