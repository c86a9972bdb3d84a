//! Record fingerprints. After reconnecting, a stream compares its last record's fingerprint to detect a replaced log.

use std::hash::{DefaultHasher, Hash, Hasher};

use super::Refusal;
use super::attempt::AttemptFailure;
use crate::error::StableCode;
use crate::service::{Offset, Record};

/// Tells one record from another at the same offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RecordFingerprint {
    pub(super) offset: Offset,
    timestamp_us: Option<u64>,
    content: u64,
}

impl RecordFingerprint {
    pub(super) fn of(record: &Record) -> RecordFingerprint {
        let mut hasher = DefaultHasher::new();
        (&record.value, &record.key, record.term, record.record_type).hash(&mut hasher);
        for header in &record.headers {
            (&header.name, &header.value).hash(&mut hasher);
        }
        let content = hasher.finish();
        RecordFingerprint { offset: record.offset, timestamp_us: record.timestamp_us, content }
    }
}

/// Creates the error for a replaced log. It has the form of a rejection, since it follows from the server's responses,
/// and callers already handle rejections.
pub(super) fn log_replaced(address: &str, last: Offset, next: Option<u64>) -> AttemptFailure {
    let what = match next {
        Some(next) if next <= last.0 => {
            format!(
                "records up to {last} were read before, and now the log ends before offset {next}"
            )
        }
        _ => format!("record {last} is not the one that was read before"),
    };
    let mut numbers = vec![("offset".to_owned(), last.0)];
    numbers.extend(next.map(|next| ("next".to_owned(), next)));
    numbers.sort();
    AttemptFailure::Rejected(Refusal {
        code: StableCode::LogReplaced.to_string(),
        message: format!("{address} has another log by now, or lost its newest records: {what}"),
        hint: "check what the log holds now, then read again from the offset that you need"
            .to_owned(),
        numbers,
        ..Refusal::default()
    })
}
