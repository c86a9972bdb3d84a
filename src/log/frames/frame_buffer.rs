//! Records as frames in one buffer. A server sends them like that to `read`, so that neither side builds each record.

use super::selection::Visitor;
use crate::log::format::frame::{self, Stamp};
use crate::log::format::pack::split_frame;
use crate::log::format::record::{NewRecord, RecordRef};

/// The buffer is zeroed in steps of this size, so that a few records don't pay for all of its capacity.
const STEP_BYTES: usize = 4 << 10;

/// Takes the records of a scan, within limits. It copies frames that are stored in a row, and encodes all others.
#[derive(Debug)]
pub(crate) struct FrameBuffer {
    /// The frames, and perhaps zeros after them.
    bytes: Vec<u8>,
    /// The length of the frames, with those that are admitted and yet to be copied.
    n_bytes: usize,
    max_records: usize,
    max_bytes: usize,
    pub(crate) n_records: usize,
    /// The size of the records' values, keys and headers.
    pub(crate) content_bytes: usize,
}

impl FrameBuffer {
    /// A buffer that takes its first record whatever the limits are.
    pub(crate) fn new(max_records: usize, max_bytes: usize) -> FrameBuffer {
        let bytes = Vec::with_capacity(max_bytes + STEP_BYTES);
        FrameBuffer { bytes, n_bytes: 0, max_records, max_bytes, n_records: 0, content_bytes: 0 }
    }

    pub(crate) fn into_frames(mut self) -> Vec<u8> {
        self.bytes.truncate(self.n_bytes);
        // The memory of a response counts by its length.
        if self.n_bytes < self.max_bytes / 2 {
            self.bytes.shrink_to_fit();
        }
        self.bytes
    }

    /// The record in the first of these frames, or `None` if that is malformed. Its checksum isn't compared.
    #[inline(always)]
    pub(crate) fn first_record(frames: &[u8]) -> Option<RecordRef<'_>> {
        frame::decode_with(split_frame(frames).ok()?.0, true).ok()
    }

    /// Counts a record if its frame, of at most `frame_bytes`, is within the limits.
    #[inline(always)]
    fn count(&mut self, record: &RecordRef<'_>, frame_bytes: usize) -> bool {
        let is_full =
            self.n_records >= self.max_records || self.n_bytes + frame_bytes > self.max_bytes;
        if is_full && self.n_records > 0 {
            return false;
        }
        self.n_records += 1;
        self.content_bytes += record.value.len() + record.key.map_or(0, <[u8]>::len);
        if !record.headers.is_empty() {
            let sizes = record.headers.iter().map(|(name, value)| name.len() + value.len());
            self.content_bytes += sizes.sum::<usize>();
        }
        true
    }
}

impl Visitor for FrameBuffer {
    #[inline(always)]
    fn take(&mut self, record: &RecordRef<'_>) -> bool {
        let RecordRef { value, key, offset, term, timestamp_us, record_type, .. } = *record;
        // The record of an uncompressed batch lists its headers, and that of a frame has them encoded.
        let headers = record.headers.as_listed();
        let listed = NewRecord { value, key, headers, timestamp_us, record_type };
        let max_bytes = listed.content_bytes() + frame::MAX_OVERHEAD_BYTES;
        let max_bytes = max_bytes as usize + record.headers.as_encoded().len();
        if !self.count(record, max_bytes) {
            return false;
        }
        let end = self.n_bytes + max_bytes;
        if end > self.bytes.len() {
            self.bytes.resize(end + STEP_BYTES, 0);
        }

        let stamp = Stamp { offset, term, timestamp_us, ..Stamp::default() };
        let out = &mut self.bytes[self.n_bytes..];
        self.n_bytes += if headers.is_empty() {
            frame::encode_again(out, record, &stamp)
        } else {
            frame::encode_into(out, &listed, &stamp)
        };
        true
    }

    fn copies_frames(&self) -> bool {
        true
    }

    #[inline(always)]
    fn admit(&mut self, record: &RecordRef<'_>) -> bool {
        let is_admitted = self.count(record, record.frame_bytes as usize);
        if is_admitted {
            self.n_bytes += record.frame_bytes as usize;
        }
        is_admitted
    }

    fn take_frames(&mut self, frames: &[u8]) {
        self.bytes.truncate(self.n_bytes - frames.len());
        self.bytes.extend_from_slice(frames);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::frames::selection::EveryRecord;
    use crate::log::{Append, Header, Log, LogConfig, NewRecord, Offset};

    #[test]
    fn the_frames_have_the_records_of_a_scan_up_to_a_limit() {
        let dir = tempfile::tempdir().unwrap();
        let log = Log::open(dir.path(), LogConfig::default()).unwrap();
        let headers = [Header::new("name", "value")];
        let keyed = NewRecord { headers: &headers, ..NewRecord::new(b"first").with_key(b"") };
        // A record without a value ends a run, so copied and encoded frames alternate.
        let [short, empty, long] = [&b"short"[..], b"", &[7; 40_000]].map(NewRecord::new);
        log.append(&Append::new(&[keyed, short, keyed, empty, short, long])).unwrap();

        for (max_records, max_bytes, n_taken) in
            [(9, 1 << 20, 6), (2, 1 << 20, 2), (9, 1000, 5), (9, 1, 1)]
        {
            let mut buffer = FrameBuffer::new(max_records, max_bytes);
            let mut scan = log.scan(Offset(0)).unwrap();
            scan.visit(Offset(6), None::<&EveryRecord>, &mut buffer).unwrap();
            assert_eq!(scan.position(), Offset(n_taken));

            let frames = buffer.into_frames();
            let mut rest = &frames[..];
            for offset in (0..n_taken).map(Offset) {
                let record = FrameBuffer::first_record(rest).unwrap();
                assert_eq!(record.to_record(), log.read(offset).unwrap());
                rest = &rest[record.frame_bytes as usize..];
            }
            assert!(rest.is_empty());
        }
    }
}
