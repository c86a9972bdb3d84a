//! All records that the cluster has had. They are read before nodes may remove them, so that they can still be
//! compared with what clients were told.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::cluster::get;
use crate::history::Records;
use crate::network::NAMES;

/// A record as a node returns it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Record {
    time: String,
    pub(crate) value: Vec<u8>,
}

/// Records without a gap, from the first offset on.
#[derive(Debug, Default)]
pub(crate) struct Archive(BTreeMap<u64, Record>);

impl Archive {
    /// The offset after the last record.
    pub(crate) fn end(&self) -> u64 {
        self.0.last_key_value().map_or(0, |(last, _)| last + 1)
    }

    /// Adds the records that a node has behind those that are known.
    pub(crate) fn read_on(&mut self, server: usize) -> Result<(), String> {
        loop {
            let end = self.end();
            self.0.extend(page(server, end)?);
            if self.end() == end {
                return Ok(());
            }
        }
    }

    /// Checks that a node still has these records with their times, from its lowest offset on, and no other ones.
    pub(crate) fn compare(&self, server: usize) -> Result<(), String> {
        let name = NAMES[server];
        let lowest = get(server, "/v1/log")?["lowest_offset"].as_u64().ok_or("no lowest offset")?;
        let mut next = lowest;
        let end = self.end();
        loop {
            let records = page(server, next)?;
            for (offset, record) in &records {
                let known = self.0.get(offset);
                if known != Some(record) {
                    return Err(format!(
                        "DIFFERENT: at offset {offset} {name} has {record:?}, another server {known:?}"
                    ));
                }
            }
            match records.last() {
                Some((last, _)) => next = last + 1,
                None if next == end => return Ok(()),
                None => {
                    return Err(format!("DIFFERENT: {name} ends at offset {next}, not at {end}"));
                }
            }
        }
    }

    pub(crate) fn into_records(self) -> Records {
        self.0.into_iter().map(|(offset, record)| (offset, record.value)).collect()
    }
}

fn page(server: usize, offset: u64) -> Result<Vec<(u64, Record)>, String> {
    Ok(records_of(&get(server, &format!("/v1/records?offset={offset}&limit=10000"))?))
}

/// The records of a page by their offsets.
pub(crate) fn records_of(page: &Value) -> Vec<(u64, Record)> {
    let record = |record: &Value| {
        let time = record["timestamp"].as_str()?.to_owned();
        let value = record["text"].as_str()?.as_bytes().to_vec();
        Some((record["offset"].as_u64()?, Record { time, value }))
    };
    page["records"].as_array().into_iter().flatten().filter_map(record).collect()
}
