//! Packs for tests, and the golden backup in `tests/data/bucket`.

use std::path::Path;

use super::{ObjectKey, PackBuilder, PackInfo};
use crate::log::format::frame::{self, Stamp};
use crate::log::segment::pack::writer::PackLayout;
use crate::log::{Frames, NewRecord, Offset};

/// The timestamp of offset 0. Each later record is a microsecond newer.
pub(crate) const TIME_US: u64 = 1_800_000_000_000_000;

pub(crate) fn golden(key: ObjectKey) -> Vec<u8> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/bucket");
    std::fs::read(folder.join(key.to_string())).expect("the golden file")
}

/// The frames of these values from the offset `base` on. Offset 0 would have the timestamp `time_us`.
pub(crate) fn frames(base: u64, values: &[&[u8]], time_us: u64) -> Frames {
    let mut bytes = Vec::new();
    for (offset, value) in (base..).map(Offset).zip(values) {
        let stamp = Stamp { offset, timestamp_us: Some(time_us + offset.0), ..Stamp::default() };
        frame::encode(&mut bytes, &NewRecord::new(value), &stamp);
    }
    Frames { bytes, next: Offset(base + values.len() as u64), ..Frames::default() }
}

pub(crate) fn pack_of_frames(base: u64, frames: &Frames) -> (PackInfo, Vec<u8>) {
    // The golden packs have no count.
    let layout = PackLayout { omits_count: true, ..PackLayout::default() }.with_small_blocks();
    let mut builder = PackBuilder::new(Offset(base), layout, TIME_US);
    builder.add(frames).expect("valid frames");
    builder.finish().expect("a pack")
}

pub(crate) fn pack(base: u64, values: &[&[u8]]) -> (PackInfo, Vec<u8>) {
    pack_of_frames(base, &frames(base, values, TIME_US))
}
