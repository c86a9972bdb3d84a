//! How a failure of the client ends the program. A server's rejection leads to the same exit code as the failure of a
//! log in a directory, and to the same hint where there is one.

use std::fmt::Display;

use super::failure::Failure;
use super::log_failure::hint_by_code;
use crate::client::{ClientError, EXPECTS_TLS, Refusal};
use crate::security::CredentialKind;

/// A server's hint, for the command line. A caller without credentials needs flags, where the server names headers.
pub(crate) fn hint_with_flags(hint: &str) -> &str {
    if hint == CredentialKind::Missing.hint() {
        return "use a password with --user, a token with --token-file, or a certificate with --client-cert";
    }
    hint
}

const NAME_THE_CA: &str = "name the CA of the server's certificate with --tls-ca";

/// Explains a failure to reach an address that has turned out to expect TLS.
pub(crate) fn for_lack_of_tls(failure: Failure, address: &impl Display) -> Failure {
    let message = format!("{address} {EXPECTS_TLS}");
    Failure { message, ..failure }.hint(NAME_THE_CA)
}

/// Replaces the hint of [`for_lack_of_tls`], because `bench` has no flags for TLS.
pub(crate) fn for_bench(failure: Failure) -> Failure {
    if failure.hint.as_deref() == Some(NAME_THE_CA) {
        return failure.hint("`bench` can only measure a server without TLS");
    }
    failure
}

impl From<&ClientError> for Failure {
    fn from(error: &ClientError) -> Failure {
        if let ClientError::Refused(refusal) = error {
            return from_refusal(refusal);
        }
        let failure = Failure::new(error.stable_code(), error.to_string()).hint(error.hint());
        match error {
            ClientError::OutcomeUnknown { n_records, .. } => {
                failure.field("records", *n_records as u64)
            }
            ClientError::Unavailable { address, reason } if reason.contains(EXPECTS_TLS) => {
                // With several addresses, the reason says which of them is meant.
                let is_one = !address.contains(',') && reason.contains(address.as_str());
                if is_one { for_lack_of_tls(failure, address) } else { failure.hint(NAME_THE_CA) }
            }
            _ => failure,
        }
    }
}

fn from_refusal(refusal: &Refusal) -> Failure {
    let Refusal { message, numbers, resource, .. } = refusal;
    let mut failure = Failure::new(refusal.stable_code(), message.clone());
    failure.resource = resource.as_deref().map(Into::into);
    failure.fields.extend(numbers.iter().map(|(name, number)| (name.clone(), (*number).into())));
    let own_hint = Some(hint_with_flags(&refusal.hint).to_owned()).filter(|hint| !hint.is_empty());
    failure.hint = hint_by_code(&failure.code, resource.as_deref(), &failure.fields).or(own_hint);
    failure
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::reporting::exit::Exit;
    use crate::log::{CatalogError, LogError, Offset};

    fn rejected(refusal: Refusal) -> Failure {
        Failure::from(&ClientError::Refused(Box::new(refusal)))
    }

    #[test]
    fn a_server_ends_the_program_as_a_directory_does() {
        let offset = Offset(9);
        let lowest = Offset(2);
        let next = Offset(5);
        for error in [
            LogError::OutOfRange { offset, lowest, next },
            LogError::OutOfRange { offset, lowest: next, next },
            LogError::OffsetMismatch { expected: offset, next },
            CatalogError::GroupActive { name: "my `group`".to_owned(), n_members: 1 }.into(),
        ] {
            let remote = rejected(Refusal::of(&error.clone().into()));
            let local = Failure::from(&error);
            assert_eq!((remote.exit, remote.code), (local.exit, local.code));
            assert_eq!((remote.message, remote.hint), (local.message, local.hint));
            assert_eq!(remote.fields, local.fields);
        }
        for (code, exit) in [
            ("corrupt", Exit::Damaged),
            ("damaged", Exit::Damaged),
            ("lost", Exit::NotInLog),
            ("offset_mismatch", Exit::Precondition),
            ("in_use", Exit::InUse),
            ("busy", Exit::Failed),
            ("something_new", Exit::Failed),
        ] {
            assert_eq!(
                rejected(Refusal { code: code.to_owned(), ..Refusal::default() }).exit,
                exit,
                "{code}"
            );
        }
    }
}
