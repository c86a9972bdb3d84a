//! Remembers the members of the consumer protocol that were told of their removal, until they join again.
//!
//! Java's consumer then forgets its epoch at once, but keeps its partitions until the next poll. A commit in between
//! has the epoch -1. An empty group would take it for one from outside, and so let it undo a reset.

use std::hash::BuildHasher;

use super::Coordinator;
use super::history::{History, remember};
use crate::wire::kafka::error_code::{self as code, Failure};
use crate::wire::kafka::request::Membership;

impl Coordinator {
    /// Notes whether the response to a member's heartbeat says that it was removed.
    pub(in crate::server::kafka) fn note_heartbeat(&self, group: &str, id: &str, is_removed: bool) {
        let History { members, hasher, .. } = &mut self.state().history;
        let hash = hasher.hash_one((group, id));
        if is_removed {
            remember(members, hash, ());
        } else {
            members.pop(&hash);
        }
    }

    pub(super) fn check_not_removed(&self, claim: &Membership) -> Result<(), Failure> {
        let History { members, hasher, .. } = &self.state().history;
        if claim.generation < 0
            && members.contains(&hasher.hash_one((&*claim.group, &*claim.member.id)))
        {
            return Err(code::UNKNOWN_MEMBER_ID.into());
        }
        Ok(())
    }
}
