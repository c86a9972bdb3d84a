//! Splits a line that is too long for one record into several, so that it doesn't end a service's pipe.

use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};

use super::decoding::DecodeOptions;
use crate::records::NewRecord;

const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The most bytes of a character in UTF-8.
const MAX_CHARACTER_BYTES: usize = 4;

/// Takes a long line part by part, and returns its records.
pub(crate) struct LineSplitter<'a> {
    pub(crate) max_record_bytes: u64,
    warn: &'a dyn Fn(&str),
    warned_at: Option<Instant>,
    /// The key and the headers of the line that has begun.
    begun: Option<NewRecord>,
    /// The bytes of that line which are in no record yet.
    rest: BytesMut,
}

impl<'a> LineSplitter<'a> {
    pub(crate) fn new(max_record_bytes: u64, warn: &'a dyn Fn(&str)) -> LineSplitter<'a> {
        LineSplitter { max_record_bytes, warn, warned_at: None, begun: None, rest: BytesMut::new() }
    }

    /// Whether a line has begun, and hasn't ended.
    pub(crate) const fn is_in_line(&self) -> bool {
        self.begun.is_some()
    }

    /// Takes the next part of a line, and returns the records that are full. The last part also gives the rest.
    pub(crate) fn take(
        &mut self,
        part: Bytes,
        is_last: bool,
        decoding: &DecodeOptions,
    ) -> Vec<NewRecord> {
        let blank = match self.begun.take() {
            Some(blank) => {
                self.rest.extend_from_slice(&part);
                blank
            }
            None => self.begin(part, decoding),
        };

        // If the flags' key and headers leave no room, the log rejects the first record.
        let room = self.max_record_bytes.saturating_sub(blank.content_bytes()).max(1) as usize;
        let mut values = Vec::new();
        while self.rest.len() > room {
            values.push(self.rest.split_to(end_of_characters(&self.rest, room)));
        }
        if is_last {
            values.push(std::mem::take(&mut self.rest));
        } else {
            self.begun = Some(blank.clone());
        }
        let record = |value: BytesMut| NewRecord { value: value.freeze(), ..blank.clone() };
        values.into_iter().map(record).collect()
    }

    /// Takes the first part, and returns a record with only the key and the headers that all of the line's get.
    fn begin(&mut self, part: Bytes, decoding: &DecodeOptions) -> NewRecord {
        if self.warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            self.warned_at = Some(Instant::now());
            (self.warn)(&format!(
                "a line is too long for a record of {} bytes, so it is stored as several; a higher \
                 --max-record-bytes keeps such lines whole",
                self.max_record_bytes
            ));
        }

        // With -K, so much may stand before the separator that it would leave little room for the value.
        let has_short_key = |record: &NewRecord| {
            record.content_bytes() - record.value.len() as u64 <= self.max_record_bytes / 2
        };
        let mut record = match decoding.decode(part.clone(), false) {
            Ok(Some(decoded)) if has_short_key(&decoded.record) => decoded.record,
            _ => NewRecord { value: part, ..decoding.defaults.clone() },
        };
        self.rest.extend_from_slice(&std::mem::take(&mut record.value));
        record
    }
}

/// Where to cut at most `room` bytes off a longer text, so that text in UTF-8 stays valid on both sides.
fn end_of_characters(text: &[u8], room: usize) -> usize {
    let continues_character = |at: &usize| text[*at] & 0xC0 == 0x80;
    let mut ends = (1..=room).rev().take(MAX_CHARACTER_BYTES);
    ends.find(|end| !continues_character(end)).unwrap_or(room)
}
