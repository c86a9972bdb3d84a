//! The servers as Kafka's clients see them.

use std::collections::{BTreeMap, BTreeSet};

use crate::log::extend_checksum;
use crate::server::kafka::call::Call;
use crate::service::kafka_settings::topic_settings::TopicSettings;
use crate::wire::kafka::writer::Writer;

/// The id of a standalone server.
const STANDALONE_ID: i32 = 1;

/// The cluster id of a standalone server whose catalog has no id of its own.
const SHARED_CLUSTER_ID: &str = "proglog";

#[derive(Default)]
pub(super) struct Nodes {
    pub(super) cluster_id: String,
    pub(super) is_standalone: bool,
    /// The ids of all members, including learners and nodes that are down.
    pub(super) ids: BTreeSet<i32>,
    /// The addresses, as `HOST:PORT`, of the available nodes that this client can reach.
    pub(super) addresses: BTreeMap<i32, String>,
    /// The members that have failed or stopped.
    unavailable: BTreeSet<i32>,
    /// The leader's id. `None` if there is no leader, or if it has no address for this client.
    pub(super) leader: Option<i32>,
    pub(super) voters: BTreeSet<i32>,
    pub(super) available_voters: BTreeSet<i32>,
}

impl Nodes {
    pub(super) fn of(call: &Call<'_>) -> Nodes {
        let endpoint = &call.client.endpoint;
        let Some((cluster_id, brokers)) = call.set.backend.brokers() else {
            let id = call.set.backend.cached_catalog().and_then(|catalog| catalog.cluster_id);
            return Nodes {
                cluster_id: id
                    .map_or_else(|| SHARED_CLUSTER_ID.to_owned(), |id| format!("{id:016x}")),
                is_standalone: true,
                ids: [STANDALONE_ID].into(),
                addresses: [(STANDALONE_ID, endpoint.address.to_string())].into(),
                unavailable: BTreeSet::new(),
                leader: Some(STANDALONE_ID),
                voters: [STANDALONE_ID].into(),
                available_voters: [STANDALONE_ID].into(),
            };
        };

        let mut nodes = Nodes { cluster_id: format!("{cluster_id:016x}"), ..Nodes::default() };
        for broker in brokers {
            // The id is a hash of the node's name, which stays the same when the node is restarted, moved or replaced.
            let id = (extend_checksum(0, broker.name.as_bytes()) >> 1).cast_signed();
            let addresses = broker.addresses;
            let address =
                if endpoint.is_external { addresses.external } else { addresses.internal };
            if !broker.is_available {
                nodes.unavailable.insert(id);
            } else if let Some(address) = address {
                nodes.addresses.insert(id, address);
                nodes.leader = nodes.leader.or(broker.is_leader.then_some(id));
            }

            nodes.ids.insert(id);
            nodes.voters.extend(broker.is_voter.then_some(id));
            nodes.available_voters.extend((broker.is_voter && broker.is_available).then_some(id));
        }
        nodes
    }

    /// Lets [`Nodes::write_all`] list the unavailable members, too, but with a follower's address. An admin client asks
    /// each listed node for its groups. It would wait for a failed one, and get all groups twice from the leader.
    pub(super) fn include_unavailable(&mut self) {
        let stand_in = self.addresses.iter().min_by_key(|(id, _)| self.leader == Some(**id));
        let Some(address) = stand_in.map(|(_, address)| address.clone()) else { return };
        self.addresses.extend(self.unavailable.iter().map(|id| (*id, address.clone())));
    }

    pub(super) fn quorum(&self) -> usize {
        self.voters.len() / 2 + 1
    }

    /// The replicas that clients are shown for a topic with this replication factor, or without one: all voters. The
    /// leader comes first. All nodes have the records, so those that are in sync come before the others. Learners
    /// are left out, because they would be shown as offline.
    pub(super) fn replicas(&self, factor: Option<u16>) -> Vec<i32> {
        let mut ids = Vec::from_iter(self.voters.iter().copied());
        ids.sort_by_key(|id| (self.leader != Some(*id), !self.available_voters.contains(id)));
        ids.truncate(factor.map_or(self.voters.len(), usize::from));
        ids
    }

    /// Writes the nodes that the client can reach. `racks_since` is the first version that has their racks.
    pub(super) fn write_all<'a>(&self, out: &'a mut Writer, racks_since: i16) -> &'a mut Writer {
        out.array(self.addresses.keys(), |out, id| {
            self.write(out, Some(*id)).since(racks_since, |rack| rack.nullable_string(None))
        })
    }

    /// Writes the id, the host and the port of a node. For `None` it writes -1, an empty host and -1.
    pub(super) fn write<'a>(&self, out: &'a mut Writer, id: Option<i32>) -> &'a mut Writer {
        let address = id.and_then(|id| self.addresses.get(&id)?.rsplit_once(':'));
        let (host, port) = address.unwrap_or_default();
        out.i32(id.unwrap_or(-1))
            .string(host.trim_matches(['[', ']']))
            .i32(port.parse().unwrap_or(-1))
    }

    /// The rules for the settings of topics, on this server with these nodes.
    pub(super) fn topic_settings(&self, call: &Call<'_>) -> TopicSettings {
        let backend = &call.set.backend;
        TopicSettings {
            defaults: call.broker.topics,
            n_voters: self.voters.len(),
            quorum: self.quorum(),
            max_timestamp_ahead: call.broker.max_timestamp_ahead(),
            max_record_bytes: backend.limits().max_record_bytes,
            evicts: backend.table().bucket().is_some_and(|it| it.settings.local_age.is_some()),
            is_standalone: self.is_standalone,
        }
    }
}
