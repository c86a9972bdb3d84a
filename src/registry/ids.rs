//! Gives a schema its id: the one that it has already, or else a hash of it.
//!
//! So no counter has to survive, and a schema that a restore has forgotten gets its id back. Other registries count from
//! below the range of the hashes, and can continue above it.

use std::collections::{BTreeSet, HashMap};
use std::ops::Range;

use super::identity::{SchemaIdentity, is_same, stored_fingerprint};
use super::records::essence;
use crate::decoding::{Contents, Registered, split_context};
use crate::locks::Mutex;
use crate::log::LogId;
use crate::service::Snapshot;

const HASHED: Range<u32> = 100_000_000..1_000_000_000;

/// The ids outside of [`HASHED`], by the forms of their schemas. Some may be deleted by now.
#[derive(Debug, Default)]
pub(super) struct IdsByForm {
    log: Option<LogId>,
    next_offset: u64,
    ids: HashMap<[u8; 32], BTreeSet<u32>>,
}

/// Finds the ids that another registry has given. Only those can't be found by their hash, so only their schemas have to
/// be parsed after a start.
#[derive(Clone, Copy)]
pub(super) struct ForeignIds<'a> {
    pub(super) known: &'a Mutex<IdsByForm>,
    pub(super) snapshot: &'a Snapshot,
}

impl ForeignIds<'_> {
    /// Parses the schemas that are new.
    pub(super) fn update(self) {
        let Snapshot { contents, log, next, problem, .. } = self.snapshot;
        let mut known = self.known.lock();
        if known.log != *log {
            *known = IdsByForm { log: *log, ..IdsByForm::default() };
        }
        if problem.is_none() && known.next_offset < next.0 {
            for stored in contents.since(known.next_offset) {
                if !HASHED.contains(&stored.number())
                    && let Some(fingerprint) = stored_fingerprint(contents, stored)
                {
                    known.ids.entry(fingerprint.form).or_default().insert(stored.number());
                }
            }
            known.next_offset = next.0;
        }
    }

    /// The id for a schema.
    pub(super) fn assign(self, identity: &SchemaIdentity) -> u32 {
        let contents = &self.snapshot.contents;
        let is_shared = |id: &u32| may_share(contents, *id, identity);
        self.update();
        let foreign = self.known.lock().ids.get(&identity.fingerprint.form).cloned();
        if let Some(id) = foreign.into_iter().flatten().find(is_shared) {
            return id;
        }
        let mut id = HASHED.start + (identity.hash() % u64::from(HASHED.end - HASHED.start)) as u32;
        while contents.with_id(id).next().is_some() && !is_shared(&id) {
            id = if HASHED.contains(&(id + 1)) { id + 1 } else { HASHED.start };
        }
        id
    }
}

/// The versions with an id in the default context. Each of Confluent's contexts has its own ids.
pub(super) fn holders(contents: &Contents, id: u32) -> impl Iterator<Item = &Registered> {
    contents.with_id(id).filter(|it| split_context(&it.subject).0.is_empty())
}

/// Whether a version has metadata or rules. Clients take those for a part of what its id means.
pub(super) fn has_rules(stored: &Registered) -> bool {
    let fields = stored.other_fields();
    ["metadata", "ruleSet"].into_iter().any(|name| fields.get(name).and_then(essence).is_some())
}

/// Whether an id means this schema and nothing else.
fn may_share(contents: &Contents, id: u32, identity: &SchemaIdentity) -> bool {
    let mut holders = holders(contents, id);
    let Some(first) = holders.next() else { return false };
    !has_rules(first)
        && identity.is_of(contents, first)
        && holders.all(|other| is_same(contents, first, other))
}
