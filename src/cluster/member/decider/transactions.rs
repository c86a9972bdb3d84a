//! Decides the changes of transactions.
//!
//! Invariant: the decider's catalog has no aborts. The applier's forgets them as this node saves them, but this copy
//! is never refreshed, so they would pile up in it.

use super::Decider;
use crate::log::{
    Change, Edit, LogError, NumberEdit, ProducerEpoch, TransactionChange, TransactionOutcome,
};

impl Decider {
    /// Returns the id's producer after the change.
    pub(super) fn change_transaction(
        &mut self,
        id: &str,
        change: &TransactionChange,
    ) -> Result<Option<ProducerEpoch>, LogError> {
        let mut change = change.clone();
        if let TransactionChange::Join { logs, .. } = &mut change {
            for (name, log, end) in logs {
                self.catalog.find(name, Some(*log))?;
                *end = self.tail(*log).extent.append_offset;
            }
        }

        for edit in self.catalog.edits_of_transaction(id, &change)? {
            let log = self.push_edit(edit.clone())?;
            match edit {
                // The log's later appends have to be applied after the join, so they need a command of their own.
                Edit::Number(_, NumberEdit::Join { .. }) => drop(self.appends.remove(&log)),
                Edit::Number(
                    name,
                    NumberEdit::Close { number, outcome: TransactionOutcome::Abort },
                ) => {
                    self.catalog.apply(&Change::ForgetAborts(name, log, vec![number]))?;
                }
                _ => {}
            }
        }

        Ok(self.catalog.transaction(id).map(|state| state.producer))
    }
}
