//! Replicates compressed rounds to a peer that may be too old for them.
//!
//! The leader compresses only while all members can read such rounds. But a node may join or be rolled back later, and
//! still lack rounds from that time. It gets them decompressed, so the same entry may have either form in a node's WAL.

use openraft::EntryPayload;
use openraft::raft::AppendEntriesRequest;
use openraft::type_config::alias::EntryOf;
use tonic::Status;

use super::links::Link;
use crate::cluster::peers::protocol::COMPRESSION_PROTOCOL;
use crate::cluster::raft::messages;
use crate::cluster::raft::types::{Data, Types};
use crate::cluster::runtime::machine::spawn_blocking;
use crate::log::node::replica::WalEntry;
use crate::wire::peers;

impl Link {
    /// Converts a request to a message that the peer either understands or rejects.
    pub(super) async fn message_of(
        &self,
        mut request: AppendEntriesRequest<Types>,
    ) -> Result<peers::AppendEntriesRequest, Status> {
        let causes = &self.links.peer_table.leader_causes;
        let mut route = self.route();
        if !request.entries.iter().any(is_compressed) {
            return messages::from_append(request, route, causes);
        }
        if self.links.peer_table.speaks(self.to, COMPRESSION_PROTOCOL) {
            // The peer may have been rolled back a moment ago. It then rejects the message instead of storing it.
            route.lowest_protocol = COMPRESSION_PROTOCOL;
        } else {
            let entries = request.entries;
            let plain = spawn_blocking(|| entries.into_iter().map(decompress).collect()).await;
            let damaged = || Status::data_loss("a round can't be decompressed");
            request.entries = plain.unwrap_or(None).ok_or_else(damaged)?;
        }
        messages::from_append(request, route, causes)
    }
}

fn is_compressed(entry: &EntryOf<Types>) -> bool {
    matches!(&entry.payload, EntryPayload::Normal(Data::Entry(kind, bytes))
        if WalEntry { kind: *kind, bytes }.is_compressed())
}

fn decompress(mut entry: EntryOf<Types>) -> Option<EntryOf<Types>> {
    if let EntryPayload::Normal(Data::Entry(kind, bytes)) = &mut entry.payload {
        *bytes = WalEntry { kind: *kind, bytes }.decompress()?.into();
    }
    Some(entry)
}

#[cfg(test)]
mod tests {
    use openraft::{Entry, Vote};

    use super::*;
    use crate::cluster::peers::channels::Lane;
    use crate::cluster::peers::peer::Peer;
    use crate::cluster::peers::protocol::{TOPICS_PROTOCOL, WAL_PROTOCOL};
    use crate::cluster::raft::network::in_flight::n_bytes;
    use crate::cluster::raft::tests::alone;
    use crate::cluster::raft::types::log_id;
    use crate::log::LogId;
    use crate::log::node::replica::{Command, EntryKind, Round, compress_round};
    use crate::log::node::wal::EntryId;
    use crate::wire::peers::{NodeInfo, entry};

    fn plain_round() -> Vec<u8> {
        let commands = vec![(LogId::default(), Command::Append(vec![7; 100_000].into()))];
        Round { id: 2, after: 1, commands }.encode()
    }

    fn entry_of(round: &[u8]) -> EntryOf<Types> {
        let payload = EntryPayload::Normal(Data::Entry(EntryKind::Round, round.to_vec().into()));
        Entry { log_id: log_id(EntryId { index: 5, term: 1 }), payload }
    }

    #[tokio::test]
    async fn an_old_peer_never_accepts_a_compressed_round() {
        let dir = tempfile::tempdir().expect("a directory");
        let (_consensus, links) = alone::start(dir.path()).await;
        let link = Link { links, to: 2, peer: Peer::default(), lane: Lane::Entries };
        let plain = plain_round();
        let compressed = compress_round(&plain).expect("it shrinks");
        for (highest_protocol, lowest_protocol, round) in [
            (COMPRESSION_PROTOCOL, COMPRESSION_PROTOCOL, &compressed),
            (TOPICS_PROTOCOL, WAL_PROTOCOL, &plain),
        ] {
            let gossip = NodeInfo { id: 2, highest_protocol, ..NodeInfo::default() };
            link.links.peer_table.note_gossip(gossip);
            let request = AppendEntriesRequest {
                vote: Vote::new_committed(1, 1),
                prev_log_id: None,
                entries: vec![entry_of(&compressed)],
                leader_commit: None,
            };
            let message = link.message_of(request).await.expect("a message");
            assert_eq!(message.route.expect("a route").lowest_protocol, lowest_protocol);
            let expected = entry::Payload::Round(round.clone().into());
            assert!(message.entries[0].payload == Some(expected), "protocol {highest_protocol}");
        }
    }

    #[test]
    fn the_cache_and_flow_control_count_a_round_without_compression() {
        let plain = plain_round();
        let compressed = compress_round(&plain).expect("it shrinks");
        assert_eq!([&compressed, &plain].map(|round| n_bytes(&entry_of(round))), [plain.len(); 2]);
    }
}
