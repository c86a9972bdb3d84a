//! Keeps out of a round what a member with an older protocol would stop at. Each function fails with `UpgradeNeeded`
//! until all members have the protocol that it requires. Most of them also pass if the catalog has the feature already.

use super::Decider;
use crate::cluster::peers::protocol::{
    BUCKET_PROTOCOL, COMPRESSION_PROTOCOL, DEFINITIONS_PROTOCOL, TOPICS_PROTOCOL,
    TRANSACTIONS_PROTOCOL, protocol_of,
};
use crate::log::{Change, LogError, StoredFeature};

impl Decider {
    /// Requires the protocol for cursors that are marked as a group's. A learner needs it, too.
    pub(super) fn require_group_marks(&mut self) -> Result<(), LogError> {
        if self.catalog.has_group_cursors() {
            return Ok(());
        }
        let waiting = "groups can't be reset, their offsets aren't marked, and logs can't be compacted or compressed";
        self.require_protocol(TOPICS_PROTOCOL, waiting)
    }

    /// Requires the protocol for settings about packing, which came together with the marks of groups.
    pub(super) fn require_packing(&mut self) -> Result<(), LogError> {
        let is_used = self.catalog.logs().any(|log| log.settings.has_packing());
        if is_used { Ok(()) } else { self.require_group_marks() }
    }

    /// Requires the protocol for the definitions of topics.
    pub(super) fn require_definitions(&mut self) -> Result<(), LogError> {
        let waiting =
            "topics don't remember their replication factor or the text of their settings";
        let is_used = self.catalog.logs().any(|log| !log.definition.is_empty());
        if is_used { Ok(()) } else { self.require_protocol(DEFINITIONS_PROTOCOL, waiting) }
    }

    /// Requires the protocol for a definition that has the codec of its topic's producers.
    pub(super) fn require_producer_codecs(&mut self) -> Result<(), LogError> {
        let waiting = "topics aren't compressed just because their producers compress";
        let is_used = self.catalog.logs().any(|log| log.definition.producer_codec.is_some());
        if is_used { Ok(()) } else { self.require_protocol(COMPRESSION_PROTOCOL, waiting) }
    }

    /// Requires the protocol for transactional ids.
    pub(super) fn require_transactions(&mut self) -> Result<(), LogError> {
        let waiting = "transactional producers can't start";
        let is_used = self.catalog.has_transactions();
        if is_used { Ok(()) } else { self.require_protocol(TRANSACTIONS_PROTOCOL, waiting) }
    }

    /// Requires the protocol for a change with which the catalog begins to use a bucket, stored batches or counts.
    pub(super) fn require_protocol_for(&mut self, change: &Change) -> Result<(), LogError> {
        match change {
            Change::SetBucket(_) if self.catalog.bucket.is_none() => {
                self.require_protocol(BUCKET_PROTOCOL, "nothing is uploaded to the bucket")
            }
            Change::Use(feature) => self.require_feature(*feature, feature.mark().waiting),
            Change::SetBaselines(_) if self.catalog.baselines.is_none() => self.require_feature(
                StoredFeature::Counts,
                "packs count their own size towards size limits",
            ),
            _ => Ok(()),
        }
    }

    /// Requires the protocol of the release that has introduced a feature.
    pub(super) fn require_feature(
        &mut self,
        feature: StoredFeature,
        waiting: &str,
    ) -> Result<(), LogError> {
        self.require_protocol(protocol_of(feature.since()), waiting)
    }

    /// Fails unless all members have reported this protocol. A warning then says what is `waiting` for them.
    fn require_protocol(&mut self, protocol: u32, waiting: &str) -> Result<(), LogError> {
        let consensus = &self.consensus;
        let speaks = |id| consensus.speaks(id, protocol);
        let awaited = consensus.status().members.into_iter().filter(|member| !speaks(member.id));
        let awaited = Vec::from_iter(awaited.map(|member| member.name));
        let before = self.awaited.entry(protocol).or_default();
        if !awaited.is_empty() && awaited != *before {
            tracing::warn!(
                nodes = awaited.join(","),
                "{waiting}, until these nodes have reported that they are upgraded, and run without --compatible-with"
            );
        }
        *before = awaited;
        if before.is_empty() { Ok(()) } else { Err(LogError::UpgradeNeeded) }
    }
}
