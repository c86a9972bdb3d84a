//! Transactional ids as they are listed, from a directory and from a server alike.

use crate::log::{Catalog, LogName, Offset, TransactionOutcome, TransactionState};

/// A transactional id, and its open transaction if it has one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TransactionSummary {
    pub(crate) id: String,
    /// `open`; or how the last transaction has ended, `committed` or `aborted`; or else `empty`.
    pub(crate) state: String,
    pub(crate) producer_id: i64,
    pub(crate) epoch: u32,
    pub(crate) timeout_ms: u32,
    /// When the open transaction began, in Unix microseconds.
    pub(crate) started_us: Option<u64>,
    /// When the id was last used, in Unix microseconds.
    pub(crate) used_us: u64,
    /// The logs of the open transaction, each with the offset from which it holds back their records.
    pub(crate) logs: Vec<(LogName, Offset)>,
    /// The groups whose offsets the open transaction sets if it commits.
    pub(crate) groups: Vec<String>,
}

impl TransactionSummary {
    pub(crate) fn of(catalog: &Catalog, id: &str, state: &TransactionState) -> TransactionSummary {
        let open = state.open.as_ref();
        let logs = open.iter().flat_map(|open| &open.logs).filter_map(|(name, &(id, number))| {
            Some((name.clone(), catalog.find(name, Some(id)).ok()?.numbers.joined_at(number)?))
        });
        let cursors = open.iter().flat_map(|open| open.cursors.keys());
        let mut groups = Vec::from_iter(cursors.map(|(group, _)| group.clone()));
        groups.dedup();
        TransactionSummary {
            id: id.to_owned(),
            state: state_name(state).to_owned(),
            producer_id: state.producer.id,
            epoch: state.producer.epoch.into(),
            timeout_ms: state.timeout_ms,
            started_us: open.map(|open| open.started_us),
            used_us: state.used_us,
            logs: logs.collect(),
            groups,
        }
    }
}

const fn state_name(state: &TransactionState) -> &'static str {
    match state.last_outcome {
        _ if state.open.is_some() => "open",
        Some(TransactionOutcome::Commit) => "committed",
        Some(TransactionOutcome::Abort) => "aborted",
        None => "empty",
    }
}
