//! Adds and removes a stored user through Kafka's API, which takes one request for each SCRAM mechanism.

use crate::cli::parsing::admin_args::Admin;
use crate::cli::reporting::failure::Failure;
use crate::client::kafka::{KafkaError, KafkaErrorKind};
use crate::error::StableCode;
use crate::security::Password;
use crate::security::syntax::credential::ScramHash;

/// Returns whether the user is new.
pub(super) fn add(admin: &Admin, name: &str, password: &Password) -> Result<bool, Failure> {
    let is_new = !is_listed(admin, name)?;
    let set = |hash| admin.client.set_password(name, hash, password);
    set(ScramHash::Sha512).map_err(|error| admin.failed(error))?;
    set(ScramHash::Sha256).map_err(|error| {
        let state = format!(
            "{name} has the new password for SCRAM-SHA-512, but setting it for SCRAM-SHA-256 failed"
        );
        half_done(admin, &state, error)
    })?;
    Ok(is_new)
}

pub(super) fn remove(admin: &Admin, name: &str) -> Result<(), Failure> {
    // A deletion that is repeated after a lost response finds nothing, although the user existed.
    let mut existed = is_listed(admin, name)?;
    let delete = |hash| admin.client.delete_password(name, hash);
    existed |= delete(ScramHash::Sha512).map_err(|error| admin.failed(error))?;
    existed |= delete(ScramHash::Sha256).map_err(|error| {
        let state = format!(
            "{name} may still log in: its password for SCRAM-SHA-512 is gone, but deleting that for SCRAM-SHA-256 \
             failed"
        );
        half_done(admin, &state, error)
    })?;
    if existed {
        return Ok(());
    }
    let hint = "`users list` shows the stored names; a user of proglog's users file is removed with --users-file";
    Err(Failure::new(StableCode::NoSuchUser, format!("no user `{name}` is stored")).hint(hint))
}

fn is_listed(admin: &Admin, name: &str) -> Result<bool, Failure> {
    match admin.client.users() {
        Ok(names) => Ok(names.iter().any(|listed| listed == name)),
        // The change needs another permission, and its own denial names that.
        Err(error) if error.kind == KafkaErrorKind::Denied => Ok(false),
        Err(error) => Err(admin.failed(error)),
    }
}

fn half_done(admin: &Admin, state: &str, error: KafkaError) -> Failure {
    let mut failure = admin.failed(error);
    failure.message = format!("{state}: {}", failure.message);
    let first = failure.hint.take().map(|hint| hint + "; then ").unwrap_or_default();
    failure.hint(first + "run the command again")
}
