//! The data of a block in columns, which decodes to the frames of its records, byte for byte.
//! `docs/internals/format-packs.md` specifies it.
//!
//! Offsets, times and checksums between the values would make a log two to four times the size of its compressed
//! text. So the values are compressed on their own, as lines, and a search or a plain read needs nothing else.
//!
//! Invariants
//! - Frames are returned only if their checksums are those that the records got at their append.
//! - Neither of the two parts decodes to more bytes than the frames have.

#[cfg(all(test, feature = "zstd"))]
mod tests;

use std::ops::Range;

use super::checksum;
use super::compression::{self, Effort};
use super::frame::{self, MAX_OVERHEAD_BYTES, MIN_FRAME_BYTES, Stamp};
use super::pack::{BlockHeader, split_frame};
use super::protobuf::{Fields, put_varint};
use super::record::{RecordRef, TYPE_LOST};
use super::reserved_headers::CREATED_MS;
use crate::log::types::{CorruptReason, Offset};

const MALFORMED: CorruptReason = CorruptReason::Malformed("a block whose columns don't fit");

/// The columns of numbers: the value's length, offset, term, type, timestamp, `unsynced`, and the rest's length.
const N_COLUMNS: usize = 7;

/// The data of a block, still compressed.
#[derive(Clone, Copy, Debug)]
pub(in crate::log) struct Columns<'a> {
    header: &'a BlockHeader,
    /// Whether every record is [ordinary](is_ordinary).
    pub(in crate::log) are_ordinary: bool,
    /// The checksum of the frames' checksums.
    of_checksums: u32,
    values: ColumnPart<'a>,
    fields: ColumnPart<'a>,
}

/// A zstd frame, with the length and the checksum of its content.
#[derive(Clone, Copy, Debug)]
pub(in crate::log) struct ColumnPart<'a> {
    n_bytes: usize,
    checksum: u32,
    compressed: &'a [u8],
}

/// The numbers of a record, which are stored as their differences from those of the record before it.
#[derive(Clone, Copy, Default)]
struct Numbers {
    offset: u64,
    term: u64,
    timestamp_us: u64,
    unsynced: u64,
}

/// Whether every reader sees a record: it is no tombstone, and belongs to no transaction.
pub(in crate::log) fn is_ordinary(record: &RecordRef<'_>) -> bool {
    record.record_type != TYPE_LOST && record.transaction() == 0
}

/// The data of a block with these verified frames. `None` if columns can't hold them, as when a frame of the Go
/// original has no timestamp or no checksum.
pub(in crate::log) fn encode(frames: &[u8], effort: Effort) -> Option<Vec<u8>> {
    let mut values = Vec::with_capacity(frames.len());
    let mut columns: [Vec<u8>; N_COLUMNS] = Default::default();
    let mut rests = Vec::new();
    let mut checksums = Vec::new();
    let mut are_ordinary = true;

    let mut last = Numbers::default();
    let mut remaining = frames;
    while !remaining.is_empty() {
        let bytes;
        (bytes, remaining) = split_frame(remaining).ok()?;
        let record = frame::decode_with(bytes, true).ok()?;
        checksums.push(record.checksum?.to_le_bytes());
        are_ordinary &= is_ordinary(&record);
        values.extend_from_slice(record.value);
        values.push(b'\n');
        let rest = frame::rest_of(bytes, &record);
        rests.extend_from_slice(rest);

        let own = Numbers {
            offset: record.offset.0,
            term: record.term,
            timestamp_us: record.timestamp_us?,
            unsynced: record.unsynced.into(),
        };
        let [lengths, offsets, terms, types, times, unsynced, rest_lengths] = &mut columns;
        put_varint(lengths, record.value.len() as u64);
        put_varint(offsets, own.offset.wrapping_sub(last.offset));
        put_varint(terms, own.term.wrapping_sub(last.term));
        put_varint(types, record.record_type.into());
        put_varint(times, own.timestamp_us.wrapping_sub(last.timestamp_us));
        put_varint(unsynced, if own.unsynced == last.unsynced + 1 { 0 } else { own.unsynced + 1 });
        put_varint(rest_lengths, rest.len() as u64);
        last = own;
    }

    // The line feeds say where the values end, unless a value has one of its own.
    if memchr::memchr_iter(b'\n', &values).count() == checksums.len() {
        columns[0].clear();
    }
    let mut fields = Vec::new();
    for column in &columns {
        put_varint(&mut fields, column.len() as u64);
        fields.extend_from_slice(column);
    }
    fields.extend_from_slice(&rests);
    if fields.len() > frames.len() {
        return None;
    }

    let mut data = vec![u8::from(are_ordinary)];
    data.extend(checksum::of(checksums.as_flattened()).to_le_bytes());
    ColumnPart::write(&mut data, &values, effort)?;
    ColumnPart::write(&mut data, &fields, effort)?;
    Some(data)
}

impl<'a> Columns<'a> {
    /// Finds the parts in the data of a block, and decompresses nothing.
    pub(in crate::log) fn parse(
        header: &'a BlockHeader,
        data: &'a [u8],
    ) -> Result<Columns<'a>, CorruptReason> {
        let mut data = Fields { rest: data };
        let [flag] = data.fixed::<1>()?;
        let columns = Columns {
            header,
            are_ordinary: flag == 1,
            of_checksums: u32::from_le_bytes(data.fixed()?),
            values: ColumnPart::read(&mut data, header.decoded_bytes)?,
            fields: ColumnPart::read(&mut data, header.decoded_bytes)?,
        };
        let is_possible = flag <= 1
            && data.rest.is_empty()
            && header.n_records <= header.decoded_bytes / MIN_FRAME_BYTES;
        if is_possible { Ok(columns) } else { Err(MALFORMED) }
    }

    /// The values of all records, each followed by a line feed.
    pub(in crate::log) fn values(&self) -> Result<Vec<u8>, CorruptReason> {
        self.values.decompress()
    }

    /// The other fields of all records. Each key and each header is in there unchanged.
    pub(in crate::log) fn fields(&self) -> Result<Vec<u8>, CorruptReason> {
        self.fields.decompress()
    }

    /// The oldest own time, in microseconds. `None` if a record may be late, so that only its frame can tell.
    pub(in crate::log) fn oldest_own_time(&self) -> Option<u64> {
        let fields = self.fields().ok()?;
        if memchr::memmem::find(&fields, CREATED_MS.as_bytes()).is_some() {
            return None;
        }
        let [_, _, _, _, mut times, _, _] = Rows::new(&[], &fields).ok()?.columns;
        times.varint().ok()
    }

    /// The frames of all records, back to back.
    pub(in crate::log) fn frames(&self) -> Result<Vec<u8>, CorruptReason> {
        let values = self.values()?;
        let fields = self.fields()?;
        let mut rows = Rows::new(&values, &fields)?;

        let n_bytes = self.header.decoded_bytes as usize;
        let mut frames = vec![0; n_bytes + MAX_OVERHEAD_BYTES as usize];
        let mut checksums = Vec::with_capacity(self.header.n_records as usize);
        let mut end = 0;
        for _ in 0..self.header.n_records {
            let row = rows.next_row()?;
            if end + row.content_bytes() > n_bytes {
                return Err(MALFORMED);
            }
            end += row.encode_into(&mut frames[end..]);
            checksums.push(*frames[..end].last_chunk::<4>().ok_or(MALFORMED)?);
        }

        if !rows.is_used_up() || end != n_bytes {
            return Err(MALFORMED);
        }
        check(checksums.as_flattened(), self.of_checksums)?;
        frames.truncate(end);
        Ok(frames)
    }

    /// Decodes only the records for which `is_wanted` accepts the place of the line in `values`, which is the result of
    /// [`Columns::values`]. Passes them to `take`, for as long as that returns `true`.
    pub(in crate::log) fn visit(
        &self,
        values: &[u8],
        mut is_wanted: impl FnMut(Range<usize>) -> bool,
        mut take: impl FnMut(&RecordRef<'_>) -> bool,
    ) -> Result<(), CorruptReason> {
        let fields = self.fields()?;
        let mut rows = Rows::new(values, &fields)?;
        let mut allowed = self.header.offsets.clone();
        let mut start = 0;
        let mut buffer = Vec::new();
        for _ in 0..self.header.n_records {
            let row = rows.next_row()?;
            if !allowed.contains(&row.stamp.offset) {
                return Err(CorruptReason::WrongOffset { found: row.stamp.offset });
            }
            allowed.start = row.stamp.offset.next();

            let line = start..start + row.value.len() + 1;
            start = line.end;
            if is_wanted(line) {
                let max_bytes = row.content_bytes() + MAX_OVERHEAD_BYTES as usize;
                buffer.resize(max_bytes.max(buffer.len()), 0);
                let n_bytes = row.encode_into(&mut buffer);
                if !take(&frame::decode_with(&buffer[..n_bytes], true)?) {
                    return Ok(());
                }
            }
        }
        if rows.is_used_up() { Ok(()) } else { Err(MALFORMED) }
    }
}

/// Reads the decompressed parts of a block, one record after the other.
struct Rows<'a> {
    values: &'a [u8],
    columns: [Fields<'a>; N_COLUMNS],
    rests: &'a [u8],
    has_lengths: bool,
    last: Numbers,
}

/// All that the frame of a record has, except its checksum.
struct Row<'a> {
    value: &'a [u8],
    record_type: u32,
    stamp: Stamp,
    rest: &'a [u8],
}

impl<'a> Rows<'a> {
    fn new(values: &'a [u8], fields: &'a [u8]) -> Result<Rows<'a>, CorruptReason> {
        let mut fields = Fields { rest: fields };
        let mut columns = [(); N_COLUMNS].map(|()| Fields { rest: &[] });
        for column in &mut columns {
            column.rest = fields.bytes()?;
        }
        let has_lengths = !columns[0].rest.is_empty();
        Ok(Rows { values, columns, rests: fields.rest, has_lengths, last: Numbers::default() })
    }

    #[inline(always)]
    fn next_row(&mut self) -> Result<Row<'a>, CorruptReason> {
        let [lengths, offsets, terms, types, times, unsynced, rest_lengths] = &mut self.columns;
        let value_bytes = if self.has_lengths {
            lengths.varint()?
        } else {
            memchr::memchr(b'\n', self.values).ok_or(MALFORMED)? as u64
        };
        let value = split_off(&mut self.values, value_bytes)?;
        self.values = self.values.strip_prefix(b"\n").ok_or(MALFORMED)?;
        let rest = split_off(&mut self.rests, rest_lengths.varint()?)?;

        let last = self.last;
        self.last = Numbers {
            offset: last.offset.wrapping_add(offsets.varint()?),
            term: last.term.wrapping_add(terms.varint()?),
            timestamp_us: last.timestamp_us.wrapping_add(times.varint()?),
            unsynced: unsynced.varint()?.checked_sub(1).unwrap_or(last.unsynced + 1),
        };
        let stamp = Stamp {
            offset: Offset(self.last.offset),
            term: self.last.term,
            timestamp_us: Some(self.last.timestamp_us),
            unsynced: u32::try_from(self.last.unsynced).map_err(|_| MALFORMED)?,
            ..Stamp::default()
        };
        let record_type = u32::try_from(types.varint()?).map_err(|_| MALFORMED)?;
        Ok(Row { value, record_type, stamp, rest })
    }

    fn is_used_up(&self) -> bool {
        self.values.is_empty()
            && self.rests.is_empty()
            && self.columns.iter().all(|column| column.rest.is_empty())
    }
}

impl Row<'_> {
    const fn content_bytes(&self) -> usize {
        self.value.len() + self.rest.len()
    }

    /// Writes the frame, and returns its length. `out` needs [`MAX_OVERHEAD_BYTES`] more than the content.
    #[inline(always)]
    fn encode_into(&self, out: &mut [u8]) -> usize {
        frame::encode_with_rest(out, self.value, self.record_type, &self.stamp, self.rest)
    }
}

impl<'a> ColumnPart<'a> {
    /// `None` in a build that can't compress.
    pub(in crate::log) fn write(data: &mut Vec<u8>, content: &[u8], effort: Effort) -> Option<()> {
        let compressed = compression::compress_block(content, effort)?;
        put_varint(data, content.len() as u64);
        data.extend(checksum::of(content).to_le_bytes());
        put_varint(data, compressed.len() as u64);
        data.extend_from_slice(&compressed);
        Some(())
    }

    fn read(data: &mut Fields<'a>, max_bytes: u64) -> Result<ColumnPart<'a>, CorruptReason> {
        let n_bytes = data.varint()?;
        if n_bytes > max_bytes {
            return Err(MALFORMED);
        }
        let checksum = u32::from_le_bytes(data.fixed()?);
        Ok(ColumnPart { n_bytes: n_bytes as usize, checksum, compressed: data.bytes()? })
    }

    fn decompress(&self) -> Result<Vec<u8>, CorruptReason> {
        let content = compression::decompress(self.compressed, self.n_bytes)?;
        check(&content, self.checksum).map(|()| content)
    }
}

fn check(bytes: &[u8], stored: u32) -> Result<(), CorruptReason> {
    let computed = checksum::of(bytes);
    if computed == stored { Ok(()) } else { Err(CorruptReason::Checksum { stored, computed }) }
}

/// Splits the first `n_bytes` off `bytes`.
#[inline(always)]
fn split_off<'a>(bytes: &mut &'a [u8], n_bytes: u64) -> Result<&'a [u8], CorruptReason> {
    let n_bytes = usize::try_from(n_bytes).map_err(|_| MALFORMED)?;
    bytes.split_off(..n_bytes).ok_or(MALFORMED)
}
