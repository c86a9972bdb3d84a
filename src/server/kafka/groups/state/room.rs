//! Decides which requests a group rejects when it reaches its memory limit.
//!
//! `GROUP_MAX_SIZE_REACHED` is fatal for a Java consumer, so it should hit newcomers and not working members. Existing
//! members therefore have a higher limit.

use tokio::time::Instant;

use super::{Group, Joiner, Phase};
use crate::wire::kafka::error_code::{self as code, ErrorCode};
use crate::wire::kafka::request::MemberId;

/// The bytes by which a group may grow.
#[derive(Clone, Copy, Debug)]
pub(in crate::server::kafka) struct Room {
    pub(in crate::server::kafka::groups) for_newcomers: usize,
    /// The room for existing members: for their assignments, and for subscriptions that have become longer.
    pub(in crate::server::kafka::groups) for_members: usize,
}

impl Room {
    /// Checks that a member may take `new_bytes`. A newcomer has no `old_bytes`.
    pub(in crate::server::kafka::groups) fn check(
        self,
        old_bytes: Option<usize>,
        new_bytes: usize,
    ) -> Result<(), ErrorCode> {
        let max_bytes = old_bytes.map_or(self.for_newcomers, |old| old + self.for_members);
        if new_bytes <= max_bytes { Ok(()) } else { Err(code::GROUP_MAX_SIZE_REACHED) }
    }

    /// Uses up room for the sake of a newcomer.
    pub(in crate::server::kafka::groups) fn take(
        &mut self,
        n_bytes: usize,
    ) -> Result<(), ErrorCode> {
        self.check(None, n_bytes)?;
        self.for_newcomers -= n_bytes;
        Ok(())
    }
}

impl<T> Group<T> {
    /// Checks that the group has room for a join. A static member that was restarted counts as an existing member.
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
            // The id is unknown, so `join` will reject the request with `UNKNOWN_MEMBER_ID`.
            None => return Ok(()),
        };
        if joiner.metadata.memory_bytes() <= max_bytes {
            return Ok(());
        }
        // A rebalance waits for every client that was given an id, so the rejected client's id has to be withdrawn.
        if self.pending_members.remove(&joiner.id).is_some() {
            self.finish_joining(now);
        }
        Err(code::GROUP_MAX_SIZE_REACHED)
    }

    /// Checks that the group has room for the assignments in a SyncGroup request. Only those from the group's leader
    /// are kept, and they replace the old ones.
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
