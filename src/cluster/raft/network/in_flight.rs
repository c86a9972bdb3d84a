//! The AppendEntries requests in flight to one peer, for flow control and timeouts.

use std::collections::VecDeque;
use std::time::Duration;

use openraft::EntryPayload;
use openraft::raft::AppendEntriesRequest;
use openraft::type_config::alias::{EntryOf, LogIdOf};
use tokio::time::Instant;

use crate::cluster::raft::types::{Data, Types};
use crate::log::node::replica::WalEntry;

/// Backpressure: nothing more is sent while this many requests, or this many bytes of records, are in flight.
const MAX_MESSAGES: usize = 16;
const MAX_BYTES: usize = 16 << 20;

/// The entries of one request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SentRange {
    /// The leader's term.
    pub(crate) term: u64,
    pub(crate) previous: Option<LogIdOf<Types>>,
    /// The last entry, or the previous one if there is none.
    pub(crate) last: Option<LogIdOf<Types>>,
    committed: Option<u64>,
    n_bytes: usize,
}

impl SentRange {
    pub(crate) fn of(request: &AppendEntriesRequest<Types>) -> SentRange {
        let previous = request.prev_log_id;
        let last = request.entries.last().map(|entry| entry.log_id).or(previous);
        let committed = request.leader_commit.map(|id| id.index);
        SentRange {
            term: request.vote.leader_id.term,
            previous,
            last,
            committed,
            n_bytes: request.entries.iter().map(n_bytes).sum(),
        }
    }

    /// The last committed index that a peer has once it accepts the request.
    pub(crate) fn committed(&self) -> Option<u64> {
        self.last.map(|last| last.index).min(self.committed)
    }
}

/// The bytes of an entry without compression, unless it is blank or a membership.
pub(crate) fn n_bytes(entry: &EntryOf<Types>) -> usize {
    match &entry.payload {
        EntryPayload::Normal(Data::Entry(kind, bytes)) => {
            bytes.len() + WalEntry { kind: *kind, bytes }.saved_bytes()
        }
        _ => 0,
    }
}

/// The requests that await a response, in order.
#[derive(Debug)]
pub(crate) struct InFlightRequests {
    messages: VecDeque<SentRange>,
    n_bytes: usize,
    /// When the last response arrived, or the first request was sent after it.
    since: Instant,
}

impl InFlightRequests {
    pub(crate) fn new() -> InFlightRequests {
        InFlightRequests { messages: VecDeque::new(), n_bytes: 0, since: Instant::now() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    pub(crate) fn has_capacity(&self) -> bool {
        self.messages.len() < MAX_MESSAGES && self.n_bytes < MAX_BYTES
    }

    pub(crate) fn add(&mut self, sent: SentRange) {
        if self.is_empty() {
            self.since = Instant::now();
        }
        self.n_bytes += sent.n_bytes;
        self.messages.push_back(sent);
    }

    /// Notes that the peer is alive, though it may still be receiving the first message.
    pub(crate) fn note_keepalive(&mut self) {
        self.since = Instant::now();
    }

    /// Removes the oldest request, which the next response belongs to.
    pub(crate) fn take(&mut self) -> Option<SentRange> {
        let sent = self.messages.pop_front()?;
        self.n_bytes -= sent.n_bytes;
        self.since = Instant::now();
        Some(sent)
    }

    /// How long a response has been outstanding.
    pub(crate) fn silence(&self) -> Duration {
        if self.is_empty() { Duration::ZERO } else { self.since.elapsed() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::raft::types::log_id;
    use crate::log::LogId;
    use crate::log::node::replica::{Command, EntryKind, Round, compress_round};
    use crate::log::node::wal::EntryId;

    #[test]
    fn the_cache_and_flow_control_count_a_round_without_compression() {
        let commands = vec![(LogId::default(), Command::Append(vec![7; 100_000].into(), None))];
        let plain = Round { id: 2, after: 1, commands }.encode();
        let compressed = compress_round(&plain).expect("it shrinks");
        for round in [compressed, plain.clone()] {
            let payload = EntryPayload::Normal(Data::Entry(EntryKind::Round, round.into()));
            let entry = openraft::Entry { log_id: log_id(EntryId { index: 5, term: 1 }), payload };
            assert_eq!(n_bytes(&entry), plain.len());
        }
    }

    fn sent(indexes: (u64, u64), n_bytes: usize) -> SentRange {
        let id = |index| Some(log_id(EntryId { index, term: 1 }));
        SentRange {
            term: 1,
            previous: id(indexes.0),
            last: id(indexes.1),
            committed: Some(3),
            n_bytes,
        }
    }

    #[test]
    fn there_is_capacity_for_a_few_messages_of_some_bytes() {
        let mut in_flight = InFlightRequests::new();
        in_flight.add(sent((1, 2), 2 * MAX_BYTES));
        assert!(!in_flight.has_capacity());
        in_flight.take().expect("a message");
        assert!(in_flight.has_capacity() && in_flight.silence() == Duration::ZERO);
        (0..MAX_MESSAGES).for_each(|_| in_flight.add(sent((2, 3), 1)));
        assert!(!in_flight.has_capacity());
    }

    #[tokio::test(start_paused = true)]
    async fn a_response_is_late_once_nothing_has_come_for_so_long() {
        let mut in_flight = InFlightRequests::new();
        tokio::time::advance(Duration::from_secs(9)).await;
        in_flight.add(sent((1, 2), 0));
        in_flight.add(sent((2, 3), 0));
        tokio::time::advance(Duration::from_secs(3)).await;
        assert_eq!(in_flight.silence(), Duration::from_secs(3));
        in_flight.take().expect("a message");
        assert_eq!(in_flight.silence(), Duration::ZERO);
    }
}
