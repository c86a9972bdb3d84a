//! The set of keys that verify tokens, and the choice of those that may have signed a given token.

use std::io::ErrorKind::NotFound;
use std::path::PathBuf;
use std::sync::Arc;

use jsonwebtoken::Algorithm;
use rustix::io::Errno;

use super::error::{KeyError, TokenError};
use super::key_file::KeyFile;
use super::public_key::VerificationKey;
use crate::security::file::FileError;
use crate::security::reload::{FileSource, LiveValue};

/// The most keys that are tried for a token without a key id. Trying takes time, and anybody can send a token.
const MAX_TRIED: usize = 16;

/// The files that hold the keys.
pub(super) struct KeyFiles(pub(super) Vec<PathBuf>);

impl FileSource for KeyFiles {
    /// `None` stands for a file that doesn't exist.
    type Contents = Vec<Option<KeyFile>>;
    type Value = Vec<VerificationKey>;
    type Error = KeyError;

    fn name(&self) -> &'static str {
        "token keys"
    }

    fn read(&self) -> Result<Self::Contents, KeyError> {
        let read = |path: &PathBuf| match KeyFile::read(path) {
            Err(FileError::Unreadable { cause, .. }) if cause.kind() == NotFound => Ok(None),
            file => Ok(Some(file?)),
        };
        self.0.iter().map(read).collect()
    }

    fn build(&self, files: &Self::Contents) -> Result<Vec<VerificationKey>, KeyError> {
        let mut keys = Vec::new();
        for (path, file) in self.0.iter().zip(files) {
            let missing =
                || FileError::Unreadable { path: path.clone(), cause: Errno::NOENT.into() };
            keys.append(&mut file.as_ref().ok_or_else(missing)?.verification_keys()?);
        }
        Ok(keys)
    }

    /// To delete or empty a file is the only way to remove its last key, so the key must not stay in force. Only the
    /// files that are usable now count then.
    fn build_remainder(&self, files: &Self::Contents) -> Option<Vec<VerificationKey>> {
        let has_removal = files.iter().any(|file| file.as_ref().is_none_or(KeyFile::has_no_key));
        let usable = files.iter().flatten().filter_map(|file| file.verification_keys().ok());
        has_removal.then(|| usable.flatten().collect())
    }
}

/// A key of the files that has verified a token.
pub(in crate::security) struct FileKey {
    pub(super) files: Arc<LiveValue<KeyFiles>>,
    /// The keys that the files had then. This one is at `index`.
    pub(super) keys: Arc<Vec<VerificationKey>>,
    pub(super) index: usize,
}

impl FileKey {
    /// Whether none of the files has the key any more, under whatever id.
    pub(in crate::security) fn is_removed(&self) -> bool {
        let current = self.files.get();
        !Arc::ptr_eq(&current, &self.keys)
            && !current.iter().any(|key| key.is_same(&self.keys[self.index]))
    }
}

/// Returns the keys that may have signed a token with this header: those for its algorithm. If the token and a key both
/// have an id, the ids have to be equal.
pub(super) fn candidates<'a>(
    keys: impl Iterator<Item = &'a VerificationKey> + Clone,
    algorithm: Algorithm,
    kid: Option<&str>,
) -> Result<Vec<&'a VerificationKey>, TokenError> {
    let fitting = keys.clone().filter(|key| key.algorithms.contains(&algorithm));
    let may_have_signed = |key: &&VerificationKey| {
        key.kid.as_deref().zip(kid).is_none_or(|(own, named)| own == named)
    };
    let candidates: Vec<_> = fitting.clone().filter(may_have_signed).collect();
    let n_named = candidates.iter().filter(|key| key.kid.is_some()).count();
    if kid.is_none() && n_named > MAX_TRIED {
        return Err(TokenError::NoKeyId);
    }
    if !candidates.is_empty() {
        return Ok(candidates);
    }
    Err(match kid {
        // An identity provider hasn't sent its keys yet.
        _ if keys.clone().next().is_none() => TokenError::UnknownKey,
        _ if fitting.clone().next().is_none() => TokenError::WrongAlgorithm,
        Some(_) if keys.clone().any(|key| key.kid.as_deref() == kid) => TokenError::WrongAlgorithm,
        _ => TokenError::UnknownKey,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn secret(byte: u8) -> VerificationKey {
        VerificationKey::secret(&[byte; 32]).expect("a key")
    }

    fn named(byte: u8, kid: &str) -> VerificationKey {
        secret(byte).named(kid.into())
    }

    fn ed(kid: &str) -> VerificationKey {
        VerificationKey::ed25519(&[7; 32]).expect("a key").named(kid.into())
    }

    fn n(
        keys: &[VerificationKey],
        algorithm: Algorithm,
        kid: Option<&str>,
    ) -> Result<usize, TokenError> {
        candidates(keys.iter(), algorithm, kid).map(|keys| keys.len())
    }

    #[test]
    fn a_named_key_is_for_tokens_that_name_it() {
        let set = [named(1, "a"), named(2, "b"), ed("c")];
        assert_eq!(n(&set, Algorithm::HS256, Some("a")), Ok(1));
        assert_eq!(n(&set, Algorithm::HS256, Some("x")), Err(TokenError::UnknownKey));
        assert_eq!(n(&set, Algorithm::EdDSA, Some("x")), Err(TokenError::UnknownKey));
    }

    #[test]
    fn a_token_without_an_id_is_tried_with_each_key_up_to_a_number() {
        let few = [named(1, "a"), named(2, "b"), ed("c")];
        assert_eq!(n(&few, Algorithm::HS256, None), Ok(2));
        assert_eq!(n(&few, Algorithm::EdDSA, None), Ok(1));
        let many = |n_keys| Vec::from_iter((0..n_keys).map(|byte| named(byte, &format!("{byte}"))));
        assert_eq!(n(&many(16), Algorithm::HS256, None), Ok(16));
        assert_eq!(n(&many(17), Algorithm::HS256, None), Err(TokenError::NoKeyId));
        assert_eq!(n(&many(17), Algorithm::HS256, Some("3")), Ok(1));
    }

    #[test]
    fn a_header_cannot_choose_another_algorithm_for_a_key() {
        let set = [named(1, "a"), ed("c")];
        assert_eq!(n(&set, Algorithm::HS256, Some("c")), Err(TokenError::WrongAlgorithm));
        assert_eq!(n(&set, Algorithm::EdDSA, Some("a")), Err(TokenError::WrongAlgorithm));
        assert_eq!(n(&set, Algorithm::RS256, None), Err(TokenError::WrongAlgorithm));
    }

    #[test]
    fn keys_without_a_name_may_have_signed_any() {
        let set = [secret(1), secret(2), named(3, "a")];
        assert_eq!(n(&set, Algorithm::HS256, None), Ok(3));
        assert_eq!(n(&set, Algorithm::HS256, Some("x")), Ok(2));
        assert_eq!(n(&set, Algorithm::HS256, Some("a")), Ok(3));
    }

    /// As in two files of one provider, an older and a newer one.
    #[test]
    fn keys_with_the_same_id_are_all_tried() {
        let twice = [named(1, "a"), named(2, "a"), ed("a")];
        assert_eq!(n(&twice, Algorithm::HS256, Some("a")), Ok(2));
        assert_eq!(n(&twice, Algorithm::EdDSA, Some("a")), Ok(1));
    }
}
