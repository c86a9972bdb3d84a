//! A node as a Kafka broker: the Raft leader leads all partitions, and coordinates all groups.

use std::sync::Arc;

use tokio::time::timeout;

use super::ClusterLogSet;
use crate::cluster::member::outcome::Outcome;
use crate::cluster::member::request::Request;
use crate::cluster::peers::peer_table::GOSSIP_MAX_AGE;
use crate::cluster::requests::router::LEADER_WAIT;
use crate::log::{Catalog, Change};
use crate::service::{BrokerInfo, KafkaAddresses, Leadership, SetReply};
use crate::wire::peers;

impl Leadership for ClusterLogSet {
    fn leading_term(&self) -> Option<u64> {
        let consensus = &self.0.member.consensus;
        consensus.settled_term().filter(|_| consensus.leader() == Some(consensus.id()))
    }

    fn cached_catalog(&self) -> Option<Arc<Catalog>> {
        Some(self.replica().catalog())
    }

    fn latest_catalog(&self) -> SetReply<'_, Arc<Catalog>> {
        Box::pin(async { self.catch_up().await.map(|()| self.replica().catalog()) })
    }

    fn change_as_leader(&self, term: u64, change: Change) -> SetReply<'_, ()> {
        Box::pin(async move {
            let decided =
                self.0.member.sequencer.submit(Arc::new(Request::AsLeader { term, change }));
            match timeout(LEADER_WAIT, decided).await.unwrap_or(Outcome::Unknown) {
                Outcome::Changed(_) => Ok(()),
                other => Err(other.into_error()),
            }
        })
    }

    fn brokers(&self) -> Option<(u64, Vec<BrokerInfo>)> {
        let state = &self.0.state;
        let member = &self.0.member;
        let status = member.consensus.status();
        let gossiped = |id| {
            let (info, _) = state.peer_table.get(id)?.gossip?;
            let [internal, external] = [info.kafka_address, info.external_kafka_address]
                .map(|address| (!address.is_empty()).then_some(address));
            Some(KafkaAddresses { internal, external })
        };
        let broker = |peers::Member { id, name, is_voter, .. }| {
            let is_own = id == member.id();
            let is_leader = status.leader == Some(id);
            let addresses = if is_own { Some(state.kafka.clone()) } else { gossiped(id) };
            let is_available =
                is_own || is_leader || state.peer_table.is_available(id, GOSSIP_MAX_AGE);
            BrokerInfo {
                name,
                addresses: addresses.unwrap_or_default(),
                is_leader,
                is_voter,
                is_available,
            }
        };
        Some((member.links.cluster, status.members.iter().cloned().map(broker).collect()))
    }
}
