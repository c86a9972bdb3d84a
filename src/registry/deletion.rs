//! Deletes subjects and versions. A soft deletion hides a version, and its id still works. Only then can a permanent one
//! remove it.

use std::collections::BTreeSet;

use super::call::{Call, Outcome};
use super::error::{
    ApiError, REFERENCED, Result, SUBJECT_IS_DELETED, SUBJECT_IS_LIVE, VERSION_IS_DELETED,
    VERSION_IS_LIVE,
};
use super::records::{markers, record, version_fields};
use super::settings::require_writable;
use crate::decoding::{Registered, RegistryKey};
use crate::security::Need;
use crate::service::audit::Event;

const IS_DELETED: &str = "is soft-deleted already: add `permanent=true` to delete it for good";
const IS_LIVE: &str = "has to be soft-deleted first: leave out `permanent=true`";

pub(super) fn delete_subject(call: &Call<'_>) -> Result<Outcome> {
    let subject = call.request.subject();
    call.require(&subject, Need::ManageSchemas)?;
    let is_permanent = call.request.flag("permanent");
    let mut versions = Vec::from_iter(call.contents.versions(&subject));
    if versions.is_empty() {
        return Err(ApiError::no_subject(&subject));
    }
    let is_live = versions.iter().any(|it| !it.is_deleted);
    if is_live == is_permanent {
        let (code, rule) =
            if is_live { (SUBJECT_IS_LIVE, IS_LIVE) } else { (SUBJECT_IS_DELETED, IS_DELETED) };
        return Err(ApiError::new(code, format!("Subject '{subject}' {rule}")));
    }
    versions.retain(|it| it.is_deleted == is_permanent);

    let mut outcome = delete(call, &subject, &versions, is_permanent)?;
    for key in [RegistryKey::Config(Some(subject.clone())), RegistryKey::Mode(Some(subject))] {
        outcome.records.extend(markers(call.contents, &key));
    }
    Ok(outcome)
}

pub(super) fn delete_version(call: &Call<'_>) -> Result<Outcome> {
    let subject = call.request.subject();
    call.require(&subject, Need::ManageSchemas)?;
    let is_permanent = call.request.flag("permanent");
    let found = call.version(is_permanent).or_else(|_| call.version(true))?;
    let version = found.version();
    if found.is_deleted != is_permanent {
        let (code, rule) = if is_permanent {
            (VERSION_IS_LIVE, IS_LIVE)
        } else {
            (VERSION_IS_DELETED, IS_DELETED)
        };
        return Err(ApiError::new(code, format!("Version {version} of '{subject}' {rule}")));
    }
    Ok(Outcome { body: version.to_string(), ..delete(call, &subject, &[found], is_permanent)? })
}

/// Responds with the numbers of the versions.
fn delete(
    call: &Call<'_>,
    subject: &str,
    versions: &[&Registered],
    is_permanent: bool,
) -> Result<Outcome> {
    require_writable(call, Some(subject))?;
    let numbers = BTreeSet::from_iter(versions.iter().map(|it| it.version()));
    let is_hit = |it: &Registered| it.subject == subject && numbers.contains(&it.version());
    // The id of a soft-deleted schema still works, and so needs the records of its references.
    let mut references = call.references().filter(|(user, _)| is_permanent || !user.is_deleted);
    if let Some((user, used)) = references.find(|(user, used)| is_hit(used) && !is_hit(user)) {
        let user = if call.may_read(&user.subject) {
            format!("version {} of '{}'", user.version(), user.subject)
        } else {
            "a subject that you may not read".to_owned()
        };
        let how = if is_permanent { " for good" } else { "" };
        let version = used.version();
        let message = format!("Version {version} is referenced by {user}: delete that{how} first");
        return Err(ApiError::new(REFERENCED, message));
    }

    let mut outcome = Outcome::of(&numbers);
    for stored in versions {
        let key = RegistryKey::Version(subject.to_owned(), stored.version());
        if is_permanent {
            outcome.records.extend(markers(call.contents, &key));
        } else {
            let mut fields = stored.other_fields();
            fields.extend(version_fields(
                subject,
                stored.version(),
                stored.number(),
                &stored.definition,
            ));
            fields.insert("deleted".to_owned(), true.into());
            outcome.records.push(record(&key, fields));
        }
    }
    let detail = format!("{subject}: versions {}", outcome.body);
    Ok(Outcome { event: Some(Event::schemas_deleted(detail, is_permanent)), ..outcome })
}
