//! Decides the changes of stored rules and users.

use super::Decider;
use crate::log::access::{AccessChange, AccessOutcome};
use crate::log::{Edit, LogError, StoredFeature};

impl Decider {
    pub(super) fn change_access(
        &mut self,
        change: &AccessChange,
    ) -> Result<Vec<AccessOutcome>, LogError> {
        let evaluation = self.catalog.access().evaluate(change);
        if evaluation.edits.is_empty() {
            return Ok(evaluation.outcomes);
        }
        // Only the first change has conditions, so that nothing can hold up a revocation.
        if !self.catalog.uses(StoredFeature::Access)
            && let Err(reason) = self.check_first_access()
        {
            return Ok(change.rejected(&reason));
        }
        self.push_edit(Edit::Access(evaluation.edits))?;
        Ok(evaluation.outcomes)
    }

    /// Fails unless every member has reported that it uses stored access.
    fn check_first_access(&self) -> Result<(), String> {
        let has_flag = |id| {
            if id == self.consensus.id() {
                return self.limits.has_stored_access;
            }
            let gossip = self.consensus.peer_table.get(id).and_then(|peer| peer.gossip);
            gossip.is_some_and(|(info, _)| info.has_stored_access)
        };
        let members = self.consensus.status().members.into_iter();
        let lacking = Vec::from_iter(members.filter(|it| !has_flag(it.id)).map(|it| it.name));
        if lacking.is_empty() {
            return Ok(());
        }
        Err(format!(
            "the first stored rule or user needs --stored-access on every node, and these haven't reported it: {}",
            lacking.join(", ")
        ))
    }
}
