//! Chooses the protocol of a group. For consumers, a protocol is an assignor, such as `range`.

use std::collections::BTreeMap;

use super::Group;
use crate::server::kafka::groups::member::MemberMetadata;
use crate::wire::kafka::error_code::{self as code, ErrorCode};

impl<T> Group<T> {
    /// Checks that a joining member has the group's protocol type, and a protocol that all other members support.
    pub(super) fn check_protocols(
        &self,
        id: &str,
        protocol_type: &str,
        metadata: &MemberMetadata,
    ) -> Result<(), ErrorCode> {
        let others =
            || self.members.iter().filter(|(other, _)| *other != id).map(|(_, member)| member);
        let is_shared =
            |name: &str| others().all(|other| other.metadata.subscription(name).is_some());
        let is_consistent = !protocol_type.is_empty()
            && (others().next().is_none() || protocol_type == self.protocol_type)
            && metadata.protocols.iter().any(|(name, _)| is_shared(name));
        if is_consistent { Ok(()) } else { Err(code::INCONSISTENT_GROUP_PROTOCOL) }
    }

    /// Returns the protocol with the most votes. Each member votes for the first of its protocols that all support.
    pub(super) fn elect_protocol(&self) -> String {
        let profiles = || self.members.values().map(|member| &member.metadata);
        let mut votes: BTreeMap<&str, usize> = BTreeMap::new();
        for (name, _) in profiles().take(1).flat_map(|first| &first.protocols) {
            votes.extend(
                profiles().all(|it| it.subscription(name).is_some()).then_some((&**name, 0)),
            );
        }
        for metadata in profiles() {
            let choice = metadata.protocols.iter().find(|(name, _)| votes.contains_key(&**name));
            choice
                .and_then(|(name, _)| votes.get_mut(&**name))
                .into_iter()
                .for_each(|n_votes| *n_votes += 1);
        }
        votes
            .into_iter()
            .max_by_key(|(_, n_votes)| *n_votes)
            .map(|(name, _)| name.to_owned())
            .unwrap_or_default()
    }
}
