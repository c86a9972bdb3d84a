//! Decides whether a round may have something at which a member with an older protocol would stop.

use super::Decider;
use crate::cluster::peers::protocol::{
    BUCKET_PROTOCOL, COMPRESSION_PROTOCOL, DEFINITIONS_PROTOCOL, TOPICS_PROTOCOL,
    TRANSACTIONS_PROTOCOL, protocol_of,
};
use crate::log::StoredFeature;

impl Decider {
    /// Whether cursors may be marked as a group's. A node of protocol 2, also a learner, would stop at such a round.
    pub(super) fn may_mark(&mut self) -> bool {
        let waiting = "groups can't be reset, their offsets aren't marked, and logs can't be compacted or compressed";
        self.catalog.has_group_cursors() || self.do_all_speak(TOPICS_PROTOCOL, waiting)
    }

    /// Whether logs may get settings about packing, at which such a node would stop, too.
    pub(super) fn may_pack(&mut self) -> bool {
        self.catalog.logs().any(|log| log.settings.has_packing()) || self.may_mark()
    }

    /// Whether topics may get definitions, at which a node of protocol 3 would stop.
    pub(super) fn may_define(&mut self) -> bool {
        let waiting =
            "topics don't remember their replication factor or the text of their settings";
        self.catalog.logs().any(|log| !log.definition.is_empty())
            || self.do_all_speak(DEFINITIONS_PROTOCOL, waiting)
    }

    /// Whether definitions may get the codec of their producers, at which a node of protocol 4 would stop.
    pub(super) fn may_store_codec(&mut self) -> bool {
        let waiting = "topics aren't compressed just because their producers compress";
        self.catalog.logs().any(|log| log.definition.producer_codec.is_some())
            || self.do_all_speak(COMPRESSION_PROTOCOL, waiting)
    }

    /// Whether transactional ids may be stored, at which a node of protocol 5 would stop.
    pub(super) fn may_store_transactions(&mut self) -> bool {
        self.catalog.has_transactions()
            || self.do_all_speak(TRANSACTIONS_PROTOCOL, "transactional producers can't start")
    }

    /// Whether the catalog may get the state of a bucket, at which a node of protocol 6 would stop.
    pub(super) fn may_use_bucket(&mut self) -> bool {
        self.catalog.bucket.is_some()
            || self.do_all_speak(BUCKET_PROTOCOL, "nothing is uploaded to the bucket")
    }

    /// Whether a log may get a start offset of its own, at which a node of protocol 7 would stop.
    pub(super) fn may_delete_exactly(&mut self) -> bool {
        self.do_all_speak(
            protocol_of(StoredFeature::EXACT_LOG_START.since),
            "DeleteRecords removes only whole segments",
        )
    }

    /// Whether logs may get stored batches, at which a node of protocol 7 would stop.
    pub(super) fn may_store_batches(&mut self) -> bool {
        self.do_all_speak(
            protocol_of(StoredFeature::STORED_BATCHES.since),
            "compressed batches are stored record by record",
        )
    }

    /// Whether logs may get stored batches without compression, at which a node of protocol 9 would stop.
    pub(super) fn may_store_uncompressed_batches(&mut self) -> bool {
        self.do_all_speak(
            protocol_of(StoredFeature::UNCOMPRESSED_BATCHES.since),
            "large uncompressed batches are stored record by record",
        )
    }

    /// Whether logs may get uncompressed batches of less than 64 KiB, at which a node of protocol 10 would stop.
    pub(super) fn may_store_small_batches(&mut self) -> bool {
        self.do_all_speak(
            protocol_of(StoredFeature::SMALL_BATCHES.since),
            "uncompressed batches of less than 64 KiB are stored record by record",
        )
    }

    /// Whether the catalog may get baselines, at which a node of protocol 8 would stop.
    pub(super) fn may_store_counts(&mut self) -> bool {
        self.do_all_speak(
            protocol_of(StoredFeature::COUNTS.since),
            "packs count their own size towards size limits",
        )
    }

    /// Whether logs may be staged, at which a node of protocol 8 would stop, or one of protocol 10 if they are
    /// replacements. `feature` says which.
    pub(super) fn may_stage(&mut self, feature: &StoredFeature) -> bool {
        self.do_all_speak(protocol_of(feature.since), "topics can't be restored")
    }

    /// Whether all members have reported this protocol. If not, a warning says what is `waiting` for them.
    fn do_all_speak(&mut self, protocol: u32, waiting: &str) -> bool {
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
        before.is_empty()
    }
}
