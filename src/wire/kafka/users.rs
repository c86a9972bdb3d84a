//! The entries of AlterUserScramCredentials.

use std::fmt;

use bytes::Bytes;

use super::reader::{Decoded, Reader};

/// A change of one user's credential for one SCRAM mechanism.
#[derive(Debug)]
pub(crate) struct CredentialChange {
    pub(crate) user: String,
    pub(crate) mechanism: i8,
    /// `None` deletes the credential.
    pub(crate) new: Option<SaltedPassword>,
}

/// A password as the client has hashed it.
pub(crate) struct SaltedPassword {
    pub(crate) iterations: i32,
    pub(crate) salt: Bytes,
    pub(crate) hashed: Bytes,
}

impl CredentialChange {
    /// Reads the deletions of a request, and then its new credentials.
    pub(super) fn decode(r: &mut Reader) -> Decoded<Vec<CredentialChange>> {
        let deletion = |r: &mut Reader| -> Decoded<CredentialChange> {
            Ok(CredentialChange { user: r.string()?, mechanism: r.i8()?, new: None })
        };
        let mut changes = r.array(deletion)?;
        changes.extend(r.array(|r| {
            let change = deletion(r)?;
            let new = SaltedPassword { iterations: r.i32()?, salt: r.bytes()?, hashed: r.bytes()? };
            Ok(CredentialChange { new: Some(new), ..change })
        })?);
        Ok(changes)
    }
}

/// Hides the hash, which is enough to log in.
impl fmt::Debug for SaltedPassword {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SaltedPassword")
    }
}
