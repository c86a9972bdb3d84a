//! Counts what was appended, and describes it in messages.

use std::io;

use serde::Serialize;

use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::counted;
use crate::log::{Appended, Durability, Offset};

/// The count, offsets and durability of the records appended so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tally {
    pub(crate) records: u64,
    pub(crate) first_offset: Option<Offset>,
    pub(crate) last_offset: Option<Offset>,
    pub(crate) durability: Option<Durability>,
    /// The number of records whose timestamps were older than that of a record before them. They got the newer one.
    pub(crate) older: u64,
}

impl Tally {
    pub(crate) fn add(&mut self, appended: &Appended) {
        self.records += appended.last_offset.next().since(appended.first_offset);
        self.first_offset.get_or_insert(appended.first_offset);
        self.last_offset = Some(appended.last_offset);
        self.durability = Some(appended.durability);
    }

    /// The end of an error message: what was appended before the failure.
    pub(crate) fn describe(&self) -> String {
        match self.last_offset {
            None => "nothing was appended".into(),
            Some(last) if self.records == 1 => {
                format!("1 record was appended before, at offset {}", last.0)
            }
            Some(last) => format!(
                "{} records were appended before, the last at offset {}",
                self.records, last.0
            ),
        }
    }

    /// The failure if standard output can't be written to. It says what was appended, so that nobody appends it again.
    pub(crate) fn not_printed(&self, error: &io::Error) -> Failure {
        let message = format!("can't write to standard output: {error}; {}", self.describe());
        self.add_to(Failure::new(Exit::Failed, "io", message))
    }

    /// Adds the counts to a failure, for programs.
    pub(crate) fn add_to(&self, failure: Failure) -> Failure {
        failure
            .field("appended", self.records)
            .field("first_offset", self.first_offset.map(|offset| offset.0))
            .field("last_offset", self.last_offset.map(|offset| offset.0))
    }

    /// The summary, as one line.
    pub(crate) fn sentence(&self) -> String {
        let records = counted(self.records, "record");
        let (Some(first), Some(last), Some(durability)) =
            (self.first_offset, self.last_offset, self.durability)
        else {
            return format!("appended {records}");
        };
        let first = first.0;
        let last = last.0;
        let durability = durability.as_str();
        if self.records == 1 {
            format!("appended {records} at offset {first} ({durability})")
        } else {
            format!("appended {records} at offsets {first} to {last} ({durability})")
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
            "{older}, since times never go back in a log; to keep the times, sort the records by time and append them \
             to a log of their own"
        ))
    }

    /// The summary as JSON.
    pub(crate) fn document(&self) -> AppendDocument {
        AppendDocument {
            records: self.records,
            first_offset: self.first_offset.map(|offset| offset.0),
            last_offset: self.last_offset.map(|offset| offset.0),
            durability: self.durability.map(Durability::as_str),
            older_timestamps: (self.older > 0).then_some(self.older),
        }
    }
}

/// The JSON document that `append --output json` prints.
#[derive(Serialize)]
pub(crate) struct AppendDocument {
    records: u64,
    first_offset: Option<u64>,
    last_offset: Option<u64>,
    durability: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    older_timestamps: Option<u64>,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tally(parts: &[(u64, u64)]) -> Tally {
        let mut tally = Tally::default();
        for &(first, last) in parts {
            let first_offset = Offset(first);
            let last_offset = Offset(last);
            tally.add(&Appended { first_offset, last_offset, durability: Durability::Fsync });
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
