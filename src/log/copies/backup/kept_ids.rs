//! The transactional ids that a copy keeps. Flink commits the transactions of its checkpoint again at each start, and
//! can't start if the server doesn't know their ids.
//!
//! A copy must never confirm such a commit. A producer keeps its epoch from one transaction to the next, so the request
//! looks the same for the transaction that the copy has and for a later one that is lost. The source may have given out
//! any later epoch, too. So a copy stores each id with the *retired* epoch, which fences all of them, and the id's next
//! producer gets a new producer id. Flink continues when it is told that it was fenced.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::log::catalog::{Catalog, ProducerEpoch, TransactionState};
use crate::log::transactions::TransactionOutcome;

/// What a copy keeps of one transactional id.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeptId {
    pub(crate) producer_id: i64,
    pub(crate) timeout_ms: u32,
    pub(crate) last_outcome: Option<TransactionOutcome>,
    /// When the id was last used, in Unix microseconds.
    pub(crate) used_us: u64,
}

/// The transactional ids of one version of a source's catalog.
#[derive(Clone, Debug, Default)]
pub(crate) struct KeptIds {
    pub(crate) ids: BTreeMap<String, KeptId>,
    /// How many further ids the source has, which its ACL hides from the caller.
    pub(crate) n_hidden: usize,
}

impl KeptId {
    /// An open transaction counts as aborted, because a restore aborts it.
    pub(crate) const fn of(state: &TransactionState) -> KeptId {
        let last_outcome =
            if state.open.is_some() { Some(TransactionOutcome::Abort) } else { state.last_outcome };
        KeptId {
            producer_id: state.producer.id,
            timeout_ms: state.timeout_ms,
            last_outcome,
            used_us: state.used_us,
        }
    }

    const fn to_state(self) -> TransactionState {
        TransactionState {
            producer: ProducerEpoch::retired(self.producer_id),
            previous: None,
            timeout_ms: self.timeout_ms,
            last_outcome: self.last_outcome,
            used_us: self.used_us,
            open: None,
        }
    }
}

impl KeptIds {
    pub(crate) fn of(catalog: &Catalog) -> KeptIds {
        let ids =
            catalog.transactions_after("").map(|(id, state)| (id.to_owned(), KeptId::of(state)));
        KeptIds { ids: ids.collect(), n_hidden: 0 }
    }

    /// Moves all times of use forward until the newest is `now_us`, so that the ids of an old backup don't expire right
    /// after its restore. They keep their distances, because a full catalog makes room only by dropping old ids.
    pub(crate) fn renewed(mut self, now_us: u64) -> KeptIds {
        let newest_us = self.ids.values().map(|kept| kept.used_us).max().unwrap_or(now_us);
        for kept in self.ids.values_mut() {
            kept.used_us += now_us.saturating_sub(newest_us);
        }
        self
    }

    /// Adds the ids of a copy that the source may be hiding. A hidden id looks like an expired one, and the oldest ids
    /// expire first, so this takes the newest ones. The copy thus never has more ids than its source.
    pub(super) fn with_hidden_of(&self, copy: &Catalog) -> KeptIds {
        let own = copy.transactions_after("");
        let mut unlisted = Vec::from_iter(own.filter(|(id, _)| !self.ids.contains_key(*id)));
        unlisted.sort_by_key(|(_, state)| state.used_us);
        let mut kept = self.clone();
        for (id, state) in unlisted.into_iter().rev().take(self.n_hidden) {
            kept.ids.insert(id.to_owned(), KeptId::of(state));
        }
        kept
    }

    /// Whether a catalog has exactly these ids.
    pub(super) fn are_in(&self, catalog: &Catalog) -> bool {
        catalog.n_transactional_ids() == self.ids.len() as u64
            && self.ids.iter().all(|(id, kept)| catalog.transaction(id) == Some(&kept.to_state()))
    }

    /// Replaces the ids of a catalog by these.
    pub(in crate::log::copies) fn put_into(&self, catalog: &mut Catalog) {
        let old = catalog.clone();
        for (id, _) in old.transactions_after("") {
            if !self.ids.contains_key(id) {
                catalog.put_transaction(id, None);
            }
        }
        for (id, kept) in &self.ids {
            let state = kept.to_state();
            if old.transaction(id) != Some(&state) {
                catalog.put_transaction(id, Some(Arc::new(state)));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn used_at(times: &[(&str, u64)]) -> KeptIds {
        let kept = |used_us| KeptId { producer_id: 7, timeout_ms: 1, last_outcome: None, used_us };
        let ids = times.iter().map(|(id, used_us)| ((*id).to_owned(), kept(*used_us)));
        KeptIds { ids: ids.collect(), n_hidden: 0 }
    }

    #[test]
    fn ids_do_not_age_in_a_backup() {
        let mut catalog = Catalog::default();
        used_at(&[("new", 30), ("old", 10)]).renewed(1000).put_into(&mut catalog);
        assert!(used_at(&[("new", 1000), ("old", 980)]).are_in(&catalog));
    }

    #[test]
    fn a_copy_keeps_as_many_unlisted_ids_as_its_source_hides() {
        let mut catalog = Catalog::default();
        used_at(&[("hidden", 20), ("listed", 30), ("old", 10)]).put_into(&mut catalog);
        let later = KeptIds { n_hidden: 1, ..used_at(&[("listed", 40)]) };
        let kept = later.with_hidden_of(&catalog);
        kept.put_into(&mut catalog);
        assert!(used_at(&[("hidden", 20), ("listed", 40)]).are_in(&catalog));
    }

    #[test]
    fn a_copy_drops_the_ids_that_have_expired_in_its_source() {
        let mut catalog = Catalog::default();
        used_at(&[("new", 30), ("old", 10)]).put_into(&mut catalog);
        let later = used_at(&[("new", 30)]);
        assert!(!later.are_in(&catalog));
        later.put_into(&mut catalog);
        assert_eq!(Vec::from_iter(catalog.idle_ids(u64::MAX)), ["new"]);
    }
}
