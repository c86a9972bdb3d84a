//! Measures the replication lag of each peer once a second. That reads the log and may block, so status and metrics use
//! the last result.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::sleep;

use crate::cluster::member::local_member::Member;
use crate::cluster::runtime::machine::spawn_blocking;
use crate::log::member::Lag;

const INTERVAL: Duration = Duration::from_secs(1);

/// For each peer: the index after its last entry, and the records that all logs had got by then.
type Positions = BTreeMap<u64, (u64, u64)>;

/// Runs forever.
pub(crate) async fn watch(member: Member) {
    let mut positions = Positions::new();
    loop {
        let (measured, before) = (member.clone(), positions.clone());
        // It fails only if it panics. Then the last result stays.
        if let Ok((lags, now)) = spawn_blocking(move || measure(&measured, &before)).await {
            member.lags.set(lags);
            positions = now;
        }
        sleep(INTERVAL).await;
    }
}

fn measure(member: &Member, before: &Positions) -> (BTreeMap<u64, Lag>, Positions) {
    let (matched, replica) = (member.consensus.matched_ends(), member.consensus.replica());
    let members = member.consensus.status().members.into_iter();
    let others = members.map(|other| other.id).filter(|id| *id != member.id());
    let lag = |id| {
        let gossip =
            member.links.peer_table.get(id).and_then(|peer| peer.gossip).map(|(info, _)| info);
        // Without a match index, as on a follower, its gossip is used.
        let end = matched.get(&id).copied().flatten().or_else(|| gossip.as_ref()?.next_index)?;
        let remembered = || before.get(&id).filter(|(then, _)| *then == end).map(|(_, n)| *n);
        let n_appended =
            replica.n_appended_before(end).or_else(remembered).or_else(|| gossip?.n_appended)?;
        let in_wal =
            replica.wal().start_of(end).and_then(|start| replica.wal().lag_from(start)).ok()?;
        let lag = Lag { n_records: replica.n_appended().saturating_sub(n_appended), ..in_wal };
        Some(((id, lag), (id, (end, n_appended))))
    };
    others.filter_map(lag).unzip()
}
