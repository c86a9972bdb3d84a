//! Fetches entries from peers when this node's copy is damaged.
//!
//! A leader reads old entries for followers that lag. openraft stops if such a read fails, so the read asks the peers
//! for a copy. Entries that are committed, or have the same index and term, are identical on all nodes.

use std::ops::Range;
use std::time::Duration;

use openraft::type_config::alias::EntryOf;
use tokio::time::sleep;
use tonic::Status;

use super::links::{ENTRIES_TIMEOUT, Links, with_timeout};
use crate::cluster::peers::channels::Lane;
use crate::cluster::peers::peer::Peer;
use crate::cluster::raft::messages;
use crate::cluster::raft::types::Types;
use crate::wire::peers::EntriesRequest;

/// The pause before all peers are asked again.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

impl Links {
    /// Returns a prefix of the range, with at least one entry. `term` is the first entry's term.
    ///
    /// Returns `None` after a pause if no peer has that entry. The read must not wait for a copy: openraft holds back a
    /// purge, and all its later commands, until the read has ended.
    pub(crate) async fn fetch_entries(
        &self,
        range: Range<u64>,
        term: Option<u64>,
    ) -> Option<Vec<EntryOf<Types>>> {
        for id in self.peer_table.ids() {
            match self.fetch_entries_from(id, &range, term).await {
                Ok(entries) if !entries.is_empty() => return Some(entries),
                Ok(_) => {}
                Err(error) => tracing::debug!(%error, "no copy of entry {}", range.start),
            }
        }
        sleep(RETRY_PAUSE).await;
        None
    }

    async fn fetch_entries_from(
        &self,
        id: u64,
        range: &Range<u64>,
        term: Option<u64>,
    ) -> Result<Vec<EntryOf<Types>>, Status> {
        let mut client = self.to(id, &Peer::default(), Lane::Entries)?;
        let request = EntriesRequest {
            route: Some(self.route(id)),
            start: range.start,
            end: range.end,
            term,
        };
        let response = with_timeout(ENTRIES_TIMEOUT, client.get_entries(request)).await?;
        let entries: Vec<_> =
            response.entries.into_iter().map(messages::to_entry).collect::<Result<_, _>>()?;
        let indexes = entries.iter().map(|entry| entry.log_id.index);
        match indexes.eq((range.start..range.end).take(entries.len())) {
            true => Ok(entries),
            false => Err(Status::data_loss("these aren't the entries that were asked for")),
        }
    }
}
