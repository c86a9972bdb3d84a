//! Key files: a PEM public key, a JWKS file, or the bytes of a secret. The form of a file decides how it may be used.

use std::fmt::Display;
use std::path::{Path, PathBuf};

use x509_parser::pem::Pem;

use super::error::KeyError;
use super::form::Form;
use super::jwks::{Jwks, SkippedKey, UsableKeys};
use super::public_key::{KeyResult, VerificationKey};
use crate::security::exposure::exposure;
use crate::security::file::{self, FileError, FilePermissions};
use crate::security::secret::Secret;
use crate::security::text::clean_pem;

/// A key file as it was read, whatever it holds.
#[derive(PartialEq)]
pub(super) struct KeyFile {
    path: PathBuf,
    contents: Secret,
    access: FilePermissions,
}

impl KeyFile {
    pub(super) fn read(path: &Path) -> Result<KeyFile, FileError> {
        let (bytes, access) = file::read(path)?;
        Ok(KeyFile { path: path.into(), contents: bytes.into(), access })
    }

    pub(super) fn bytes(&self) -> &[u8] {
        self.contents.expose()
    }

    /// Whether the file is blank, or a JWKS file without a key that verifies tokens.
    pub(super) fn has_no_key(&self) -> bool {
        self.bytes().trim_ascii().is_empty()
            || Jwks::parse(self.bytes()).is_ok_and(|set| set.usable().is_err())
    }

    /// An error if others can access the file, so that it must not hold a secret.
    pub(super) fn check_access(&self) -> Result<(), FileError> {
        exposure(&self.path, self.access).map_or(Ok(()), Err)
    }

    /// The keys of the file that verify tokens.
    pub(super) fn verification_keys(&self) -> Result<Vec<VerificationKey>, KeyError> {
        let unusable = |reason| KeyError::Unusable { path: self.path.clone(), reason };
        let bytes = self.bytes();
        match Form::of(bytes) {
            Form::Pem => public_pem(bytes).map(|key| vec![key]).map_err(unusable),
            Form::Foreign(reason) => Err(unusable(reason.into())),
            Form::Jwks => {
                let set = Jwks::parse(bytes).map_err(unusable)?;
                if set.has_secrets() {
                    self.check_access()?;
                }
                set.usable().map(|usable| keys_of(&self.path.display(), usable)).map_err(unusable)
            }
            Form::Secret => {
                self.check_access()?;
                VerificationKey::secret(trimmed(bytes)).map(|key| vec![key]).map_err(unusable)
            }
        }
    }
}

/// Logs the skipped keys of a JWKS file or URL, and returns the others.
pub(super) fn keys_of(source: &dyn Display, usable: UsableKeys) -> Vec<VerificationKey> {
    for SkippedKey { reason, is_broken } in usable.skipped {
        if is_broken {
            tracing::warn!("{source}: {reason}; it is skipped");
        } else {
            tracing::info!("{source}: {reason}; it is skipped");
        }
    }
    usable.keys
}

/// Strips one line end, which an editor or `echo` adds to a secret.
pub(super) fn trimmed(secret: &[u8]) -> &[u8] {
    secret.strip_suffix(b"\n").unwrap_or(secret)
}

/// Parses a PEM file that has to have exactly one block.
pub(super) fn one_block(bytes: &[u8]) -> Result<Pem, String> {
    let pem = clean_pem(bytes);
    let blocks: Result<Vec<Pem>, _> = Pem::iter_from_buffer(pem.expose()).collect();
    let mut blocks = blocks.map_err(|error| format!("broken PEM: {error}"))?;
    match (blocks.pop(), blocks.len()) {
        (Some(block), 0) => Ok(block),
        (None, _) => Err(
            "broken PEM: no line is `-----BEGIN ...-----`; export it again, and save it as UTF-8"
                .into(),
        ),
        (Some(_), more) => Err(format!("has {} PEM blocks, not one", more + 1)),
    }
}

fn public_pem(bytes: &[u8]) -> KeyResult {
    // Other programs that use the file, such as openssl, can't read UTF-16, or use the bytes as a shared secret.
    if bytes.contains(&0) {
        return Err(
            "is a key in UTF-16, as PowerShell's `>` saves it, which other programs can't \
             read: save it as ASCII or UTF-8"
                .into(),
        );
    }
    let block = one_block(bytes)?;
    match block.label.as_str() {
        "PUBLIC KEY" => VerificationKey::from_spki(&block.contents),
        label if label.ends_with("PRIVATE KEY") => Err("is a private key, which is only for \
             issuing tokens; verifying takes its public half: `openssl pkey -pubout`"
            .into()),
        "CERTIFICATE" => {
            Err("is a certificate; `openssl x509 -pubkey -noout` prints its key".into())
        }
        label => Err(format!("has a `{}`, not a `PUBLIC KEY`", label.escape_debug())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_line_end_is_no_part_of_a_secret() {
        assert_eq!(trimmed(b"a\n"), b"a");
        assert_eq!(trimmed(b"a\n\n"), b"a\n");
        assert_eq!(trimmed(b"a "), b"a ");
    }
}
