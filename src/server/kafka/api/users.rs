//! Kafka's APIs for stored users, and for their quotas, of which there are none.
//!
//! They never show or change the users file, because an operator such as Strimzi's deletes each user that it doesn't
//! know.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::stored_access;
use crate::log::access::{
    AccessChange, AccessOutcome, ScramMechanism, StoredAccess, UserChange, UserId,
};
use crate::security::{check_stored_name, new_credential, random};
use crate::server::admission::Need;
use crate::server::kafka::call::Call;
use crate::wire::kafka::api_key::ApiKey;
use crate::wire::kafka::error_code::{self as code, Failure};
use crate::wire::kafka::reader::repeated;
use crate::wire::kafka::users::CredentialChange;
use crate::wire::kafka::writer::Writer;

/// These APIs are listed only with `--stored-access`.
pub(super) const APIS: [ApiKey; 3] = [
    ApiKey::DescribeClientQuotas,
    ApiKey::DescribeUserScramCredentials,
    ApiKey::AlterUserScramCredentials,
];

/// Serves DescribeClientQuotas, which tools send whenever they describe a user.
pub(super) fn describe_quotas(call: &Call<'_>, out: &mut Writer) {
    let result = check(call, Need::ListQuotas);
    out.throttle(0).outcome("quotas", &result).message(&result);
    match result {
        Ok(()) => out.count(0),
        Err(_) => out.null_array(),
    };
}

/// Serves DescribeUserScramCredentials. It shows mechanisms and iterations, but neither salts nor keys.
pub(super) async fn describe(call: &Call<'_>, names: &[String], out: &mut Writer) {
    let listed = listed(call).await;
    out.throttle(0).outcome("users", &listed).message(&listed);
    let Ok(access) = listed else {
        out.count(0);
        return;
    };

    let duplicates = repeated(names.iter().map(String::as_str));
    let names: BTreeSet<&str> = match names {
        [] => access.users().map(|(name, _)| name).collect(),
        _ => names.iter().map(String::as_str).collect(),
    };
    out.array(names, |out, name| {
        let user = match duplicates.contains(name) {
            true => Err(Failure::from(code::DUPLICATE_RESOURCE)),
            // This isn't logged, because tools ask before they create a user.
            false => access.user(name).ok_or_else(|| code::RESOURCE_NOT_FOUND.unlogged()),
        };
        let credentials = Vec::from_iter(ScramMechanism::ALL.iter().filter_map(|mechanism| {
            Some((mechanism.number(), user.as_ref().ok()?.credential(*mechanism)?.iterations))
        }));
        out.string(name).outcome(format_args!("user {name}"), &user).message(&user);
        out.array(credentials, |out, (mechanism, iterations)| {
            out.i8(mechanism).i32(iterations.cast_signed())
        })
    });
}

async fn listed(call: &Call<'_>) -> Result<Arc<StoredAccess>, Failure> {
    check(call, Need::ListAccess)?;
    stored_access::confirmed(call).await
}

/// Serves AlterUserScramCredentials. The valid entries are one change, and each user gets one result.
pub(super) async fn alter(call: &Call<'_>, entries: &[CredentialChange], out: &mut Writer) {
    let allowed = check(call, Need::ChangeAccess);
    let duplicates = repeated(entries.iter().map(|entry| entry.user.as_str()));
    let mut results = BTreeMap::new();
    let mut names = Vec::new();
    let mut changes = Vec::new();
    for entry in entries {
        let name = entry.user.as_str();
        let change = match allowed.clone() {
            Ok(()) if duplicates.contains(name) => Err(code::DUPLICATE_RESOURCE.into()),
            allowed => allowed.and_then(|()| user_change(call, entry)),
        };
        match change {
            Ok(change) => {
                names.push(name);
                changes.push(change);
            }
            Err(failure) => {
                results.insert(name, Err(failure));
            }
        }
    }

    if !changes.is_empty() {
        match stored_access::change(call, AccessChange::AlterUsers(changes)).await {
            Ok(outcomes) => results.extend(names.into_iter().zip(outcomes.into_iter().map(result))),
            Err(failure) => results.extend(names.into_iter().map(|it| (it, Err(failure.clone())))),
        }
    }
    out.throttle(0).array(results, |out, (name, result)| {
        out.string(name).outcome(format_args!("user {name}"), &result).message(&result)
    });
}

/// Checks an entry, and derives the keys of a new credential. Any name may be deleted, also one that the file hides.
fn user_change(call: &Call<'_>, entry: &CredentialChange) -> Result<UserChange, Failure> {
    let unacceptable = |reason: String| code::UNACCEPTABLE_CREDENTIAL.because(reason);
    let name = entry.user.as_str();
    if name.is_empty() || entry.new.is_some() {
        check_stored_name(name).map_err(unacceptable)?;
    }
    let mechanism = ScramMechanism::from_number(entry.mechanism).ok_or_else(|| {
        code::UNSUPPORTED_SASL_MECHANISM.because("use SCRAM-SHA-256 or SCRAM-SHA-512")
    })?;
    if entry.new.is_some() && call.broker.admission.users().is_some_and(|users| users.has(name)) {
        let reason = "the server's users file has this name: choose another, or change that file with --users-file";
        return Err(code::UNACCEPTABLE_CREDENTIAL.because(reason));
    }

    let new = entry.new.as_ref();
    let credential = new.map(|it| new_credential(mechanism, it.iterations, &it.salt, &it.hashed));
    Ok(UserChange {
        name: name.to_owned(),
        new_id: UserId(random()),
        credentials: vec![(mechanism, credential.transpose().map_err(unacceptable)?)],
    })
}

fn result(outcome: AccessOutcome) -> Result<(), Failure> {
    match outcome {
        AccessOutcome::Unchanged | AccessOutcome::Changed | AccessOutcome::Deleted(_) => Ok(()),
        AccessOutcome::NotFound => {
            Err(code::RESOURCE_NOT_FOUND.because("no such credential is stored for this user"))
        }
        AccessOutcome::Rejected(reason) => Err(code::POLICY_VIOLATION.because(reason)),
    }
}

fn check(call: &Call<'_>, need: Need) -> Result<(), Failure> {
    if !call.broker.admission.has_stored_access() {
        let reason = "proglog offers Kafka's APIs for users only with --stored-access";
        return Err(code::UNSUPPORTED_VERSION.because(reason));
    }
    call.check_cluster(need)
}
