//! The subject of a request: the verified name of its caller.

use std::fmt;

use thiserror::Error;

/// The longest name of a subject.
const MAX_SUBJECT_BYTES: usize = 256;

/// The subject of clients on a Kafka listener without logins. No user's name has a colon, and the guard rejects a token
/// or a certificate with this name.
pub(crate) const ANONYMOUS: &str = "system:anonymous";

/// The caller of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Subject {
    /// A caller without a name, on a server that requires none.
    Anonymous,
    /// A caller whose name was verified.
    Named {
        /// The certificate's common name, the token's `sub`, or the user's name.
        name: String,
        /// The time when the certificate or the token expires, in seconds since 1970. A token's expiry includes the
        /// leeway for clock skew.
        expires_at_s: Option<u64>,
    },
}

impl Subject {
    /// Returns the verified name, if there is one.
    #[must_use]
    pub(crate) fn name(&self) -> Option<&str> {
        match self {
            Subject::Anonymous => None,
            Subject::Named { name, .. } => Some(name),
        }
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name().unwrap_or("anonymous"))
    }
}

/// Why a name isn't a valid subject.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
pub enum BadSubject {
    #[error("a subject's name can't be empty")]
    Empty,
    #[error("a subject's name has at most {MAX_SUBJECT_BYTES} bytes")]
    TooLong,
    /// The name has control characters, which would garble logs and terminals.
    #[error("a subject's name can't have control characters")]
    ControlCharacter,
}

/// Checks whether a name is a valid subject.
pub(crate) fn check_subject(name: &str) -> Result<(), BadSubject> {
    match name {
        "" => Err(BadSubject::Empty),
        _ if name.len() > MAX_SUBJECT_BYTES => Err(BadSubject::TooLong),
        _ if name.contains(char::is_control) => Err(BadSubject::ControlCharacter),
        _ => Ok(()),
    }
}

/// Checks that a new token or certificate isn't for [`ANONYMOUS`].
pub(crate) fn check_not_anonymous(name: &str) -> Result<(), String> {
    if name == ANONYMOUS {
        return Err(format!(
            "`{ANONYMOUS}` is reserved for clients without a login: choose another name"
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_short_and_printable() {
        for name in ["root", "Zoë", "spiffe://cluster/ns/log", &"x".repeat(256)] {
            assert_eq!(check_subject(name), Ok(()), "{name}");
        }
        for (name, bad) in [
            ("", BadSubject::Empty),
            (&*"x".repeat(257), BadSubject::TooLong),
            (&*"ë".repeat(129), BadSubject::TooLong),
            ("a\nb", BadSubject::ControlCharacter),
            ("a\u{9b}b", BadSubject::ControlCharacter),
            ("\0", BadSubject::ControlCharacter),
        ] {
            assert_eq!(check_subject(name), Err(bad), "{name:?}");
        }
    }
}
