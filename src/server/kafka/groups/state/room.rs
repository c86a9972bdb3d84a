//! Whom a full group rejects. The error ends a Java consumer, so it is for newcomers: members get more room.

use tokio::time::Instant;

use super::{Group, Joiner, Phase};
use crate::server::kafka::protocol::error_code::{self as code, ErrorCode};
use crate::server::kafka::protocol::request::MemberId;

/// The bytes by which a group may grow.
#[derive(Clone, Copy, Debug)]
pub(in crate::server::kafka) struct Room {
    pub(in crate::server::kafka::groups) for_newcomers: usize,
    /// For the assignments of its members, and for subscriptions that have become longer.
    pub(in crate::server::kafka::groups) for_members: usize,
}

impl<T> Group<T> {
    /// Checks that the group has room for a join. A static member that was restarted is no newcomer.
    pub(in crate::server::kafka) fn admit(
        &mut self,
        joiner: &Joiner,
        room: Room,
        now: Instant,
    ) -> Result<(), ErrorCode> {
        let instance = joiner.metadata.instance.as_deref().filter(|_| joiner.is_new);
        let id = instance.and_then(|instance| self.id_of(instance)).unwrap_or(&joiner.id);
        let max_bytes = match self.members.get(id) {
            Some(member) => member.metadata.memory_bytes() + room.for_members,
            None if joiner.is_new || self.pending_members.contains_key(id) => room.for_newcomers,
            // Joining fails with `UNKNOWN_MEMBER_ID`.
            None => return Ok(()),
        };
        if joiner.metadata.memory_bytes() <= max_bytes {
            return Ok(());
        }
        // A rebalance waits for everybody who was given an id.
        if self.pending_members.remove(&joiner.id).is_some() {
            self.finish_joining(now);
        }
        Err(code::GROUP_MAX_SIZE_REACHED)
    }

    /// Checks that the group has room for assignments. Only its leader's are kept, in place of the old ones.
    pub(in crate::server::kafka) fn check_assignments(
        &self,
        member: &MemberId,
        assignments: &[(String, Vec<u8>)],
        room: Room,
    ) -> Result<(), ErrorCode> {
        if member.id != self.leader || !matches!(self.phase, Phase::CompletingRebalance(_)) {
            return Ok(());
        }
        let old_bytes: usize = self.members.values().map(|member| member.assignment.len()).sum();
        let new_bytes: usize = assignments.iter().map(|(_, bytes)| bytes.len()).sum();
        if new_bytes > old_bytes + room.for_members {
            return Err(code::GROUP_MAX_SIZE_REACHED);
        }
        Ok(())
    }
}
