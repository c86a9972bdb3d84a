//! Warns once of each subject in which a nested Protobuf record may be read as another type.

use std::collections::HashSet;

use super::identity::is_descriptor;
use super::schemas::ProtobufSchema;
use crate::locks::Mutex;
use crate::log::LogId;
use crate::service::Snapshot;

#[derive(Debug, Default)]
pub(super) struct IndexWarnings {
    warned: Mutex<HashSet<String>>,
    /// The log of the topic, and the offset up to which its schemas have been checked.
    checked: Mutex<(Option<LogId>, u64)>,
}

impl IndexWarnings {
    /// Warns of the new descriptors whose texts have placeholders. Texts that were printed without them had other
    /// indexes, and records may have been written by those.
    pub(super) fn check_new(&self, snapshot: &Snapshot) {
        let (log, next) =
            std::mem::replace(&mut *self.checked.lock(), (snapshot.log, snapshot.next.0));
        for stored in snapshot.contents.since(if log == snapshot.log { next } else { 0 }) {
            if is_descriptor(&stored.definition)
                && ProtobufSchema::needs_placeholders(&stored.definition.schema)
            {
                self.warn(&stored.subject);
            }
        }
    }

    pub(super) fn warn(&self, subject: &str) {
        if self.warned.lock().insert(subject.to_owned()) {
            tracing::warn!(
                "in the registry's subject {subject:?}, clients count nested Protobuf messages differently, because \
                 one follows a map. A record whose own type is such a message may be read as another type: declare \
                 nested messages before maps, and see \"Nested Protobuf messages\" in docs/registry.md"
            );
        }
    }
}
