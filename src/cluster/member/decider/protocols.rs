//! Keeps out of a round what a member with an older protocol would stop at.

use super::Decider;
use crate::log::{LogError, StoredFeature};

impl Decider {
    /// Fails with `UpgradeNeeded` if the feature has a gate, and a member hasn't reported that it can read the feature.
    /// A warning then names those members.
    pub(super) fn require_feature(&mut self, feature: StoredFeature) -> Result<(), LogError> {
        let Some(gate) = feature.gate() else { return Ok(()) };
        let consensus = &self.consensus;
        let speaks = |id| consensus.speaks(id, gate.since.protocol());
        let awaited = consensus.status().members.into_iter().filter(|member| !speaks(member.id));
        let awaited = Vec::from_iter(awaited.map(|member| member.name));
        if !awaited.is_empty() && awaited != self.awaited {
            tracing::warn!(
                nodes = awaited.join(","),
                "{}, until these nodes have reported that they are upgraded, and run without --compatible-with",
                gate.waiting
            );
        }
        self.awaited = awaited;
        if self.awaited.is_empty() { Ok(()) } else { Err(LogError::UpgradeNeeded) }
    }
}
