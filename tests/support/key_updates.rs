//! The model of a compacted log. Each record follows from its offset, so any client can append the next ones, with an
//! expected offset, and any reader can check what it gets.

use std::collections::BTreeMap;

pub(crate) const LOG: &str = "compacted";

/// Keys come and go with the offsets, so that nothing overwrites a deleted key that comes back.
pub(crate) fn key_at(offset: u64) -> String {
    format!("key{}", offset / 40 + (offset.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 61))
}

/// `None` deletes the key.
pub(crate) fn value_at(offset: u64) -> Option<String> {
    (offset % 3 != 1).then(|| format!("{offset:0100}"))
}

/// Checks that these offsets, keys and values of a log that ends at `end` have the newest value of each key.
pub(crate) fn check(
    records: impl IntoIterator<Item = (u64, String, Option<String>)>,
    end: u64,
) -> Result<(), String> {
    let found = newest(records);
    let expected = newest((0..end).map(|at| (at, key_at(at), value_at(at))));
    match found.keys().chain(expected.keys()).find(|key| found.get(*key) != expected.get(*key)) {
        Some(key) => Err(format!(
            "WRONG: before offset {end}, {key} is {:?} instead of {:?}",
            found.get(key),
            expected.get(key)
        )),
        None => Ok(()),
    }
}

fn newest(
    records: impl IntoIterator<Item = (u64, String, Option<String>)>,
) -> BTreeMap<String, (u64, String)> {
    let mut table = BTreeMap::new();
    for (offset, key, value) in records {
        _ = match value {
            Some(value) => table.insert(key, (offset, value)),
            None => table.remove(&key),
        };
    }
    table
}
