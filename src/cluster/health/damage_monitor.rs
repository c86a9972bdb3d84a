//! Looks for damage that no read of a client reports: lost directories, and damage that has stopped the applier. Also
//! makes a damaged leader give way to an intact voter.
//!
//! Kafka's clients read only from the leader. A damaged node can often read the missing records from a peer, but not
//! always: in a compacted log the peer may have purged other delete markers. The topic would then be blocked for good.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::sleep;

use super::voters::is_available;
use crate::cluster::member::local_member::Member;
use crate::wire::peers::{LeaderCause, NodeInfo};

/// This check lists all logs, so it runs less often than the others.
const SEARCH_INTERVAL: Duration = Duration::from_secs(5);

const LEADER_INTERVAL: Duration = Duration::from_millis(500);

/// The pause after an attempt to transfer the leadership, since appends wait during each.
const TRANSFER_PAUSE: Duration = Duration::from_secs(5);

/// Runs forever.
pub(crate) async fn watch(member: Member) {
    tokio::join!(search(&member), give_way(&member));
}

async fn search(member: &Member) {
    loop {
        sleep(SEARCH_INTERVAL).await;
        let found = member.on_replica(|it| Some((it.find_damage()?, it.needs_only_restart())));
        if let Ok(Some((damage, needs_only_restart))) = found.await {
            member.links.damage.note_fatal(&damage, needs_only_restart);
        }
    }
}

async fn give_way(member: &Member) {
    loop {
        sleep(LEADER_INTERVAL).await;
        let better_peer = member.links.damage.better_peer.lock().take();
        if !member.is_leader() || member.links.damage.first().is_none() {
            continue;
        }
        // If all voters have some damage, one that can serve the records in question is still better.
        let Some(name) = successor(member, |_, info| info.damage.is_empty())
            .or_else(|| successor(member, |id, _| Some(id) == better_peer))
        else {
            continue;
        };
        tracing::warn!("this leader has damaged records, so it transfers its leadership to {name}");
        let transfer = async {
            let lock = member.consensus.begin_change().await?;
            member.transfer_to(&lock, &name, LeaderCause::Damage).await
        };
        if let Err(error) = transfer.await {
            tracing::warn!(%error, "the leadership transfer failed");
        }
        sleep(TRANSFER_PAUSE).await;
    }
}

/// The name of a voter that is wanted, and has no reason other than damage to give the leadership back.
fn successor(member: &Member, is_wanted: impl Fn(u64, &NodeInfo) -> bool) -> Option<String> {
    let can_lead = |&id: &u64| {
        member.links.peer_table.gossip(id).is_some_and(|info| is_wanted(id, &info))
            && is_available(member, id)
            && member.is_eligible(id)
    };
    let members = member.consensus.status().members.into_iter().map(|other| other.id);
    let candidates = BTreeSet::from_iter(members.filter(can_lead));
    let successor = member.consensus.successor(|id| candidates.contains(&id))?;
    candidates.contains(&successor).then(|| member.consensus.peer(successor))?.map(|peer| peer.name)
}
