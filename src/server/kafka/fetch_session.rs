//! Fetch sessions (KIP-227), with which requests and responses name only the partitions that have changed.
//!
//! A session only abbreviates: each incremental fetch is expanded to all partitions of its session, and is then served
//! like a full one. So permissions, leadership and deleted topics are checked for each partition of each fetch.
//!
//! A session belongs to its connection and ends with it. Nobody else can use it, and it never assumes a response that
//! was lost. A client whose session is gone gets an error, and names all its partitions again.
//!
//! Invariant: a session counts towards a memory budget for as long as it exists. If the budget has no room, a session
//! isn't created, or ends instead of growing.

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::broker::Broker;
use super::partition_read::ReportedBounds;
use crate::server::limits::byte_budget::Reservation;
use crate::wire::kafka::error_code::{self as code, ErrorCode};
use crate::wire::kafka::reader::Topics;
use crate::wire::kafka::request::{Fetch, FetchPartition, SessionUse};

/// An estimate of the memory of a topic or a partition. It includes what a fetch needs for them while it is served,
/// since an incremental request reserves memory only for those that it names.
const BYTES_PER_ELEMENT: usize = 1 << 10;

/// How many copies of a topic's name may exist during a fetch. An invalid name can be very long.
const N_NAME_COPIES: usize = 4;

/// The session of a connection. The default stands for none.
#[derive(Default)]
pub(super) struct FetchSession {
    /// 0 if there is no session.
    id: i32,
    /// The epoch that the next incremental fetch must have.
    next_epoch: i32,
    topics: BTreeMap<String, BTreeMap<i32, SessionPartition>>,
    memory: Reservation,
}

struct SessionPartition {
    request: FetchPartition,
    /// The bounds that the client has last been sent. `None` at first, and after an error.
    reported: Option<ReportedBounds>,
}

impl FetchSession {
    pub(super) const fn id(&self) -> i32 {
        self.id
    }

    /// Applies a request to the session, and returns all partitions that are to be fetched. An error ends the session.
    pub(super) fn apply<'a>(
        &mut self,
        broker: &Broker,
        request: &'a Fetch,
    ) -> Result<Cow<'a, Topics<FetchPartition>>, ErrorCode> {
        match &request.session {
            SessionUse::None => *self = FetchSession::default(),
            SessionUse::New => {
                let id = broker.new_fetch_session_id();
                *self = FetchSession { id, next_epoch: 1, ..FetchSession::default() };
                self.update(&request.topics, &Topics::new());
                self.keep_within_budget(broker);
            }
            SessionUse::Incremental { id, epoch, forgotten } => {
                self.advance(*id, *epoch).inspect_err(|_| *self = FetchSession::default())?;
                self.update(&request.topics, forgotten);
                if !self.keep_within_budget(broker) {
                    return Err(code::FETCH_SESSION_ID_NOT_FOUND);
                }
                return Ok(Cow::Owned(self.all_partitions()));
            }
        }
        Ok(Cow::Borrowed(&request.topics))
    }

    /// Checks that an incremental fetch is the next one of this session.
    fn advance(&mut self, id: i32, epoch: i32) -> Result<(), ErrorCode> {
        if self.id == 0 || id != self.id {
            return Err(code::FETCH_SESSION_ID_NOT_FOUND);
        }
        if epoch != self.next_epoch {
            return Err(code::INVALID_FETCH_SESSION_EPOCH);
        }
        self.next_epoch = epoch.checked_add(1).unwrap_or(1);
        Ok(())
    }

    fn update(&mut self, changed: &Topics<FetchPartition>, forgotten: &Topics<i32>) {
        for (name, requests) in changed {
            let entries = self.topics.entry(name.clone()).or_default();
            for &request in requests {
                let entry = entries.entry(request.index);
                entry.or_insert(SessionPartition { request, reported: None }).request = request;
            }
        }
        for (name, indexes) in forgotten {
            let Some(entries) = self.topics.get_mut(name) else { continue };
            for index in indexes {
                entries.remove(index);
            }
        }
        self.topics.retain(|_, entries| !entries.is_empty());
    }

    /// Reserves the session's memory. If there is no room, ends the session and returns false.
    fn keep_within_budget(&mut self, broker: &Broker) -> bool {
        let topics = self.topics.iter();
        let sizes = topics
            .map(|(name, it)| N_NAME_COPIES * name.len() + (1 + it.len()) * BYTES_PER_ELEMENT);
        let fits = broker.session_budget.resize_exactly(&mut self.memory, sizes.sum());
        if !fits {
            *self = FetchSession::default();
        }
        fits
    }

    fn all_partitions(&self) -> Topics<FetchPartition> {
        let requests = |entries: &BTreeMap<i32, SessionPartition>| -> Vec<FetchPartition> {
            entries.values().map(|entry| entry.request).collect()
        };
        self.topics.iter().map(|(name, entries)| (name.clone(), requests(entries))).collect()
    }

    /// Notes the bounds that a response has for a partition, or `None` for an error. Returns whether the client needs
    /// to be told. An error is repeated in each response, and the first response after it has the bounds again.
    pub(super) fn note_bounds(
        &mut self,
        topic: &str,
        index: i32,
        bounds: Option<ReportedBounds>,
    ) -> bool {
        let entry = self.topics.get_mut(topic).and_then(|entries| entries.get_mut(&index));
        let Some(entry) = entry else { return true };
        let reported = std::mem::replace(&mut entry.reported, bounds);
        bounds.is_none() || bounds != reported
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_epoch_after_the_greatest_is_one() {
        let mut session = FetchSession { id: 7, next_epoch: i32::MAX, ..FetchSession::default() };
        assert_eq!(session.advance(7, i32::MAX), Ok(()));
        assert_eq!(session.advance(7, 1), Ok(()));
    }
}
