//! Encodes and decodes a group as the catalog stores it, with Kafka's field encoding.
//! `docs/internals/format-catalog.md` specifies it.

use tokio::time::Instant;

use super::{Group, Phase};
use crate::log::StoredGroup;
use crate::server::kafka::groups::member::{Member, MemberMetadata};
use crate::wire::kafka::writer::Writer;

impl<T> Group<T> {
    pub(in crate::server::kafka::groups) fn encode(&self) -> Vec<u8> {
        let mut out = Writer::bare();
        let is_stable = self.phase == Phase::Stable;
        out.i8(if is_stable { StoredGroup::STABLE } else { StoredGroup::REBALANCING });
        out.i32(self.generation);
        out.string(&self.protocol_type).string(&self.protocol).string(&self.leader);
        out.array(&self.members, |out, (id, Member { metadata, assignment, .. })| {
            metadata.encode(out.string(id)).bytes(assignment)
        });
        out.bytes
    }

    /// Restores a stored group. All its members begin a new session, and an unfinished rebalance starts again.
    pub(in crate::server::kafka::groups) fn decode(bytes: &[u8], now: Instant) -> Option<Group<T>> {
        let stored = StoredGroup::decode(bytes)?;
        let members = stored.members.iter().map(|member| {
            let metadata = MemberMetadata::of(member);
            let assignment = member.assignment.to_vec();
            (member.id.to_owned(), Member { assignment, ..Member::new(metadata, now) })
        });
        let mut group = Group {
            protocol_type: stored.protocol_type.to_owned(),
            protocol: stored.protocol.to_owned(),
            leader: stored.leader.to_owned(),
            members: members.collect(),
            ..Group::after(stored.generation)
        };
        if stored.is_rebalancing {
            group.rebalance(now);
        }
        Some(group)
    }
}
