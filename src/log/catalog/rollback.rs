//! Says which release each stored feature needs, and what therefore prevents a rollback.
//!
//! Invariant: each use of such a feature shows in the catalog, so no other file has to be read to decide this.

use super::members::StoredGroup;
use super::state::Catalog;

/// A release with which a server can stay compatible, or this one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Release {
    V0_1_3,
    V0_1_4,
    V0_1_5,
    V0_1_6,
    V0_1_7,
    V0_1_8,
}

impl Release {
    pub(crate) const CURRENT: Release = Release::V0_1_8;

    /// The release to which a rollback returns, unless `--compatible-with` names another one.
    pub(crate) const PREVIOUS: Release = Release::V0_1_7;

    /// The releases that `--compatible-with` accepts.
    pub(crate) const OLDER: [Release; 5] =
        [Release::V0_1_3, Release::V0_1_4, Release::V0_1_5, Release::V0_1_6, Release::V0_1_7];

    /// The highest version of the peer protocol, which also says which versions of Kafka's APIs the release has.
    pub(crate) const fn protocol(self) -> u32 {
        match self {
            Release::V0_1_3 => 7,
            Release::V0_1_4 => 8,
            Release::V0_1_5 => 9,
            Release::V0_1_6 => 10,
            Release::V0_1_7 => 11,
            Release::V0_1_8 => 12,
        }
    }

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Release::V0_1_3 => "0.1.3",
            Release::V0_1_4 => "0.1.4",
            Release::V0_1_5 => "0.1.5",
            Release::V0_1_6 => "0.1.6",
            Release::V0_1_7 => "0.1.7",
            Release::V0_1_8 => "0.1.8",
        }
    }
}

/// Something on a disk or in a bucket that older releases can't read.
pub(crate) struct StoredFeature {
    /// The first release that can read it.
    pub(crate) since: Release,
    is_used: fn(&Catalog) -> bool,
    /// Describes its use. The text names no log, because every caller may see it.
    obstacle: &'static str,
}

impl StoredFeature {
    pub(crate) const EXACT_LOG_START: StoredFeature = StoredFeature {
        since: Release::V0_1_4,
        is_used: |catalog| catalog.has_deleted_records,
        obstacle: "DeleteRecords has set an exact log start offset",
    };
    pub(crate) const FOREIGN_CURSORS: StoredFeature = StoredFeature {
        since: Release::V0_1_4,
        is_used: |catalog| catalog.had_foreign_cursors,
        obstacle: "a cursor was set by a caller who may not use the group of its name",
    };
    pub(crate) const STORED_BATCHES: StoredFeature = StoredFeature {
        since: Release::V0_1_4,
        is_used: |catalog| catalog.has_compressed_batches,
        obstacle: "compressed batches are stored as their producers have sent them",
    };
    pub(crate) const UNCOMPRESSED_BATCHES: StoredFeature = StoredFeature {
        since: Release::V0_1_6,
        is_used: |catalog| catalog.has_uncompressed_batches,
        obstacle: "large uncompressed batches are stored as their producers have sent them",
    };
    pub(crate) const SMALL_BATCHES: StoredFeature = StoredFeature {
        since: Release::V0_1_7,
        is_used: |catalog| catalog.has_small_batches,
        obstacle: "uncompressed batches of less than 64 KiB are stored as their producers have sent them",
    };
    pub(crate) const COUNTS: StoredFeature = StoredFeature {
        since: Release::V0_1_5,
        is_used: |catalog| catalog.baselines.is_some(),
        obstacle: "the catalog and new packs store what records count towards size limits",
    };
    const CONSUMER_PROTOCOL: StoredFeature = StoredFeature {
        since: Release::V0_1_5,
        is_used: |catalog| catalog.groups().any(|(_, state)| StoredGroup::is_converted(state)),
        obstacle: "a group has members with group.protocol=consumer, which have to stop first",
    };

    pub(crate) const STAGED_LOGS: StoredFeature = StoredFeature {
        since: Release::V0_1_5,
        is_used: |catalog| catalog.had_staged_logs,
        obstacle: "`topics restore` has been used",
    };
    pub(crate) const REPLACEMENTS: StoredFeature = StoredFeature {
        since: Release::V0_1_7,
        is_used: |catalog| catalog.had_replacements,
        obstacle: "`topics restore --replace` has been used",
    };

    const ALL: &[StoredFeature] = &[
        StoredFeature::EXACT_LOG_START,
        StoredFeature::FOREIGN_CURSORS,
        StoredFeature::STORED_BATCHES,
        StoredFeature::UNCOMPRESSED_BATCHES,
        StoredFeature::SMALL_BATCHES,
        StoredFeature::COUNTS,
        StoredFeature::CONSUMER_PROTOCOL,
        StoredFeature::STAGED_LOGS,
        StoredFeature::REPLACEMENTS,
    ];
}

impl Catalog {
    /// Describes each feature in use that `release` can't read.
    pub(crate) fn rollback_obstacles(&self, release: Release) -> Vec<&'static str> {
        let newer = StoredFeature::ALL.iter().filter(|feature| feature.since > release);
        newer.filter(|feature| (feature.is_used)(self)).map(|feature| feature.obstacle).collect()
    }

    /// Whether a stored feature is in use that an `earlier` state of this catalog didn't have.
    pub(crate) fn has_new_feature(&self, earlier: &Catalog) -> bool {
        StoredFeature::ALL.iter().any(|it| (it.is_used)(self) && !(it.is_used)(earlier))
    }
}
