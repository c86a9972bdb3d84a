//! The stored features: what a disk or a bucket may have that older releases can't read.
//!
//! A new feature is a variant of [`StoredFeature`], with its rows in `FLAGS` and `MARKS`, and its gate in `GATES`.

use std::fmt;
use std::ops::RangeBounds;

use super::release::Release;
use crate::log::format::message::{DecodeError, MessageReader, MessageWriter};
use crate::log::format::stored_batch::BatchKind;

/// Something on a disk or in a bucket that older releases can't read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StoredFeature {
    /// A log has a `deleted_to`.
    ExactLogStart,
    ForeignCursors,
    CompressedBatches,
    UncompressedBatches,
    /// Uncompressed batches of less than 64 KiB. Their use counts as one of `UncompressedBatches`, too.
    SmallBatches,
    StagedLogs,
    /// Logs that are staged to replace a live topic.
    Replacements,
    /// A log has a `swap_end`.
    SwapEnds,
    /// ACL rules or users have been stored.
    Access,
    /// Packs may have blocks in columns, on the disk or in the bucket.
    ColumnBlocks,
}

/// The fields that say that a feature is in use, in the catalog's first item and in a node's checkpoint.
#[derive(Clone, Copy)]
pub(super) struct Flag {
    pub(super) catalog: u8,
    pub(super) checkpoint: u8,
}

/// The change that puts a feature into use. It is durable before anything of that feature is written.
#[derive(Clone, Copy)]
pub(crate) struct Mark {
    /// The mark's field numbers in the catalog's tail, and in a command of a round.
    pub(in crate::log) tail: u8,
    pub(in crate::log) command: u8,
}

/// Holds a feature back while a rollback has to stay possible, or while a member of the cluster may be too old for it.
#[derive(Clone, Copy)]
pub(crate) struct Gate {
    pub(super) feature: StoredFeature,
    /// The first release that can read the feature.
    pub(crate) since: Release,
    /// Describes its use. The text names no log, because every caller may see it.
    pub(super) obstacle: &'static str,
    /// What happens instead, while a node can't read the feature.
    pub(crate) waiting: &'static str,
}

/// A feature has a gate for as long as one of [`Release::OLDER`] can't read it.
pub(super) const GATES: &[Gate] = &[Gate {
    feature: StoredFeature::ColumnBlocks,
    since: Release::V0_2_0,
    obstacle: "records are compressed in columns",
    waiting: "compressed records take more space",
}];

/// All features, with their flags in the order of their fields. A feature has none if other fields of the catalog show
/// it. Flags and marks outlive a gate: servers act on them, and they make an older program reject a directory instead
/// of misreading it.
const FLAGS: &[(StoredFeature, Option<Flag>)] = &[
    (StoredFeature::ExactLogStart, Some(Flag { catalog: 10, checkpoint: 13 })),
    (StoredFeature::ForeignCursors, Some(Flag { catalog: 11, checkpoint: 14 })),
    (StoredFeature::CompressedBatches, Some(Flag { catalog: 12, checkpoint: 15 })),
    (StoredFeature::UncompressedBatches, Some(Flag { catalog: 15, checkpoint: 18 })),
    (StoredFeature::SmallBatches, Some(Flag { catalog: 16, checkpoint: 19 })),
    (StoredFeature::StagedLogs, None),
    (StoredFeature::Replacements, None),
    (StoredFeature::SwapEnds, Some(Flag { catalog: 17, checkpoint: 20 })),
    (StoredFeature::Access, None),
    (StoredFeature::ColumnBlocks, Some(Flag { catalog: 19, checkpoint: 22 })),
];

/// The marks of the features that `Change::Use` puts into use, in the order of their fields.
const MARKS: &[(StoredFeature, Mark)] = &[
    (StoredFeature::CompressedBatches, Mark { tail: 6, command: 16 }),
    (StoredFeature::UncompressedBatches, Mark { tail: 19, command: 21 }),
    (StoredFeature::SmallBatches, Mark { tail: 20, command: 22 }),
    (StoredFeature::ColumnBlocks, Mark { tail: 25, command: 26 }),
];

impl StoredFeature {
    pub(super) fn all() -> impl Iterator<Item = StoredFeature> {
        FLAGS.iter().map(|(feature, _)| *feature)
    }

    /// The feature that a stored batch of this kind needs.
    pub(crate) const fn of_batch(kind: BatchKind) -> StoredFeature {
        match kind {
            BatchKind::Compressed => StoredFeature::CompressedBatches,
            BatchKind::LargeUncompressed => StoredFeature::UncompressedBatches,
            BatchKind::SmallUncompressed => StoredFeature::SmallBatches,
        }
    }

    /// `None` if the feature may always be stored.
    pub(crate) fn gate(self) -> Option<Gate> {
        GATES.iter().copied().find(|gate| gate.feature == self)
    }

    pub(crate) fn mark(self) -> Mark {
        let row = MARKS.iter().find(|(feature, _)| *feature == self);
        row.expect("`Change::Use` names only features that have a mark").1
    }

    /// Reads the mark that a message continues with, if there is one. `field_of` chooses the kind of message.
    pub(in crate::log) fn read_mark(
        message: &mut MessageReader<'_>,
        field_of: fn(Mark) -> u8,
    ) -> Result<Option<StoredFeature>, DecodeError> {
        for &(feature, mark) in MARKS {
            if message.flag(field_of(mark))? {
                return Ok(Some(feature));
            }
        }
        Ok(None)
    }
}

/// The features that have ever been in use. None is removed, because a WAL, a tail or a bucket may still have what is
/// gone from the catalog.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::log) struct FeatureSet(u32);

impl fmt::Debug for FeatureSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(StoredFeature::all().filter(|it| self.contains(*it))).finish()
    }
}

impl FeatureSet {
    pub(super) const fn contains(self, feature: StoredFeature) -> bool {
        self.0 & (1 << feature as u32) != 0
    }

    pub(in crate::log) fn insert(&mut self, feature: StoredFeature) {
        self.0 |= 1 << feature as u32;
        if feature == StoredFeature::SmallBatches {
            self.insert(StoredFeature::UncompressedBatches);
        }
    }

    /// Writes the flags whose fields are in a range. `field_of` chooses the kind of file.
    pub(super) fn write(
        self,
        message: &mut MessageWriter,
        field_of: fn(Flag) -> u8,
        fields: impl RangeBounds<u8>,
    ) {
        for (feature, field) in flags_in(field_of, fields) {
            message.number(field, self.contains(feature).into());
        }
    }

    /// Adds the features whose flags [`FeatureSet::write`] has set, and returns only those.
    pub(super) fn read(
        &mut self,
        message: &mut MessageReader<'_>,
        field_of: fn(Flag) -> u8,
        fields: impl RangeBounds<u8>,
    ) -> Result<FeatureSet, DecodeError> {
        let mut flagged = FeatureSet::default();
        for (feature, field) in flags_in(field_of, fields) {
            flagged.0 |= u32::from(message.flag(field)?) << feature as u32;
        }
        self.0 |= flagged.0;
        Ok(flagged)
    }
}

fn flags_in(
    field_of: fn(Flag) -> u8,
    fields: impl RangeBounds<u8>,
) -> impl Iterator<Item = (StoredFeature, u8)> {
    let flags = FLAGS.iter().filter_map(move |&(feature, flag)| Some((feature, field_of(flag?))));
    flags.filter(move |(_, field)| fields.contains(field))
}
