//! The names of a bucket's objects below its prefix. They use the ids of logs, because clients escape `~`.

use std::fmt;
use std::path::PathBuf;

use crate::log::catalog::ObjectId;
use crate::log::format::message::DecodeError;
use crate::log::types::{LogError, LogId, Offset};

/// The name of an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum ObjectKey {
    Root,
    Manifest(ObjectId),
    Increment(ObjectId),
    Pack { log: LogId, base: Offset, id: ObjectId },
}

impl ObjectKey {
    /// The number of the cycle that has uploaded the object. The root has none.
    pub(crate) const fn cycle(self) -> Option<u64> {
        match self {
            ObjectKey::Root => None,
            ObjectKey::Manifest(id) | ObjectKey::Increment(id) | ObjectKey::Pack { id, .. } => {
                Some(id.cycle)
            }
        }
    }

    /// `None` unless the name has exactly the form that a server writes. The sweep leaves all other objects alone.
    pub(crate) fn parse(name: &str) -> Option<ObjectKey> {
        let key = match Vec::from_iter(name.split('/'))[..] {
            ["root"] => ObjectKey::Root,
            ["manifests", id] => ObjectKey::Manifest(ObjectId::parse(id)?),
            ["increments", id] => ObjectKey::Increment(ObjectId::parse(id)?),
            ["logs", log, file] => {
                let (base, id) = file.strip_suffix(".store")?.split_once('-')?;
                ObjectKey::Pack {
                    log: LogId::parse(log)?,
                    base: Offset(base.parse().ok()?),
                    id: ObjectId::parse(id)?,
                }
            }
            _ => return None,
        };
        (key.to_string() == name).then_some(key)
    }

    /// The object's whole name in the bucket at `url`, for messages.
    pub(crate) fn path(self, url: &str) -> PathBuf {
        format!("{url}/{self}").into()
    }

    /// The error if this object, which isn't a pack, can't be decoded.
    pub(super) fn undecodable(self, url: &str, error: DecodeError) -> LogError {
        let path = self.path(url);
        match error {
            DecodeError::Newer => LogError::NewerFormat { path },
            DecodeError::Damage(reason) => LogError::BucketDamaged { path, reason },
        }
    }
}

impl fmt::Display for ObjectKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ObjectKey::Root => f.write_str("root"),
            ObjectKey::Manifest(id) => write!(f, "manifests/{id}"),
            ObjectKey::Increment(id) => write!(f, "increments/{id}"),
            ObjectKey::Pack { log, base, id } => write!(f, "logs/{log}/{base}-{id}.store"),
        }
    }
}
