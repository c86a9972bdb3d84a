//! The file `outcomes` in a log's directory. `docs/internals/format-transactions.md` specifies its bytes.

use std::iter;
use std::path::PathBuf;

use super::numbers::Numbers;
use super::outcomes::{AbortedRange, Outcomes};
use crate::log::format::item::{self, FileKind};
use crate::log::format::message::{DecodeError, MALFORMED, MessageReader, MessageWriter};
use crate::log::format::protobuf::{Fields, put_varint};
use crate::log::system::dir::LogDir;
use crate::log::types::{LogError, Offset};

const KIND: FileKind = FileKind::Outcomes;

/// The name of the file.
pub(crate) const OUTCOMES_FILE: &str = KIND.name();

impl Outcomes {
    pub(crate) fn encode(&self) -> Result<Vec<u8>, LogError> {
        item::encode(KIND, |message| {
            message.message(3, |message| write_numbers(message, &self.numbers));
            message.bytes(4, &encode_ranges(&self.saved));
            message.number(5, self.complete_from.0);
            message.number(6, self.complete_from_number);
            message.number(7, self.is_backup.into());
            message.number(8, self.deleted_to.0);
        })
    }

    /// `None` if the bytes are damaged, or of a newer version.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Outcomes> {
        Outcomes::try_decode(bytes).ok()
    }

    /// Like [`Outcomes::decode`], but tells damage from a newer format.
    pub(in crate::log) fn try_decode(bytes: &[u8]) -> Result<Outcomes, DecodeError> {
        item::decode_single(KIND, bytes, |message| {
            Ok(Outcomes {
                numbers: message.message(3, read_numbers)?.ok_or(MALFORMED)?,
                saved: decode_ranges(message.bytes(4)?.ok_or(MALFORMED)?).ok_or(MALFORMED)?.into(),
                complete_from: Offset(message.number(5)?),
                complete_from_number: message.number(6)?,
                is_backup: message.flag(7)?,
                deleted_to: Offset(message.number(8)?),
            })
        })
    }

    /// Reads a log's file. Returns `None` if there is none.
    pub(in crate::log) fn load(dir: &LogDir) -> Result<Option<Outcomes>, LogError> {
        let path = path_in(dir);
        // A longer file is damaged, which one more byte is enough to show.
        let max_bytes = item::MAX_BYTES as u64 + 1;
        let Some(bytes) = dir.read_if_there(&path, max_bytes)? else { return Ok(None) };
        Outcomes::try_decode(&bytes).map(Some).map_err(|error| match error {
            DecodeError::Newer => LogError::NewerFormat { path },
            DecodeError::Damage(reason) => LogError::OutcomesDamaged { path, reason },
        })
    }

    /// Makes a log's file say that the records below `deleted_to` are deleted, unless it says so already. Nobody else
    /// may save the file meanwhile.
    pub(in crate::log) fn save_deleted_to(
        dir: &LogDir,
        deleted_to: Offset,
    ) -> Result<(), LogError> {
        if deleted_to == Offset(0) {
            return Ok(());
        }
        let file = Outcomes::load(dir)?.unwrap_or_default();
        if file.deleted_to >= deleted_to {
            return Ok(());
        }
        Outcomes { deleted_to, ..file }.save(dir)
    }

    /// Replaces a log's file, atomically and durably.
    pub(in crate::log) fn save(&self, dir: &LogDir) -> Result<(), LogError> {
        dir.write_file(&path_in(dir), &self.encode()?)
    }
}

fn path_in(dir: &LogDir) -> PathBuf {
    dir.path.join(OUTCOMES_FILE)
}

/// Encodes each range as three varints, which are differences and therefore short: the numbers between it and the
/// range before it, its length minus one, and the change of the end in zigzag encoding.
fn encode_ranges(ranges: &[AbortedRange]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(3 * ranges.len());
    let mut before = AbortedRange { first: 0, last: 0, end: Offset(0) };
    for range in ranges {
        let change = range.end.0.wrapping_sub(before.end.0).cast_signed();
        put_varint(&mut bytes, range.first - before.last - 1);
        put_varint(&mut bytes, range.last - range.first);
        put_varint(&mut bytes, (change << 1 ^ change >> 63).cast_unsigned());
        before = *range;
    }
    bytes
}

fn decode_ranges(bytes: &[u8]) -> Option<Vec<AbortedRange>> {
    let mut fields = Fields { rest: bytes };
    let mut ranges = Vec::new();
    let mut before = AbortedRange { first: 0, last: 0, end: Offset(0) };
    while !fields.rest.is_empty() {
        let first = before.last.checked_add(fields.varint().ok()?)?.checked_add(1)?;
        let last = first.checked_add(fields.varint().ok()?)?;
        let zigzag = fields.varint().ok()?;
        let change = zigzag >> 1 ^ (zigzag & 1).wrapping_neg();
        before = AbortedRange { first, last, end: Offset(before.end.0.wrapping_add(change)) };
        ranges.push(before);
    }
    Some(ranges)
}

/// Writes the numbers of a log, for its file or for the catalog.
pub(in crate::log) fn write_numbers(message: &mut MessageWriter, numbers: &Numbers) {
    message.number(1, numbers.next());
    message.repeated(2, numbers.open(), |message, (number, end)| {
        message.number(1, number);
        message.number(2, end.0);
    });
    numbers.unsaved_aborts().for_each(|number| message.number(3, number));
    message.number(4, numbers.n_aborts());
}

pub(in crate::log) fn read_numbers(
    message: &mut MessageReader<'_>,
) -> Result<Numbers, DecodeError> {
    let next = message.number(1)?;
    let open = message.repeated(2, |open| Ok((open.number(1)?, Offset(open.number(2)?))))?;
    let unsaved: Vec<_> =
        iter::from_fn(|| message.optional_number(3).transpose()).collect::<Result<_, _>>()?;
    let n_aborts = message.number(4)?;
    let is_valid = next > 0
        && open.is_sorted_by(|one, later| one.0 < later.0)
        && open.iter().all(|(number, _)| (1..next).contains(number))
        && unsaved.is_sorted_by(|one, later| one < later)
        && !unsaved.contains(&0);
    is_valid.then(|| Numbers::new(next, open, unsaved, n_aborts)).ok_or(MALFORMED)
}
