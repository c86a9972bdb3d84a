//! Rewrites a segment without its oldest records, so that a copy of Kafka can begin at any offset.

use super::new_pack::NewPack;
use crate::log::format::pack::{ONLY_GAPS, PackHead};
use crate::log::segment::pack::writer::PackLayout;
use crate::log::segment::{Item, Segment};
use crate::log::system::dir::LogDir;
use crate::log::types::{LogError, Offset};

/// Writes the records of a sealed segment from `start` on into a new pack. That begins at `base`, which is at most
/// `start`, and ends where the segment does.
pub(in crate::log) fn write(
    dir: &LogDir,
    input: &Segment,
    base: Offset,
    start: Offset,
    layout: PackLayout,
    now_us: u64,
) -> Result<NewPack, LogError> {
    let old = input.pack.as_deref().copied().unwrap_or_default();
    let compacted_to = old.compacted_to.max(ONLY_GAPS);
    let head = PackHead { base, written_us: now_us, compacted_to, count: None, ..old };
    let mut new = NewPack::create(dir, head, layout)?;
    new.writer.inherit(input.counted_bytes());

    input.for_each_frame(
        &*input.files()?,
        |batch| batch.offset >= start,
        |item| {
            let written = match item {
                Item::Lost(offsets) => new.writer.put_lost(offsets.start.max(start)..offsets.end),
                Item::Batch(stored) => new.writer.put_batch(stored),
                Item::Frame(record, _) if record.offset < start => Ok(()),
                Item::Frame(record, frame) => new.writer.put(record, frame),
            };
            written.map_err(|error| new.write_failed(error))
        },
    )?;

    new.writer.extend_to(input.next());
    new.note_time(old.last_timestamp_us);
    Ok(new)
}
