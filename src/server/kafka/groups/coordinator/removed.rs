//! Remembers the members of the consumer protocol that were told of their removal, until they join again.
//!
//! Java's consumer then forgets its epoch at once, but keeps its partitions until the next poll. A commit in between
//! has the epoch -1. An empty group would take it for one from outside, and so let it undo a reset.

use std::hash::{BuildHasher, RandomState};

use lru::LruCache;

use super::Coordinator;
use crate::wire::kafka::error_code::{self as code, Failure};
use crate::wire::kafka::request::Membership;

/// Beyond this many members, the one that was told first is forgotten.
const MAX_MEMBERS: usize = 10_000;

/// Has a hash of each member's group and id, because an id may be long.
#[derive(Debug)]
pub(super) struct RemovedMembers {
    hashes: LruCache<u64, ()>,
    hasher: RandomState,
}

impl Default for RemovedMembers {
    fn default() -> RemovedMembers {
        RemovedMembers { hashes: LruCache::unbounded(), hasher: RandomState::new() }
    }
}

impl Coordinator {
    /// Notes whether the response to a member's heartbeat says that it was removed.
    pub(in crate::server::kafka) fn note_heartbeat(&self, group: &str, id: &str, is_removed: bool) {
        let RemovedMembers { hashes, hasher } = &mut self.state().removed;
        let hash = hasher.hash_one((group, id));
        if is_removed {
            hashes.put(hash, ());
        } else {
            hashes.pop(&hash);
        }
        if hashes.len() > MAX_MEMBERS {
            hashes.pop_lru();
        }
    }

    pub(super) fn check_not_removed(&self, claim: &Membership) -> Result<(), Failure> {
        let RemovedMembers { hashes, hasher } = &self.state().removed;
        if claim.generation < 0
            && hashes.contains(&hasher.hash_one((&*claim.group, &*claim.member.id)))
        {
            return Err(code::UNKNOWN_MEMBER_ID.into());
        }
        Ok(())
    }
}
