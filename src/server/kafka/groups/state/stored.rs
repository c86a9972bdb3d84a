//! Encodes and decodes a group as the catalog stores it, with Kafka's field encoding. `docs/format.md` specifies it.

use std::time::Duration;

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
            out.string(id).nullable_string(metadata.instance.as_deref());
            out.string(&metadata.client_id).string(&metadata.host);
            out.i32(metadata.session_timeout.as_millis() as i32)
                .i32(metadata.rebalance_timeout.as_millis() as i32);
            out.array(&metadata.protocols, |out, (name, bytes)| out.string(name).bytes(bytes))
                .bytes(assignment)
        });
        out.bytes
    }

    /// Restores a stored group. All its members begin a new session, and an unfinished rebalance starts again.
    pub(in crate::server::kafka::groups) fn decode(bytes: &[u8], now: Instant) -> Option<Group<T>> {
        let stored = StoredGroup::decode(bytes)?;
        let duration = |ms: i32| Duration::from_millis(ms.unsigned_abs().into());
        let members = stored.members.iter().map(|member| {
            let protocols = member.protocols.iter();
            let metadata = MemberMetadata {
                instance: member.instance.map(str::to_owned),
                client_id: member.client_id.to_owned(),
                host: member.host.to_owned(),
                session_timeout: duration(member.session_timeout_ms),
                rebalance_timeout: duration(member.rebalance_timeout_ms),
                protocols: protocols.map(|&(name, bytes)| (name.into(), bytes.into())).collect(),
            };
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
