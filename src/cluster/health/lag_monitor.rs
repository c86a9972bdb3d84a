//! Measures the replication lag of each peer once a second. That reads the log and may block, so status and metrics use
//! the last result.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::sleep;

use crate::cluster::member::local_member::Member;
use crate::cluster::runtime::machine::spawn_blocking;
use crate::log::LogError;
use crate::log::member::Lag;

const INTERVAL: Duration = Duration::from_secs(1);

/// Runs forever.
pub(crate) async fn watch(member: Member) {
    loop {
        let measured = member.clone();
        // It fails only if it panics. Then the last result stays.
        if let Ok(lags) = spawn_blocking(move || measure(&measured)).await {
            member.lags.set(lags);
        }
        sleep(INTERVAL).await;
    }
}

fn measure(member: &Member) -> BTreeMap<u64, Lag> {
    let matched = member.consensus.matched_ends();
    let members = member.consensus.status().members.into_iter();
    let others = members.map(|other| other.id).filter(|id| *id != member.id());
    let lag = |id| Some((id, lag(member, id, matched.get(&id).copied().flatten()).ok()??));
    others.filter_map(lag).collect()
}

/// The lag of a peer whose log matches up to `end`. Without a match index, as on a follower, its gossip is used.
fn lag(member: &Member, id: u64, end: Option<u64>) -> Result<Option<Lag>, LogError> {
    let log = member.consensus.member();
    let next_offset = match end {
        Some(end) => Some(log.start_of(end)?),
        None => member.links.peer_table.next_offset(id),
    };
    next_offset.map(|next_offset| log.lag_from(next_offset)).transpose()
}
