//! The peer table: each peer's last gossip, its release, its liveness, and whether it is fenced.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::fencing::{FenceReason, FencingState, Incarnation};
use super::leader_causes::LeaderCauses;
use super::protocol::{INCOMPATIBLE, PROTOCOLS, is_compatible};
use crate::cluster::runtime::machine::files;
use crate::locks::Mutex;
use crate::log;
use crate::log::fs::{Access, read_full, write_full};
use crate::wire::peers::{self, Fence, NodeInfo, PeerReport};

/// How long gossip counts as proof that its sender runs. Nodes gossip each second.
pub(crate) const GOSSIP_MAX_AGE: Duration = Duration::from_secs(3);

/// How long a node may be silent before it counts as unavailable.
pub(crate) const MAX_SILENCE: Duration = Duration::from_secs(5);

/// How long a node that was stopped on purpose may stay down without a warning. A reboot takes less.
const MAX_PLANNED_ABSENCE: Duration = Duration::from_secs(300);

/// How long the last messages of a stopped incarnation may be in flight. One that still sends after that runs beside a
/// copy of its disk.
const MAX_MESSAGE_DELAY: Duration = Duration::from_secs(60);

/// Why a node blocks a peer that has executed something else, while no quorum agrees with either.
pub(crate) const DIVERGED: &str = "it has diverged from the node that you ask, and each may hold records that the other \
                                   lacks: keep both directories, and start the other voters, which decide";

/// How many round trips are kept for each peer. The shortest counts, so that a busy moment doesn't.
const N_ROUND_TRIPS: usize = 5;

/// All nodes that this one has had contact with, by node ID.
#[derive(Debug, Default)]
pub(crate) struct PeerTable {
    all: Mutex<BTreeMap<u64, PeerState>>,
    saved: Mutex<Saved>,
    pub(crate) leader_causes: LeaderCauses,
    /// This node's `--compatible-with`.
    pub(crate) compatible_with: Option<log::Release>,
}

/// The content of the peer table's file, and whether the file can be written.
#[derive(Debug, Default)]
struct Saved {
    facts: BTreeMap<u64, Remembered>,
    /// Whether it was logged that the last attempt failed.
    has_warned: bool,
}

/// This node's view of one peer.
#[derive(Clone, Debug, Default)]
pub(crate) struct PeerState {
    /// The peer's last gossip, and when that arrived.
    pub(crate) gossip: Option<(NodeInfo, Instant)>,
    /// When it last sent a request or a response.
    last_contact: Option<Instant>,
    /// When it last sent entries or a heartbeat.
    led: Option<Instant>,
    pub(crate) release: Release,
    /// When its current incarnation was first seen.
    restarted_at: Option<Instant>,
    /// The last failure of this node's calls to it, and when they began to fail. Its own calls may still arrive.
    failure: Option<(CallFailure, Instant)>,
    round_trips: VecDeque<Duration>,
    fencing: FencingState,
    /// The last term in which this node led it, and the index after the entries that it acknowledged then.
    matched: (u64, u64),
    /// Whether it has executed something else than this node.
    has_diverged: bool,
}

/// Why a call didn't reach a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CallFailure {
    /// Human-readable.
    pub(crate) error: String,
    /// Whether a node of another cluster has responded at its address.
    pub(crate) is_other_cluster: bool,
}

/// Why the node of `info` can't reach the node `id`, if it reports that.
pub(crate) fn call_error(info: &NodeInfo, id: u64) -> Option<&str> {
    Some(&info.reports.iter().find(|report| report.id == id && !report.error.is_empty())?.error)
}

impl PeerState {
    /// Why this node's calls fail, and for how long they have, if that is more than a moment.
    pub(crate) fn outage(&self) -> Option<(&CallFailure, Duration)> {
        let (failure, since) = self.failure.as_ref()?;
        Some((failure, since.elapsed())).filter(|(_, elapsed)| *elapsed >= GOSSIP_MAX_AGE)
    }

    pub(crate) fn round_trip(&self) -> Option<Duration> {
        let has_enough = self.round_trips.len() == N_ROUND_TRIPS;
        if has_enough { self.round_trips.iter().min().copied() } else { None }
    }

    /// Whether a message comes from the peer's current incarnation, which may be a new one.
    fn accepts(&mut self, incarnation: Incarnation) -> bool {
        let is_new = !self.fencing.is_last(incarnation);
        let is_accepted = self.fencing.accepts(incarnation);
        if is_new && is_accepted {
            self.restarted_at = Some(Instant::now());
        }
        is_accepted
    }

    /// Notes the highest protocol of its current incarnation.
    fn note_protocol(&mut self, protocol: u32) {
        self.release.protocol = protocol;
        self.release.incarnation = self.fencing.incarnation();
    }

    pub(crate) fn fence_reason(&self) -> Option<&'static str> {
        self.fencing.fence_reason()
    }

    /// Why traffic with it is blocked, if it is: it is fenced, has diverged, or its version is incompatible.
    pub(crate) fn block_reason(&self) -> Option<&'static str> {
        let diverged = self.has_diverged.then_some(DIVERGED);
        self.fence_reason().or(diverged).or_else(|| self.is_incompatible().then_some(INCOMPATIBLE))
    }

    /// Only gossip counts. The protocol in the peer table's file may be from before all nodes were upgraded together.
    fn is_incompatible(&self) -> bool {
        let gossip = self.gossip.as_ref();
        gossip.is_some_and(|(info, _)| !is_compatible(info.lowest_protocol, info.highest_protocol))
    }
}

impl PeerTable {
    pub(crate) fn new(compatible_with: Option<log::Release>) -> PeerTable {
        PeerTable { compatible_with, ..PeerTable::default() }
    }

    /// The highest protocol that this node reports to its peers, and uses itself. A node that has to stay compatible
    /// with an older release reports that release's, so the rule for mixed clusters keeps all newer features off.
    pub(crate) fn own_protocol(&self) -> u32 {
        self.compatible_with.unwrap_or(log::Release::CURRENT).protocol()
    }

    /// Records a peer's gossip. Fences the peer if its incarnation is stale, and adopts the fences that it reports.
    pub(crate) fn note_gossip(&self, info: NodeInfo) {
        if info.id == 0 {
            return;
        }

        let mut all = self.all.lock();
        let peer = all.entry(info.id).or_default();
        let incarnation = Incarnation::from(info.incarnation);
        if !peer.accepts(incarnation) {
            let gossip = peer.gossip.as_ref().map(|(gossip, _)| gossip);
            // Gossip from before a restart may arrive late.
            let is_late = |gossip: &NodeInfo| {
                !peer.fencing.is_last(gossip.incarnation.into()) || info.time_us < gossip.time_us
            };
            let has_just_restarted =
                peer.restarted_at.is_some_and(|at| at.elapsed() < MAX_MESSAGE_DELAY);
            let is_earlier = peer.fencing.is_earlier(incarnation) && has_just_restarted;
            if is_earlier || gossip.is_some_and(is_late) {
                return;
            }

            let is_copy = peer.fencing.is_last_number(incarnation)
                && gossip.is_some_and(|gossip| gossip.peer_address != info.peer_address);
            let fence_reason = if is_copy { FenceReason::CopiedDisk } else { FenceReason::OldDisk };
            peer.fencing.set_fenced(&info.name, fence_reason);
            return;
        }

        // A peer that doesn't know of a fence could make a quorum with the fenced node.
        let is_fenced = peer.fence_reason().is_some();
        let reports = if is_fenced { Vec::new() } else { info.reports.clone() };
        if !is_compatible(info.lowest_protocol, info.highest_protocol) && !peer.is_incompatible() {
            tracing::error!(
                "node {} runs proglog {}, and is refused: {INCOMPATIBLE}",
                info.name,
                info.version
            );
        }
        peer.note_protocol(info.highest_protocol);
        peer.release.version.clone_from(&info.version);
        peer.gossip = Some((info, Instant::now()));
        peer.last_contact = Some(Instant::now());

        for report in reports {
            if let Some(fence_reason) = FenceReason::from_message(report.fence()) {
                all.entry(report.id).or_default().fencing.set_fenced(&report.name, fence_reason);
            }
        }
    }

    /// Notes the round trip of a call to a member, or why it failed.
    pub(crate) fn note_call(&self, id: u64, result: Result<Duration, CallFailure>) {
        let mut all = self.all.lock();
        let peer = all.entry(id).or_default();
        let failing_since = peer.failure.take().map(|(_, since)| since);
        match result {
            Ok(round_trip) => {
                peer.round_trips.push_front(round_trip);
                peer.round_trips.truncate(N_ROUND_TRIPS);
            }
            Err(failure) => {
                peer.failure = Some((failure, failing_since.unwrap_or_else(Instant::now)));
            }
        }
    }

    /// The report to gossip about a member, if it is fenced, has diverged, or can't be reached.
    pub(crate) fn report(&self, member: &peers::Member) -> Option<PeerReport> {
        let all = self.all.lock();
        let peer = all.get(&member.id)?;
        let fence = peer.fencing.fence();
        let outage = peer.outage();
        (fence != Fence::Unspecified || peer.has_diverged || outage.is_some()).then(|| PeerReport {
            id: member.id,
            name: member.name.clone(),
            fence: fence.into(),
            has_diverged: peer.has_diverged,
            highest_protocol: peer.release.protocol,
            error: outage.map(|(failure, _)| failure.error.clone()).unwrap_or_default(),
        })
    }

    pub(crate) fn note_response(&self, id: u64) {
        self.all.lock().entry(id).or_default().last_contact = Some(Instant::now());
    }

    /// Records entries or a heartbeat from a leader.
    pub(crate) fn follow(&self, id: u64, protocol: u32) {
        let mut all = self.all.lock();
        let peer = all.entry(id).or_default();
        peer.last_contact = Some(Instant::now());
        peer.led = Some(Instant::now());
        peer.note_protocol(protocol);
    }

    /// The highest protocol that a peer has last named, perhaps before it was restarted; 0 if it never has.
    pub(crate) fn last_protocol(&self, id: u64) -> u32 {
        self.all.lock().get(&id).map_or(0, |peer| peer.release.protocol)
    }

    /// Whether a peer is known to speak this protocol. What it has said counts while it is down, but not once it has
    /// started again: it may have been rolled back. A peer without the lowest protocol gets no traffic at all.
    pub(crate) fn speaks(&self, id: u64, protocol: u32) -> bool {
        if protocol <= *PROTOCOLS.start() {
            return true;
        }
        let all = self.all.lock();
        let Some(PeerState { release, fencing, last_contact, .. }) = all.get(&id) else {
            return false;
        };
        // The peer may have been rolled back while this node was down. Then only the other nodes know that.
        let is_confirmed_by_others = || {
            let mut gossip = all.values().filter_map(|peer| peer.gossip.as_ref()).peekable();
            let is_older =
                |it: &PeerReport| it.id == id && (1..protocol).contains(&it.highest_protocol);
            gossip.peek().is_some() && !gossip.any(|(info, _)| info.reports.iter().any(is_older))
        };
        release.protocol >= protocol
            && fencing.is_last(release.incarnation)
            && (last_contact.is_some() || is_confirmed_by_others())
    }

    /// Whether a peer has acted as the leader within this time. One that has restarted may no longer be the leader.
    pub(crate) fn has_led(&self, id: u64, within: Duration) -> bool {
        let led = self.all.lock().get(&id).and_then(|peer| peer.led);
        led.is_some_and(|at| at.elapsed() <= within)
    }

    /// Whether a peer has announced that it stops, and hasn't come back since.
    pub(crate) fn has_announced_stop(&self, id: u64) -> bool {
        let all = self.all.lock();
        all.get(&id).and_then(|peer| peer.gossip.as_ref()).is_some_and(|(info, _)| info.is_stopping)
    }

    /// Whether a peer has announced its stop so recently that it may just be restarting.
    pub(crate) fn is_expected_back(&self, id: u64) -> bool {
        let all = self.all.lock();
        let gossip = all.get(&id).and_then(|peer| peer.gossip.as_ref());
        gossip.is_some_and(|(info, at)| info.is_stopping && at.elapsed() < MAX_PLANNED_ABSENCE)
    }

    /// The time since the last contact with a peer; `None` if there was none since this node started.
    pub(crate) fn silence(&self, id: u64) -> Option<Duration> {
        Some(self.all.lock().get(&id)?.last_contact?.elapsed())
    }

    /// Whether a peer was in contact within this time, and counts towards a quorum.
    pub(crate) fn is_available(&self, id: u64, within: Duration) -> bool {
        let all = self.all.lock();
        let Some(peer) = all.get(&id) else { return false };
        let has_failed =
            peer.gossip.as_ref().is_some_and(|(gossip, _)| !gossip.unavailable_reason.is_empty());
        let is_silent = peer.last_contact.is_none_or(|at| at.elapsed() > within);
        !is_silent && !has_failed && peer.outage().is_none() && peer.block_reason().is_none()
    }

    /// Whether a message comes from a peer's current incarnation. If not, the message is delayed, or the disk was
    /// restored.
    pub(crate) fn accept_incarnation(
        &self,
        id: u64,
        incarnation: Option<peers::Incarnation>,
    ) -> bool {
        self.all.lock().entry(id).or_default().accepts(Incarnation::from(incarnation))
    }

    /// The address that a peer has gossiped.
    pub(crate) fn address(&self, id: u64) -> Option<String> {
        let all = self.all.lock();
        let (info, _) = all.get(&id)?.gossip.as_ref()?;
        Some(info.peer_address.clone()).filter(|address| !address.is_empty())
    }

    /// The last gossip of each peer, if it is no older than `within`.
    pub(crate) fn recent_gossip(&self, within: Duration) -> Vec<NodeInfo> {
        let all = self.all.lock();
        let gossip = all.values().filter_map(|peer| peer.gossip.as_ref());
        gossip.filter(|(_, at)| at.elapsed() <= within).map(|(info, _)| info.clone()).collect()
    }

    /// A peer's current clock, extrapolated from recent gossip.
    pub(crate) fn time_us(&self, id: u64) -> Option<u64> {
        let all = self.all.lock();
        let (info, at) = all.get(&id)?.gossip.as_ref()?;
        let elapsed = Some(at.elapsed()).filter(|elapsed| *elapsed < GOSSIP_MAX_AGE)?;
        info.time_us.checked_add(u64::try_from(elapsed.as_micros()).ok()?)
    }

    /// Whether a peer is certain to be running.
    pub(crate) fn has_recent_gossip(&self, id: u64) -> bool {
        let all = self.all.lock();
        let gossip = all.get(&id).and_then(|peer| peer.gossip.as_ref());
        gossip.is_some_and(|(_, at)| at.elapsed() < GOSSIP_MAX_AGE)
    }

    pub(crate) fn ids(&self) -> Vec<u64> {
        self.all.lock().keys().copied().collect()
    }

    /// Why traffic with a peer is blocked, if it is.
    pub(crate) fn block_reason(&self, id: u64) -> Option<&'static str> {
        self.all.lock().get(&id)?.block_reason()
    }

    /// Whether a node is fenced, so that it has to be replaced.
    pub(crate) fn is_fenced(&self, id: u64) -> bool {
        self.all.lock().get(&id).is_some_and(|peer| peer.fence_reason().is_some())
    }

    /// Why traffic between two nodes is blocked, if it is: either may be fenced.
    pub(crate) fn block_reason_between(&self, one: u64, other: u64) -> Option<&'static str> {
        self.block_reason(one).or_else(|| self.block_reason(other))
    }

    /// Records that a peer has all committed entries below `end`.
    pub(crate) fn acknowledge(&self, id: u64, end: u64) {
        let mut all = self.all.lock();
        all.entry(id).or_default().fencing.acknowledge(end);
    }

    /// Records that a peer has this leader's entries below `end`, committed or not. Within the term it must keep them.
    pub(crate) fn note_matched(&self, id: u64, term: u64, end: u64) {
        let mut all = self.all.lock();
        let peer = all.entry(id).or_default();
        peer.matched = peer.matched.max((term, end));
    }

    /// Records that a peer lacks the entry `index`. If it had acknowledged that entry, fences it and returns `true`.
    pub(crate) fn note_missing(&self, id: u64, term: u64, index: u64) -> bool {
        let mut all = self.all.lock();
        let peer = all.entry(id).or_default();
        let had_matched = peer.matched.0 == term && index < peer.matched.1;
        let has_lost = had_matched || peer.fencing.has_acknowledged(index);
        if has_lost {
            let name =
                peer.gossip.as_ref().map_or_else(String::new, |(gossip, _)| gossip.name.clone());
            peer.fencing.set_fenced(&name, FenceReason::LostEntries);
        }
        has_lost
    }

    pub(crate) fn get(&self, id: u64) -> Option<PeerState> {
        self.all.lock().get(&id).cloned()
    }

    /// The last gossip of a node, however old it is.
    pub(crate) fn gossip(&self, id: u64) -> Option<NodeInfo> {
        Some(self.all.lock().get(&id)?.gossip.as_ref()?.0.clone())
    }

    /// Loads the persisted fencing states and releases.
    pub(crate) fn load(&self, file: &Path) {
        let facts = read(file);
        let peer = |(id, Remembered { fencing, release })| {
            (id, PeerState { fencing, release, ..PeerState::default() })
        };
        *self.all.lock() = facts.clone().into_iter().map(peer).collect();
        self.saved.lock().facts = facts;
    }

    /// Persists them if they have changed. After a failure, the next call retries. Blocks on the disk.
    pub(crate) fn save(&self, file: &Path) {
        let all = self.all.lock().clone();
        let remembered =
            |(id, PeerState { fencing, release, .. })| (id, Remembered { fencing, release });
        let facts: BTreeMap<u64, Remembered> = all.into_iter().map(remembered).collect();
        let mut saved = self.saved.lock();
        if saved.facts == facts {
            return;
        }
        match replace(file, &facts) {
            Ok(()) => *saved = Saved { facts, has_warned: false },
            Err(_) if saved.has_warned => {}
            Err(error) => {
                saved.has_warned = true;
                tracing::warn!(%error, "can't write {}; retrying each second", file.display());
            }
        }
    }
}

/// The peer table's record of divergence: which peers differ from this node, and which nodes are fenced for that.
impl PeerTable {
    /// Blocks a peer that has executed something else than this node, so that the two never form a quorum.
    pub(crate) fn note_diverged(&self, id: u64, name: &str) {
        let mut all = self.all.lock();
        if !std::mem::replace(&mut all.entry(id).or_default().has_diverged, true) {
            tracing::error!(server = name, "{name} and this node have diverged");
        }
    }

    /// Whether a peer has executed something else than this node.
    pub(crate) fn has_diverged(&self, id: u64) -> bool {
        self.all.lock().get(&id).is_some_and(|peer| peer.has_diverged)
    }

    /// Fences a node that has diverged from the quorum. Gossip spreads the fence.
    pub(crate) fn fence_as_diverged(&self, id: u64, name: &str) {
        self.all.lock().entry(id).or_default().fencing.set_fenced(name, FenceReason::Diverged);
    }

    pub(crate) fn is_fenced_as_diverged(&self, id: u64) -> bool {
        self.all.lock().get(&id).is_some_and(|peer| peer.fencing.fence() == Fence::Diverged)
    }
}

// The file with what a node remembers of its peers when it restarts. The serialized names are part of the format.

/// What is remembered of one peer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Remembered {
    #[serde(flatten)]
    pub(super) fencing: FencingState,
    #[serde(default)]
    pub(super) release: Release,
}

/// The release of proglog that a peer has last reported.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Release {
    /// Empty if the peer has never gossiped.
    pub(crate) version: String,
    /// The highest protocol that it speaks; 0 if it has never said so.
    pub(crate) protocol: u32,
    /// The incarnation that has named this protocol. A later one may run an older program.
    pub(super) incarnation: Incarnation,
}

/// Reads the file, by node ID.
pub(super) fn read(file: &Path) -> BTreeMap<u64, Remembered> {
    let peers = match read_all(file) {
        Ok(bytes) => serde_json::from_slice(&bytes).map_err(io::Error::from),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(BTreeMap::new()),
        Err(error) => Err(error),
    };
    peers.unwrap_or_else(|error| {
        let file = file.display();
        tracing::warn!(%error, "{file} can't be read: restored disks of other nodes may go unnoticed");
        BTreeMap::new()
    })
}

/// Replaces the file by a rename. There is no fsync, which would stall appends each second: after a power loss the file
/// may be stale or empty, and a restored disk may then go unnoticed.
pub(super) fn replace(file: &Path, facts: &BTreeMap<u64, Remembered>) -> io::Result<()> {
    let files = files();
    let new = file.with_extension("new");
    match files.remove_file(&new) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let written = files.open(&new, Access::CreateNew)?;
    write_full(&*written, &serde_json::to_vec(facts)?, 0)?;
    files.rename(&new, file)
}

fn read_all(file: &Path) -> io::Result<Vec<u8>> {
    let file = files().open(file, Access::Read)?;
    let mut bytes = vec![0; file.len()? as usize];
    let n_read = read_full(&*file, &mut bytes, 0)?;
    bytes.truncate(n_read);
    Ok(bytes)
}

#[cfg(test)]
mod tests;
