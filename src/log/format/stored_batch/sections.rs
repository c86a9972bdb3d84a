//! Divides the records of an uncompressed batch into *sections*, each of which can be verified and parsed without the
//! others. A single read thus verifies about 8 KiB of the batch instead of a megabyte.
//!
//! The table has an entry for the end of each section. The checksum in an entry covers all records up to there, so the
//! last one also yields the checksum of the frame, without another pass over the records.

use super::kafka_records::RecordBoundary;
use crate::log::format::checksum::{self, splicing};
use crate::log::types::CorruptReason;

/// A section ends with the record that reaches this size.
pub(in crate::log) const SECTION_BYTES: usize = 8 << 10;

pub(super) const ENTRY_BYTES: usize = 20;

/// The end of a section. The default is the start of the first one.
#[derive(Clone, Copy, Debug, Default)]
struct SectionEnd {
    place: RecordBoundary,
    /// The checksum of all records before `place`.
    checksum: u32,
}

impl SectionEnd {
    fn decode(bytes: &[u8; ENTRY_BYTES]) -> SectionEnd {
        let (words, _) = bytes.as_chunks::<4>();
        let word = |number: usize| u32::from_be_bytes(words[number]);
        let place = RecordBoundary {
            position: word(0) as usize,
            n_records: word(1).into(),
            max_timestamp_ms: (u64::from(word(2)) << 32) | u64::from(word(3)),
        };
        SectionEnd { place, checksum: word(4) }
    }

    fn encode(&self, table: &mut Vec<u8>) {
        table.extend_from_slice(&(self.place.position as u32).to_be_bytes());
        table.extend_from_slice(&(self.place.n_records as u32).to_be_bytes());
        table.extend_from_slice(&self.place.max_timestamp_ms.to_be_bytes());
        table.extend_from_slice(&self.checksum.to_be_bytes());
    }
}

/// The sections of a stored batch. A compressed batch has none.
#[derive(Clone, Copy, Debug)]
pub(in crate::log) struct Sections<'a> {
    pub(super) table: &'a [u8],
}

impl Sections<'_> {
    /// Whether the sections follow each other, and together have this many bytes and records.
    pub(super) fn cover(self, n_bytes: usize, n_records: u64) -> bool {
        let (entries, rest) = self.table.as_chunks::<ENTRY_BYTES>();
        let mut start = RecordBoundary::default();
        for end in entries.iter().map(|entry| SectionEnd::decode(entry).place) {
            if end.position <= start.position || end.n_records <= start.n_records {
                return false;
            }
            start = end;
        }
        rest.is_empty() && start.position == n_bytes && start.n_records == n_records
    }

    /// The checksum of `head` and then all records. `None` if there are no sections.
    pub(super) fn checksum_after(self, head: &[u8]) -> Option<u32> {
        let last = SectionEnd::decode(self.table.last_chunk()?);
        Some(splicing::with_other_head(last.checksum, &[], head, last.place.position))
    }

    /// The section of the record that has this number in the batch.
    pub(super) fn holding(self, number: u64) -> Option<Section> {
        let (entries, _) = self.table.as_chunks::<ENTRY_BYTES>();
        let n_before =
            entries.partition_point(|it| SectionEnd::decode(it).place.n_records <= number);
        let start = entries[..n_before].last().map(SectionEnd::decode).unwrap_or_default();
        let end = SectionEnd::decode(entries.get(n_before)?);
        Some(Section {
            start: start.place,
            end: end.place,
            start_checksum: start.checksum,
            end_checksum: end.checksum,
        })
    }
}

/// One section of an uncompressed batch.
pub(in crate::log) struct Section {
    pub(in crate::log) start: RecordBoundary,
    pub(in crate::log) end: RecordBoundary,
    start_checksum: u32,
    end_checksum: u32,
}

impl Section {
    pub(in crate::log) const fn n_bytes(&self) -> usize {
        self.end.position - self.start.position
    }

    pub(in crate::log) fn verify(&self, bytes: &[u8]) -> Result<(), CorruptReason> {
        let stored = self.end_checksum;
        let computed = checksum::extend(self.start_checksum, bytes);
        if computed == stored { Ok(()) } else { Err(CorruptReason::Checksum { stored, computed }) }
    }
}

/// Whether the section that begins at `start` ends at `place`, in a batch whose records take `plain_bytes`.
#[inline]
pub(super) const fn ends_section(
    start: RecordBoundary,
    place: RecordBoundary,
    plain_bytes: usize,
) -> bool {
    place.position - start.position >= SECTION_BYTES || place.position == plain_bytes
}

/// Builds the table while the records of an uncompressed batch are parsed.
#[derive(Default)]
pub(super) struct SectionWriter {
    pub(super) table: Vec<u8>,
    last: SectionEnd,
}

impl SectionWriter {
    /// Notes that one of the records in `plain` ends at `place`.
    #[inline]
    pub(super) fn note(&mut self, plain: &[u8], place: RecordBoundary) {
        if ends_section(self.last.place, place, plain.len()) {
            let section = &plain[self.last.place.position..place.position];
            self.last =
                SectionEnd { place, checksum: checksum::extend(self.last.checksum, section) };
            self.last.encode(&mut self.table);
        }
    }
}
