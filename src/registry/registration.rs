//! The handlers that get a schema: they register it, look it up, or test its compatibility.

use serde::Deserialize;
use serde_json::{Value, json};

use super::call::{Call, Outcome};
use super::error::{ApiError, DENIED, INCOMPATIBLE, NO_SCHEMA, NOT_PERMITTED, Result};
use super::identity::{SchemaIdentity, is_descriptor, is_spelled_alike, parse};
use super::ids::{has_rules, holders};
use super::queries::describe;
use super::records::{essence, record, version_fields};
use super::schemas::{Schema, Steps};
use super::settings::{LEVEL, MAX_NAME_BYTES, MODE, require_room, require_writable};
use crate::decoding::{
    Definition, MAX_REFERENCES, Registered, RegistryKey, parse_untrusted, plain_guid,
};
use crate::security::Need;

/// The most text of earlier versions, with their references, that one check of compatibility parses.
const MAX_CHECKED_BYTES: usize = 64 << 20;

/// The body of a request.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Submission {
    #[serde(flatten)]
    definition: Definition,
    /// Clients send 0 or -1 for none.
    id: Option<i64>,
    version: Option<i64>,
    #[serde(default)]
    metadata: Value,
    #[serde(default)]
    rule_set: Value,
}

impl Submission {
    /// Parses the body. A reference to the latest version gets that version's number, so that it never changes.
    fn of(call: &Call<'_>, subject: &str) -> Result<Submission> {
        let mut submission: Submission = parse_untrusted(&call.request.body).map_err(|error| {
            ApiError::invalid_schema(format!(
                r#"the body has to be JSON such as {{"schema": "\"string\""}}: {error}"#
            ))
        })?;
        // A schema's file may begin with a byte-order mark, which the parsers of its readers would reject.
        if submission.definition.schema.starts_with('\u{feff}') {
            submission.definition.schema.remove(0);
        }

        let references = submission.definition.references.get_or_insert_default();
        if references.len() > MAX_REFERENCES
            || references.iter().any(|it| it.name.len().max(it.subject.len()) > MAX_NAME_BYTES)
        {
            return Err(ApiError::invalid_schema(format!(
                "it may have {MAX_REFERENCES} references, with names and subjects of {MAX_NAME_BYTES} bytes"
            )));
        }
        for reference in references {
            let used = reference.subject_for(subject);
            if reference.version == -1
                && let Some(latest) = call.live(&used).next()
            {
                reference.version = latest.version();
            }
            // A reference makes its target readable, so it must be so already.
            call.require_version(&used, call.contents.version(&used, reference.version))?;
        }
        Ok(submission)
    }

    fn parse(&self, call: &Call<'_>, subject: &str) -> Result<(Schema, SchemaIdentity)> {
        let parsed = parse(call.contents, subject, &self.definition);
        let schema = parsed.map_err(ApiError::invalid_schema)?.schema;
        let identity = SchemaIdentity::of(call.contents, subject, &self.definition, &schema);
        Ok((schema, identity))
    }

    /// The versions that the caller may read, and that have the metadata and the rules of this request, if it has any.
    /// The newest comes first.
    fn candidates<'a>(&self, call: &Call<'a>, subject: &str) -> Vec<&'a Registered> {
        let mut versions = call.readable_versions(subject);
        for (name, value) in [("metadata", &self.metadata), ("ruleSet", &self.rule_set)] {
            if let wanted @ Some(_) = essence(value) {
                versions.retain(|it| it.other_fields().get(name).and_then(essence) == wanted);
            }
        }
        versions
    }

    /// Finds the schema without parsing it. So a producer goes on with a stored schema that this registry finds invalid.
    fn find_spelling<'a>(&self, among: &[&'a Registered]) -> Option<&'a Registered> {
        among.iter().copied().find(|it| is_spelled_alike(&it.definition, &self.definition))
    }

    /// Finds the schema in any spelling; the closest one wins. Two Protobuf texts with the same messages may differ in
    /// their options, and a reprinted schema has lost attributes, so those match only in a lookup. A version with other
    /// message indexes comes last.
    fn find<'a>(
        &self,
        call: &Call<'_>,
        identity: &SchemaIdentity,
        among: &[&'a Registered],
        is_lookup: bool,
    ) -> Option<&'a Registered> {
        let has_messages = |it: &&Registered| {
            identity.has_messages_of(call.contents, it)
                && (is_lookup || is_descriptor(&it.definition) != is_descriptor(&self.definition))
        };
        let is_reprint = |it: &&Registered| is_lookup && identity.is_reprint_of(call.contents, it);
        let versions = || among.iter().copied();
        let same = versions().filter(|it| identity.is_of(call.contents, it));
        let mut found =
            same.chain(versions().filter(has_messages)).chain(versions().filter(is_reprint));

        let closest = found.next()?;
        let mut all = std::iter::once(closest).chain(found);
        Some(all.find(|it| identity.has_indexes_of(call.contents, it)).unwrap_or(closest))
    }

    /// Rejects what a new version can't have.
    fn check_new(&self, call: &Call<'_>, subject: &str) -> Result<()> {
        require_writable(call, Some(subject))?;
        require_room(call)?;
        if essence(&self.metadata).or(essence(&self.rule_set)).is_some() {
            let message = "This registry stores no new metadata and rule sets: leave them out";
            return Err(ApiError::new(NOT_PERMITTED, message));
        }
        // Other registries pass rules on to a new version. Dropping one could turn off encryption.
        let latest = call.live(subject).next().map(Registered::other_fields);
        let sources = [latest, LEVEL.stored(call, Some(subject)), LEVEL.stored(call, None)];
        for fields in sources.iter().flatten() {
            let rules = ["ruleSet", "defaultRuleSet", "overrideRuleSet"].map(|it| fields.get(it));
            if rules.into_iter().flatten().any(|it| essence(it).is_some()) {
                let message = "A rule set applies to this subject, and this registry can't pass it on to a new \
                               version: use another subject, or delete the version or the level that has it";
                return Err(ApiError::new(NOT_PERMITTED, message));
            }
        }
        for reference in self.definition.all_references() {
            let used = call.contents.version(&reference.subject_for(subject), reference.version);
            if used.is_some_and(|it| it.is_deleted) {
                let cause = format!("its reference `{}` is soft-deleted", reference.name);
                return Err(ApiError::invalid_schema(cause));
            }
        }
        Ok(())
    }
}

/// Runs a handler that needs a right on its subject. A caller without that right still gets a success that rests on
/// versions that it may read. Every failure is then the same denial, so it reveals nothing.
fn unless_denied(
    call: &Call<'_>,
    has_right: bool,
    need: Need,
    handler: fn(&Call<'_>) -> Result<Outcome>,
) -> Result<Outcome> {
    let subject = call.request.subject();
    if !has_right {
        if !call.readable_versions(&subject).is_empty()
            && let Ok(outcome) = handler(call)
        {
            return Ok(outcome);
        }
        call.require(&subject, need)?;
    }
    handler(call)
}

pub(super) fn register(call: &Call<'_>) -> Result<Outcome> {
    let may_produce = call.may(&call.request.subject(), Need::Append);
    unless_denied(call, may_produce, Need::Append, find_or_add)
}

fn find_or_add(call: &Call<'_>) -> Result<Outcome> {
    let subject = call.request.subject();
    let submission = Submission::of(call, &subject)?;
    let is_import = MODE.applied(call, Some(&subject)) == "IMPORT";
    let id = requested_number("id", submission.id, is_import)?.map(i32::cast_unsigned);
    let version = requested_number("version", submission.version, false)?;

    let mut versions = submission.candidates(call, &subject);
    versions.retain(|it| {
        !it.is_deleted
            && id.is_none_or(|id| id == it.number())
            && version.is_none_or(|version| version == it.version())
    });
    if let Some(found) = submission.find_spelling(&versions) {
        return Ok(registered(found));
    }
    let (schema, identity) = submission.parse(call, &subject)?;
    let found = submission.find(call, &identity, &versions, false);
    let new = NewVersion { submission, schema, identity, id, version };
    let Some(found) = found else { return add(call, new, is_import) };
    if new.identity.has_indexes_of(call.contents, found) {
        return Ok(registered(found));
    }

    // Under the id that was found, a nested record would be read as another type, so the schema gets its own version.
    // But that must neither make an old schema the latest, nor stop a producer that has worked so far.
    let is_latest = call.live(&subject).next().is_some_and(|it| std::ptr::eq(it, found));
    if is_latest
        && !is_import
        && call.require_complete().is_ok()
        && let Ok(added) = add(call, new, is_import)
    {
        return Ok(Outcome { fallback: Some(registered(found).body), ..added });
    }
    call.index_warnings.warn(&subject);
    Ok(registered(found))
}

/// A valid schema, with the id and the version that its client has asked for.
struct NewVersion {
    submission: Submission,
    schema: Schema,
    identity: SchemaIdentity,
    id: Option<u32>,
    version: Option<i32>,
}

fn add(call: &Call<'_>, new: NewVersion, is_import: bool) -> Result<Outcome> {
    let NewVersion { submission, schema, identity, id, version } = new;
    let subject = call.request.subject();
    if !call.may(&subject, Need::Append) {
        return Err(ApiError::new(DENIED, "A new version needs the permission `produce`"));
    }
    submission.check_new(call, &subject)?;
    let next = next_version(call, &subject);
    let Some(version) = version.or(next) else {
        return Err(ApiError::new(NOT_PERMITTED, "The subject has reached the highest version"));
    };
    let id = match (is_import, id) {
        (true, Some(id)) => check_import(call, &submission, &identity, version, id).map(|()| id)?,
        (false, None) if Some(version) == next => {
            if let Some(reason) = incompatibility(call, &subject, &schema, None) {
                let message = format!(
                    "Schema being registered is incompatible with an earlier schema for subject '{subject}': {reason}"
                );
                return Err(ApiError::new(INCOMPATIBLE, message));
            }
            call.foreign_ids.assign(&identity)
        }
        _ => {
            let message = "A new version needs an `id` in the mode IMPORT, and can't choose its `id` or its \
                           `version` in another mode";
            return Err(ApiError::new(NOT_PERMITTED, message));
        }
    };
    Ok(store(call, &subject, version, id, submission.definition))
}

/// Skips the versions whose records are unreadable, since compaction would remove those for a new one.
fn next_version(call: &Call<'_>, subject: &str) -> Option<i32> {
    let newest = call.contents.version(subject, -1).map_or(0, Registered::version);
    let key = |version| RegistryKey::Version(subject.to_owned(), version);
    (newest.checked_add(1)?..=i32::MAX).find(|it| call.contents.spellings(&key(*it)).is_empty())
}

/// An id or a version that the client has asked for. Unless `is_strict`, 0 and -1 stand for none.
fn requested_number(name: &str, number: Option<i64>, is_strict: bool) -> Result<Option<i32>> {
    match number.map(i32::try_from) {
        Some(Ok(number @ 1..)) => Ok(Some(number)),
        Some(Ok(-1 | 0)) if !is_strict => Ok(None),
        None => Ok(None),
        _ => Err(ApiError::new(NOT_PERMITTED, format!("`{name}` has to be 1 to {}", i32::MAX))),
    }
}

/// Fails if the id or the version belongs to another schema.
fn check_import(
    call: &Call<'_>,
    submission: &Submission,
    identity: &SchemaIdentity,
    version: i32,
    id: u32,
) -> Result<()> {
    let differs = |it: &Registered| {
        submission
            .find_spelling(&[it])
            .or_else(|| submission.find(call, identity, &[it], false))
            .is_none()
    };
    let old = call.contents.version(&call.request.subject(), version);
    let taken = if holders(call.contents, id).any(|it| has_rules(it) || differs(it)) {
        format!("The id {id}")
    } else if old.is_some_and(|old| old.number() != id) {
        format!("Version {version}")
    } else {
        return Ok(());
    };
    Err(ApiError::new(NOT_PERMITTED, format!("{taken} belongs to another schema")))
}

fn store(call: &Call<'_>, subject: &str, version: i32, id: u32, mut new: Definition) -> Outcome {
    // An id keeps its first text, since other registries take any other for a second schema.
    if let Some(holder) = holders(call.contents, id).next() {
        new.schema.clone_from(&holder.definition.schema);
    }
    let mut fields = version_fields(subject, version, id, &new);
    fields.insert("deleted".to_owned(), false.into());
    let records = vec![record(&RegistryKey::Version(subject.to_owned(), version), fields)];
    let response = json!({"id": id, "version": version, "guid": plain_guid(&new).to_string()});
    Outcome { records, ..Outcome::of(&response) }
}

fn registered(stored: &Registered) -> Outcome {
    let guid = stored.guid().map(|guid| guid.to_string());
    Outcome::of(&json!({"id": stored.number(), "version": stored.version(), "guid": guid}))
}

pub(super) fn look_up(call: &Call<'_>) -> Result<Outcome> {
    unless_denied(call, call.may_read(&call.request.subject()), Need::ReadSchemas, find_version)
}

fn find_version(call: &Call<'_>) -> Result<Outcome> {
    let subject = call.request.subject();
    let includes_deleted = call.request.flag("deleted");
    let is_listed = |it: &Registered| includes_deleted || !it.is_deleted;
    if !call.contents.versions(&subject).any(is_listed) {
        return Err(ApiError::no_subject(&subject));
    }
    let submission = Submission::of(call, &subject)?;
    let mut versions = submission.candidates(call, &subject);
    versions.retain(|it| is_listed(it));
    let mut found = submission.find_spelling(&versions);
    if found.is_none() {
        let (_, identity) = submission.parse(call, &subject)?;
        found = submission.find(call, &identity, &versions, true);
        if found.is_some_and(|it| !identity.has_indexes_of(call.contents, it)) {
            call.index_warnings.warn(&subject);
        }
    }
    let found = found.ok_or_else(|| ApiError::new(NO_SCHEMA, "Schema not found"))?;
    Ok(Outcome::of(&describe(call, found)?))
}

pub(super) fn test_compatibility(call: &Call<'_>) -> Result<Outcome> {
    let subject = call.request.subject();
    call.require_read(&subject)?;
    call.require_complete()?;
    let version = call.request.segment("{version}").map(|_| call.version(false)).transpose()?;
    let (schema, _) = Submission::of(call, &subject)?.parse(call, &subject)?;
    let reason = incompatibility(call, &subject, &schema, version);
    let mut response = json!({"is_compatible": reason.is_none()});
    if call.request.flag("verbose") {
        response["messages"] = json!(reason.as_slice());
    }
    Ok(Outcome::of(&response))
}

/// Why the subject's level doesn't allow a schema after its earlier versions, or after `only` that one.
fn incompatibility(
    call: &Call<'_>,
    subject: &str,
    new: &Schema,
    only: Option<&Registered>,
) -> Option<String> {
    let level = LEVEL.applied(call, Some(subject));
    let earlier = match only {
        _ if level == "NONE" => return None,
        Some(only) => vec![only],
        None if level.ends_with("TRANSITIVE") => call.live(subject).collect(),
        None => call.live(subject).take(1).collect(),
    };

    let undecided = |cause: String| {
        Some(format!("{cause}, so the check can't decide; the compatibility level NONE skips it"))
    };
    let mut steps = Steps::default();
    let mut n_bytes = 0;
    for stored in earlier {
        let version = stored.version();
        if n_bytes > MAX_CHECKED_BYTES {
            return undecided(format!("its versions have over {} MiB", MAX_CHECKED_BYTES >> 20));
        }
        let old = match parse(call.contents, subject, &stored.definition) {
            Ok(old) => old,
            Err(cause) => return undecided(format!("version {version} is invalid ({cause})")),
        };
        n_bytes += old.text_bytes;

        if !level.starts_with("FORWARD")
            && let Err(why) = new.check_reads(&old.schema, &mut steps)
        {
            return Some(format!(
                "at the level {level}, with the new schema as the reader and version {version} as the writer, {why}"
            ));
        }
        if !level.starts_with("BACKWARD")
            && let Err(why) = old.schema.check_reads(new, &mut steps)
        {
            return Some(format!(
                "at the level {level}, with version {version} as the reader and the new schema as the writer, {why}"
            ));
        }
    }
    None
}
