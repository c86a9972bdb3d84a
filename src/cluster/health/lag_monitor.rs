//! Measures the replication lag of each peer once a second. That reads the log and may block, so status and metrics use
//! the last result.
//!
//! Once the WAL is purged beyond a peer, the bytes and the age of its lag continue from the measurement before. Without
//! one, as after a restart, the age is unknown and the bytes are those of the WAL.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::sleep;

use crate::cluster::member::local_member::Member;
use crate::cluster::runtime::machine::{now_us, spawn_blocking};
use crate::log::node::wal::{EntryId, Lag, MemberLog};

const INTERVAL: Duration = Duration::from_secs(1);

/// Where a peer's log ends.
#[derive(Clone, Copy)]
struct PeerPosition {
    /// The index after its last entry.
    end: u64,
    /// The records that all logs had got by then.
    n_appended: u64,
    /// The same position in this node's WAL, if the WAL still had the entry.
    in_wal: Option<WalPosition>,
    is_purged: bool,
    /// The lag in the WAL.
    lag: Lag,
    /// The ends of the WAL when the lag was measured.
    wal_ends: WalEnds,
}

/// The last entry that was purged, and the newest one.
type WalEnds = [Option<EntryId>; 2];

#[derive(Clone, Copy)]
struct WalPosition {
    /// The value of [`MemberLog::written_bytes`] up to there.
    written_bytes: u64,
    /// When the next entry was appended; if there was none yet, when that was measured.
    timestamp_us: u64,
}

type Positions = BTreeMap<u64, PeerPosition>;

/// Runs forever.
pub(crate) async fn watch(member: Member) {
    let mut positions = Positions::new();
    loop {
        let measured = member.clone();
        let before = positions.clone();
        // The task fails only if it panics. Then the last measurement stays.
        if let Ok((lags, now)) = spawn_blocking(move || measure(&measured, &before)).await {
            *member.lags.lock() = lags;
            positions = now;
        }
        sleep(INTERVAL).await;
    }
}

fn measure(member: &Member, before: &Positions) -> (BTreeMap<u64, Lag>, Positions) {
    let matched = member.consensus.matched_ends();
    let replica = member.consensus.replica();
    let lag = |id: u64| {
        let gossip = member.links.peer_table.gossip(id);
        // Without a match index, as on a follower, its gossip is used.
        let end = matched.get(&id).copied().flatten().or_else(|| gossip.as_ref()?.next_index)?;
        let before = before.get(&id);
        let remembered = || before.filter(|then| then.end == end).map(|then| then.n_appended);
        let n_appended =
            replica.n_appended_before(end).or_else(remembered).or_else(|| gossip?.n_appended)?;
        let (in_wal, position) = locate(replica.wal(), end, n_appended, before)?;
        let lag = Lag { n_records: replica.n_appended().saturating_sub(n_appended), ..in_wal };
        Some(((id, lag), (id, position)))
    };
    member.others().map(|other| other.id).filter_map(lag).unzip()
}

/// Measures the lag in the WAL of a peer that has the entries before `end`. `None` if the WAL can't be read.
fn locate(
    wal: &MemberLog,
    end: u64,
    n_appended: u64,
    before: Option<&PeerPosition>,
) -> Option<(Lag, PeerPosition)> {
    let wal_ends = [wal.boundary().last, wal.last()];
    // Finding an old entry reads records, which an idle node shouldn't do each second.
    if let Some(previous) = before
        && previous.end == end
        && previous.wal_ends == wal_ends
        && previous.lag.oldest_us.is_some()
    {
        return Some((previous.lag, PeerPosition { n_appended, ..*previous }));
    }

    let written_bytes = wal.written_bytes();
    let mut lag = wal.start_of(end).and_then(|start| wal.lag_from(start)).ok()?;
    let is_purged = wal.boundary().last.is_some_and(|purged| purged.index >= end);
    let in_wal = if is_purged {
        // A peer may advance between two measurements, but a snapshot takes it too far for an estimate.
        let before = before.filter(|then| then.end == end || then.end < end && !then.is_purged);
        let then = before.and_then(|then| then.in_wal);
        let n_bytes = then.map_or(0, |then| written_bytes.saturating_sub(then.written_bytes));
        lag.store_bytes = lag.store_bytes.max(n_bytes);
        lag.oldest_us = then.map(|then| then.timestamp_us);
        then
    } else {
        Some(WalPosition {
            written_bytes: written_bytes.saturating_sub(lag.store_bytes),
            timestamp_us: lag.oldest_us.unwrap_or_else(now_us),
        })
    };
    Some((lag, PeerPosition { end, n_appended, in_wal, is_purged, lag, wal_ends }))
}
