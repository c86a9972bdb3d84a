//! What a node asks its peers about a segment that ends too early, and their answer.

use std::collections::BTreeMap;

use crate::log::opening::survey::ShortSegment;
use crate::log::types::{LogId, Offset};

/// The segments that end too early, by their log and their base offset. Those without a confirmation are pending.
pub(super) type Candidates = BTreeMap<(LogId, Offset), (ShortSegment, Option<Confirmation>)>;

/// What the peers have to confirm: a log has a record with this tag at this offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Claim {
    pub(crate) log: LogId,
    /// The base offset of the candidate.
    pub(crate) segment: Offset,
    pub(crate) offset: Offset,
    pub(crate) tag: u64,
}

/// The peers' answer to a claim. Without a confirmation, the segment stays withheld until a repair replaces it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Confirmation {
    Given,
    /// No peer can read the record, or their unconfirmed copies disagree.
    Impossible,
    /// A peer has another record there.
    Denied,
}
