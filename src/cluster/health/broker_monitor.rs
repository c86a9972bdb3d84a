//! Publishes whether this node leads, so that requests which wait for it end as soon as it doesn't, and whether
//! other nodes are older, so that Kafka's clients are offered only what all of them serve.
//!
//! The health monitor can't do that: it looks only once a second, and waits for leadership transfers.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::timeout;

use crate::cluster::member::local_member::Member;
use crate::cluster::member::node_state::NodeState;
use crate::cluster::peers::protocol::PROTOCOLS;
use crate::service::BrokerState;
use crate::wire::kafka::api_key::ApiKey;

/// Raft doesn't notify of a lost quorum, so this also polls.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Runs forever.
pub(crate) async fn run(
    node: Arc<NodeState>,
    member: Member,
    published: watch::Sender<BrokerState>,
) {
    let mut changes = member.consensus.changes();
    let mut applied = member.consensus.visible();
    loop {
        let now = current(&node, &member);
        published.send_if_modified(|before| std::mem::replace(before, now) != now);
        // A new leader begins to serve when it has applied its first entry, which changes nothing in Raft's status.
        let is_about_to_lead = now.leading_term.is_none() && member.is_leader();
        tokio::select! {
            biased;
            _ = timeout(CHECK_INTERVAL, changes.next()) => {}
            Ok(()) = applied.changed(), if is_about_to_lead => {}
        }
    }
}

pub(crate) fn current(node: &NodeState, member: &Member) -> BrokerState {
    BrokerState {
        leading_term: member.consensus.leading_term(),
        is_cut_off: member.consensus.quorum_lost_at().is_some() || node.is_removed(),
        older_protocol: older_protocol(member),
    }
}

/// A node that was last seen with a protocol below the lowest doesn't count, since it can only return upgraded. Nor
/// does one that has never responded: it would lock out the clients that need newer versions for as long as it is down.
fn older_protocol(member: &Member) -> Option<u32> {
    let members = member.consensus.status().members.into_iter();
    let protocols = members.map(|other| member.links.peer_table.last_protocol(other.id));
    protocols
        .filter(|protocol| (*PROTOCOLS.start()..ApiKey::newest_protocol()).contains(protocol))
        .min()
}
