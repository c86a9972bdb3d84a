//! Counts what was appended, and describes it in messages.

use std::collections::BTreeMap;
use std::io;

use serde::Serialize;

use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{counted, is_zero};
use crate::error::StableCode;
use crate::log::{Appended, Durability, Offset};

/// A message names the records of this many partitions. JSON has all of them.
const MAX_DESCRIBED: usize = 20;

/// The count, offsets and durability of the records appended so far.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tally {
    pub(crate) is_of_topic: bool,
    pub(crate) records: u64,
    /// The partitions that have got records. A log has only partition 0.
    partitions: BTreeMap<u32, PartitionTally>,
    durability: Option<Durability>,
    /// The number of records whose timestamps were older than that of a record before them. They got the newer one.
    pub(crate) older: u64,
    /// The number of records that retention may remove at once.
    pub(crate) expired: u64,
}

/// The records that were appended to one partition. Other writers may have appended between them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
struct PartitionTally {
    partition: u32,
    records: u64,
    first_offset: u64,
    last_offset: u64,
}

impl Tally {
    pub(crate) fn add(&mut self, partition: u32, appended: &Appended) {
        let Offset(first_offset) = appended.first_offset;
        let Offset(last_offset) = appended.last_offset;
        let new = PartitionTally { partition, records: 0, first_offset, last_offset };
        let tally = self.partitions.entry(partition).or_insert(new);
        tally.records += last_offset + 1 - first_offset;
        tally.last_offset = last_offset;
        self.records += last_offset + 1 - first_offset;
        self.durability = Some(appended.durability);
    }

    /// The offset of the last record that was appended to a log. `None` for a topic.
    pub(crate) fn last_offset(&self) -> Option<Offset> {
        self.partitions.get(&0).filter(|_| !self.is_of_topic).map(|log| Offset(log.last_offset))
    }

    /// The end of an error message: what was appended before the failure.
    pub(crate) fn describe(&self) -> String {
        let verb = if self.records == 1 { "was" } else { "were" };
        let appended = format!("{} {verb} appended", counted(self.records, "record"));
        match self.last_offset() {
            _ if self.records == 0 => "nothing was appended".into(),
            Some(last) if self.records == 1 => format!("{appended} before, at offset {last}"),
            Some(last) => format!("{appended} before, the last at offset {last}"),
            None => format!("in all, {appended}: {}", self.describe_partitions()),
        }
    }

    fn describe_partitions(&self) -> String {
        let describe = |&PartitionTally { partition, records, last_offset, .. }| {
            format!("{records} to partition {partition} (up to offset {last_offset})")
        };
        let mut parts = Vec::from_iter(self.partitions.values().take(MAX_DESCRIBED).map(describe));
        if self.partitions.len() > MAX_DESCRIBED {
            parts.push("and the rest to further partitions, which --output json lists".to_owned());
        }
        parts.join(", ")
    }

    /// The failure if standard output can't be written to. It says what was appended, so that nobody appends it again.
    pub(crate) fn not_printed(&self, error: &io::Error) -> Failure {
        let message = format!("can't write to standard output: {error}; {}", self.describe());
        self.add_to(Failure::new(StableCode::Io, message))
    }

    /// Adds the counts to a failure, for programs.
    pub(crate) fn add_to(&self, failure: Failure) -> Failure {
        let mut failure = failure.field("appended", self.records);
        if let Ok(serde_json::Value::Object(places)) = serde_json::to_value(self.places()) {
            failure.fields.extend(places);
        }
        failure
    }

    /// The summary, as one line.
    pub(crate) fn sentence(&self) -> String {
        let records = counted(self.records, "record");
        let (Some(only), Some(durability)) = (self.partitions.values().next(), self.durability)
        else {
            return format!("appended {records}");
        };
        let durability = durability.as_str();
        let n_partitions = self.partitions.len();
        if n_partitions > 1 {
            return format!("appended {records} to {n_partitions} partitions ({durability})");
        }
        let PartitionTally { partition, first_offset: first, last_offset: last, .. } = only;
        let place =
            if self.is_of_topic { format!(" to partition {partition}") } else { String::new() };
        if self.records == 1 {
            format!("appended {records}{place} at offset {first} ({durability})")
        } else {
            format!("appended {records}{place} at offsets {first} to {last} ({durability})")
        }
    }

    /// The note about records whose timestamps were replaced, if there are any.
    pub(crate) fn note_of_times(&self) -> Option<String> {
        let older = match self.older {
            0 => return None,
            1 => "1 record is older than one before it and got its time".to_owned(),
            n_records => {
                format!("{n_records} records are older than one before them and got its time")
            }
        };
        Some(format!(
            "{older}, since times never go back in a log. A record with room for it keeps its own time as \
             created_ms, by which a search finds it; retention and cursors go by the stored time"
        ))
    }

    /// The summary as JSON.
    pub(crate) fn document(&self) -> AppendDocument {
        AppendDocument {
            records: self.records,
            places: self.places(),
            durability: self.durability.map(Durability::as_str),
            older_timestamps: self.older,
            expired: self.expired,
        }
    }

    fn places(&self) -> Places {
        if self.is_of_topic {
            return Places::Topic { partitions: self.partitions.values().copied().collect() };
        }
        let log = self.partitions.get(&0);
        Places::Log {
            first_offset: log.map(|log| log.first_offset),
            last_offset: log.map(|log| log.last_offset),
        }
    }
}

/// The JSON document that `append --output json` prints.
#[derive(Serialize)]
pub(crate) struct AppendDocument {
    records: u64,
    #[serde(flatten)]
    places: Places,
    durability: Option<&'static str>,
    #[serde(skip_serializing_if = "is_zero")]
    older_timestamps: u64,
    #[serde(skip_serializing_if = "is_zero")]
    expired: u64,
}

/// The fields that say where the records are.
#[derive(Serialize)]
#[serde(untagged)]
enum Places {
    Log { first_offset: Option<u64>, last_offset: Option<u64> },
    Topic { partitions: Vec<PartitionTally> },
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tally(parts: &[(u64, u64)]) -> Tally {
        let mut tally = Tally::default();
        for &(first, last) in parts {
            let first_offset = Offset(first);
            let last_offset = Offset(last);
            tally.add(0, &Appended { first_offset, last_offset, durability: Durability::Fsync });
        }
        tally
    }

    #[test]
    fn sentences_for_none_one_and_many() {
        assert_eq!(tally(&[]).sentence(), "appended 0 records");
        assert_eq!(tally(&[(0, 0)]).sentence(), "appended 1 record at offset 0 (fsync)");
        assert_eq!(
            tally(&[(0, 999), (1000, 1999)]).sentence(),
            "appended 2000 records at offsets 0 to 1999 (fsync)"
        );
    }

    #[test]
    fn the_document_has_null_where_nothing_was_appended() {
        let text = |tally: Tally| serde_json::to_string(&tally.document()).expect("JSON");
        assert_eq!(
            text(tally(&[])),
            r#"{"records":0,"first_offset":null,"last_offset":null,"durability":null}"#
        );
        assert_eq!(
            text(tally(&[(5, 7)])),
            r#"{"records":3,"first_offset":5,"last_offset":7,"durability":"fsync"}"#
        );
    }
}
