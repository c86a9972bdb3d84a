//! A member of a consumer group.

use std::time::Duration;

use tokio::time::Instant;

use crate::log::StoredMember;
use crate::wire::kafka::writer::Writer;

/// An estimate of the memory that a member, or one of its protocols, takes in addition to its strings and bytes.
pub(super) const OVERHEAD_BYTES: usize = 256;

/// The metadata that a member sends when it joins.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::server::kafka) struct MemberMetadata {
    /// The id of a static member, which keeps its assignment when it is restarted.
    pub(in crate::server::kafka) instance: Option<String>,
    pub(in crate::server::kafka) client_id: String,
    pub(in crate::server::kafka) host: String,
    pub(in crate::server::kafka) session_timeout: Duration,
    pub(in crate::server::kafka) rebalance_timeout: Duration,
    /// The member's assignors, the preferred one first, each with its subscription.
    pub(in crate::server::kafka) protocols: Vec<(String, Vec<u8>)>,
}

/// A member of a group. `T` is the handle through which a waiting request gets its reply.
#[derive(Debug)]
pub(in crate::server::kafka) struct Member<T> {
    pub(in crate::server::kafka) metadata: MemberMetadata,
    pub(in crate::server::kafka) assignment: Vec<u8>,
    /// When the member's session expires. It doesn't expire while the member has a request waiting.
    pub(super) expires_at: Instant,
    /// The member's pending request: JoinGroup while the group is joining, SyncGroup while it is syncing.
    pub(super) waiting: Option<T>,
}

impl MemberMetadata {
    pub(super) fn of(member: &StoredMember<'_>) -> MemberMetadata {
        let duration = |ms: i32| Duration::from_millis(ms.unsigned_abs().into());
        let protocols = member.protocols.iter();
        MemberMetadata {
            instance: member.instance.map(str::to_owned),
            client_id: member.client_id.to_owned(),
            host: member.host.to_owned(),
            session_timeout: duration(member.session_timeout_ms),
            rebalance_timeout: duration(member.rebalance_timeout_ms),
            protocols: protocols.map(|&(name, bytes)| (name.into(), bytes.into())).collect(),
        }
    }

    /// Writes the fields of a stored member that stand between its id and its assignment.
    pub(super) fn encode<'a>(&self, out: &'a mut Writer) -> &'a mut Writer {
        out.nullable_string(self.instance.as_deref()).string(&self.client_id).string(&self.host);
        out.i32(self.session_timeout.as_millis() as i32)
            .i32(self.rebalance_timeout.as_millis() as i32);
        out.array(&self.protocols, |out, (name, bytes)| out.string(name).bytes(bytes))
    }

    pub(in crate::server::kafka) fn subscription(&self, protocol: &str) -> Option<&[u8]> {
        self.protocols.iter().find(|(name, _)| name == protocol).map(|(_, bytes)| &**bytes)
    }

    pub(in crate::server::kafka) fn memory_bytes(&self) -> usize {
        let protocols =
            self.protocols.iter().map(|(name, bytes)| OVERHEAD_BYTES + name.len() + bytes.len());
        let texts = self.instance.as_ref().map_or(0, String::len) + self.client_id.len();
        OVERHEAD_BYTES + texts + protocols.sum::<usize>()
    }
}

impl<T> Member<T> {
    pub(super) fn new(metadata: MemberMetadata, now: Instant) -> Member<T> {
        Member {
            expires_at: now + metadata.session_timeout,
            metadata,
            assignment: Vec::new(),
            waiting: None,
        }
    }

    pub(super) fn renew_session(&mut self, now: Instant) {
        self.expires_at = now + self.metadata.session_timeout;
    }
}
