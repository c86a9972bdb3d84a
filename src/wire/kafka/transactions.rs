//! The parts of the requests about transactions. Their fields are read in the order of Kafka's specification.

use std::collections::BTreeSet;

use super::reader::{Decoded, Reader, Topics};

/// The transactional id, producer id and epoch with which a producer identifies itself. They aren't checked yet.
#[derive(Debug)]
pub(crate) struct ProducerClaim {
    pub(crate) id: String,
    pub(crate) producer_id: i64,
    pub(crate) epoch: i16,
}

impl ProducerClaim {
    pub(super) fn decode(r: &mut Reader) -> Decoded<ProducerClaim> {
        Ok(ProducerClaim { id: r.string()?, producer_id: r.i64()?, epoch: r.i16()? })
    }
}

#[derive(Debug)]
pub(crate) struct InitProducerId {
    /// `None` if the producer is only idempotent.
    pub(crate) transactional_id: Option<String>,
    pub(crate) timeout_ms: i32,
    /// The producer id and the epoch that the producer has had so far. Both are -1 if it is new.
    pub(crate) current: (i64, i16),
}

impl InitProducerId {
    pub(super) fn decode(r: &mut Reader) -> Decoded<InitProducerId> {
        Ok(InitProducerId {
            transactional_id: r.nullable_string()?,
            timeout_ms: r.i32()?,
            current: if r.version < 3 { (-1, -1) } else { (r.i64()?, r.i16()?) },
        })
    }
}

/// What ListTransactions asks for. An empty set matches all ids.
#[derive(Debug)]
pub(crate) struct TransactionFilter {
    pub(crate) states: BTreeSet<String>,
    pub(crate) producer_ids: BTreeSet<i64>,
    /// If it is set, only transactions that have been open for longer match.
    pub(crate) min_age_ms: Option<u64>,
}

impl TransactionFilter {
    pub(super) fn decode(r: &mut Reader) -> Decoded<TransactionFilter> {
        Ok(TransactionFilter {
            states: BTreeSet::from_iter(r.values(Reader::string)?),
            producer_ids: BTreeSet::from_iter(r.values(Reader::i64)?),
            min_age_ms: r.since(1, |r| Ok(u64::try_from(r.i64()?).ok()))?,
        })
    }
}

/// Reads topics with the numbers of partitions, in a field that must not be null.
pub(super) fn partitions(r: &mut Reader) -> Decoded<Topics<i32>> {
    Ok(r.partition_numbers()?.unwrap_or_default())
}
