//! Says what a node's own copy of a log must hold. It knows only the acknowledged history.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use proglog::log::{Log, LogError, Offset, SegmentInfo};
use proglog::testing::private_methods::*;

/// A key and its value, which is empty for a delete marker.
pub(super) type Update = (String, String);

#[derive(Debug, Default)]
pub(super) struct History {
    pub(super) updates: Vec<Update>,
    /// Somebody has asked to remove the records below this offset.
    pub(super) truncated_to: u64,
    /// Whether some node was asked to compact the log.
    pub(super) is_compacted: bool,
}

/// What a node can read without its peers.
#[derive(Debug)]
pub(super) struct OwnCopy {
    pub(super) offsets: Range<u64>,
    records: BTreeMap<u64, Update>,
    pub(super) damaged: Vec<Range<u64>>,
    pub(super) segments: Vec<SegmentInfo>,
    pub(super) compacted_to: u64,
}

impl OwnCopy {
    pub(super) fn of(log: &Log) -> OwnCopy {
        let log = log.committed();
        let offsets = log.first_readable().0..log.stable_offset().0;
        let mut records = BTreeMap::new();
        let mut damaged = Vec::new();
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let mut scan = log.scan(Offset(offsets.start)).expect("a scan");
        loop {
            match scan.next_record() {
                Some(Ok(record)) => {
                    let update = (text(record.key.unwrap_or_default()), text(record.value));
                    records.insert(record.offset.0, update);
                }
                Some(Err(LogError::Corrupt(_))) => {
                    let skipped = scan.skip_corrupt().expect("a readable disk");
                    damaged.push(skipped.start.0..skipped.end.0);
                }
                Some(Err(_)) => {
                    damaged.push(scan.position().0..offsets.end);
                    break;
                }
                None => break,
            }
        }
        let compacted_to = log.pack_status().compacted_to.0;
        OwnCopy { offsets, records, damaged, segments: log.segments(), compacted_to }
    }
}

impl History {
    /// A copy has every record up to its end or, after compaction, each key's newest value. It may lack those that it
    /// reports as damaged.
    pub(super) fn check(&self, copy: &OwnCopy) -> Result<(), String> {
        if copy.offsets.start > self.truncated_to {
            return Err(format!("LOST: the log starts at {}", copy.offsets.start));
        }
        for (offset, update) in &copy.records {
            if self.updates.get(*offset as usize) != Some(update) {
                return Err(format!("WRONG: offset {offset} has {update:?}"));
            }
        }
        let mut expected = BTreeMap::new();
        let mut unknown = BTreeSet::new();
        for offset in copy.offsets.clone() {
            let (key, value) = &self.updates[offset as usize];
            expected.insert(key, value.as_str());
            if copy.damaged.iter().any(|damaged| damaged.contains(&offset)) {
                unknown.insert(key);
            } else if !self.is_compacted && !copy.records.contains_key(&offset) {
                return Err(format!("LOST: offset {offset} is missing"));
            }
        }
        for (key, value) in expected.into_iter().filter(|(key, _)| !unknown.contains(key)) {
            let newest = copy.records.values().rfind(|update| update.0 == *key);
            match newest.map_or("", |update| update.1.as_str()) {
                found if found == value => {}
                found if value.is_empty() => return Err(format!("BACK: {key} is {found:?} again")),
                found => return Err(format!("LOST: {key} is {found:?} instead of {value:?}")),
            }
        }
        Ok(())
    }
}
