//! Says which records of a topic must still exist. It knows only what the topic's client has sent and was told.
//!
//! A record may be missing for three reasons:
//!
//! - The client has asked to delete it.
//! - The topic is compacted, and the record's key has a newer one. Such a topic's live keys always fit its limit here.
//! - The topic isn't compacted, and the newer batches fill its limit. Each batch has the same weight in every copy.

use std::collections::BTreeMap;

use super::topics::{LIMIT_BYTES, Produced};
use crate::kafka::Record;
use crate::reading::Content;

#[derive(Default)]
pub(super) struct Oracle {
    /// All records that were sent, by offset. The client retries each batch until it is acknowledged.
    records: Vec<Record>,
    /// The weight of each batch, by the offset of its last record.
    weights: BTreeMap<u64, u64>,
    /// The offset of each key's newest record. Only the records of a compacted topic have keys.
    newest: BTreeMap<Vec<u8>, u64>,
    /// The highest offset before which the client has asked to delete records.
    pub(super) deletable_to: u64,
    pub(super) acknowledged: Acknowledged,
}

/// What the cluster has acknowledged. A read that begins later has to show it.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Acknowledged {
    pub(super) deleted_to: u64,
    pub(super) end: u64,
}

impl Oracle {
    /// Has to be called before the batch is sent.
    pub(super) fn send(&mut self, produced: Produced) {
        for record in produced.records {
            self.newest.extend(record.key.clone().map(|key| (key, self.records.len() as u64)));
            self.records.push(record);
        }
        self.weights.insert(self.records.len() as u64 - 1, produced.weight);
    }

    /// The weight of the batches that have records from this offset on.
    pub(super) fn weight_from(&self, offset: u64) -> u64 {
        self.weights.range(offset..).map(|(_, weight)| weight).sum()
    }

    /// Checks that all records before a log start offset may be missing.
    pub(super) fn check_start(&self, start: u64) -> Result<(), String> {
        let removed = self.deletable_to..start;
        if let Some(live) = self.newest.values().find(|offset| removed.contains(offset)) {
            return Err(format!("LOST: the log starts at {start}, after the live key at {live}"));
        }
        let kept = self.weight_from(start);
        if !removed.is_empty() && kept < LIMIT_BYTES {
            return Err(format!(
                "LOST: the log starts at {start}, which leaves at most {kept} bytes under a limit of {LIMIT_BYTES}"
            ));
        }
        Ok(())
    }

    /// Checks a reading of the whole topic. `before` was acknowledged when it began.
    pub(super) fn check(&self, content: &Content, before: Acknowledged) -> Result<(), String> {
        let Content { offsets, records } = content;
        self.check_start(offsets.start)?;
        if offsets.start < before.deleted_to || offsets.end < before.end {
            return Err(format!("STALE or LOST: the log has {offsets:?} after {before:?}"));
        }
        for offset in offsets.clone() {
            let Some(sent) = self.records.get(offset as usize) else {
                return Err(format!("TWICE: the log has {offsets:?}, which is more than was sent"));
            };
            let is_superseded = sent.key.as_ref().is_some_and(|key| self.newest[key] > offset);
            match records.get(&offset) {
                None if !is_superseded => return Err(format!("LOST: offset {offset} is missing")),
                Some(value) if Some(value) != sent.value.as_ref() => {
                    return Err(format!("WRONG: offset {offset} has another value"));
                }
                _ => {}
            }
        }
        Ok(())
    }
}
