//! A leader's decisions, reduced to one batch of the default log at a time. Each is made at the applied state, so that
//! all but one of any concurrent rounds are skipped.

use bytes::Bytes;

use crate::log::Origin;
use crate::log::node::replica::{Command, Replica, Round};
use crate::log::{LogId, Offset};
use crate::service::{Batch, NewRecord};

/// The outcome of a batch if its round is executed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Appended(Offset),
    /// The batch's expected offset differs from this next offset.
    Mismatch(Offset),
}

pub(super) fn decide(replica: &Replica, batch: &Batch) -> (Bytes, Outcome) {
    let mut round =
        Round { id: fastrand::u64(1..), after: replica.last_round(), commands: Vec::new() };
    let mut extent = replica.default_log().extent();
    let mut frames = Vec::new();
    let next = extent.append_offset;
    if batch.expected_offset.is_some_and(|expected| expected != next) {
        return (round.encode().into(), Outcome::Mismatch(next));
    }
    extent.append(
        &mut frames,
        batch.records.iter().map(NewRecord::borrowed),
        Origin::default(),
        1,
        u64::MAX,
    );
    round.commands.push((LogId::default(), Command::Append(frames.into(), None)));
    (round.encode().into(), Outcome::Appended(next))
}
