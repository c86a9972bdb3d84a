//! Where `append` stores its batches: a log or a topic, in a directory or behind a server. A log counts as a topic with
//! only partition 0.

use crate::cli::reporting::failure::Failure;
use crate::log::{Appended, Offset, TimeRules};
use crate::records::NewRecord;
use crate::records::partitioner::KeyCheck;

/// The records of a batch that belong to one partition, and the number of that partition.
pub(crate) type Part<'a> = (u32, &'a [NewRecord]);

/// The offsets of a part that was appended, and the number of its records that retention may remove at once.
pub(crate) type Stored = (Appended, u64);

pub(crate) trait Sink {
    /// Appends each part completely or not at all, and returns the outcomes in the order of the parts. Only a log takes
    /// an expected offset.
    fn append(&self, parts: &[Part<'_>], expected: Option<Offset>) -> Vec<Result<Stored, Failure>>;

    /// The time of a partition's newest record before the command has appended to it, if that is known.
    fn newest_time(&self, partition: u32) -> Option<u64>;

    /// The topic's rules for timestamps, if it has any and they are known.
    fn time_rules(&self) -> TimeRules {
        TimeRules::default()
    }
}

/// What a topic offers in addition.
pub(crate) trait TopicSink {
    /// The current number of partitions. It never decreases.
    fn n_partitions(&self) -> Result<u32, Failure>;

    /// Shows the topic's newest keys to a check. Fails only if they may not be read.
    fn read_newest_keys(&self, check: &mut KeyCheck<'_>) -> Result<(), Failure>;
}
