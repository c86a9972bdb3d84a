//! What a server knows of the others: what they said of themselves, when they were heard of, and whether they are trusted.

use std::collections::{BTreeMap, VecDeque};
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use super::fencing::{self, FenceReason, FencingState, Incarnation};
use super::protocol::{INCOMPATIBLE, is_compatible};
use crate::log::Offset;
use crate::wire::peers::{self, Fence, NodeInfo, PeerReport};

/// How long after its last word a server surely still runs. The members talk to each other each second.
pub(crate) const GOSSIP_MAX_AGE: Duration = Duration::from_secs(3);

/// How long the last messages of a server that has stopped may be under way. Who still speaks after that runs beside a copy
/// of its disk.
const MAX_MESSAGE_DELAY: Duration = Duration::from_secs(60);

/// How many round trips are kept for each peer. The shortest counts, so that a busy moment doesn't.
const N_ROUND_TRIPS: usize = 5;

/// All servers that this one has met, by their numbers.
#[derive(Debug, Default)]
pub(crate) struct PeerTable {
    all: Mutex<BTreeMap<u64, PeerState>>,
    saved: Mutex<Saved>,
}

/// What the file has, and whether it can be written.
#[derive(Debug, Default)]
struct Saved {
    facts: BTreeMap<u64, FencingState>,
    /// Whether it was logged that the last attempt failed.
    has_warned: bool,
}

/// Another server.
#[derive(Clone, Debug, Default)]
pub(crate) struct PeerState {
    /// What it last said of itself, and when.
    pub(crate) gossip: Option<(NodeInfo, Instant)>,
    /// When it last called this server, or answered it.
    last_contact: Option<Instant>,
    /// When it last sent entries, or said that it leads.
    led: Option<Instant>,
    /// When it was noticed that it had been started again.
    restarted_at: Option<Instant>,
    /// The last failure of this node's calls to it, and when they began to fail. Its own calls may still arrive.
    failure: Option<(CallFailure, Instant)>,
    round_trips: VecDeque<Duration>,
    fencing: FencingState,
}

/// Why a call didn't reach a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CallFailure {
    /// For people.
    pub(crate) error: String,
    /// Whether a node of another cluster has responded at its address.
    pub(crate) is_other_cluster: bool,
}

impl PeerState {
    /// Why this node's calls fail, and for how long they have, if that is more than a moment.
    pub(crate) fn outage(&self) -> Option<(&CallFailure, Duration)> {
        let (failure, since) = self.failure.as_ref()?;
        Some((failure, since.elapsed())).filter(|(_, elapsed)| *elapsed >= GOSSIP_MAX_AGE)
    }

    pub(crate) fn round_trip(&self) -> Option<Duration> {
        let has_enough = self.round_trips.len() == N_ROUND_TRIPS;
        self.round_trips.iter().min().copied().filter(|_| has_enough)
    }

    /// Whether a message comes from the last start of the server, which may be a new one.
    fn accepts(&mut self, incarnation: Incarnation) -> bool {
        let is_new = !self.fencing.is_last(incarnation);
        let is_accepted = self.fencing.accepts(incarnation);
        if is_new && is_accepted {
            self.restarted_at = Some(Instant::now());
        }
        is_accepted
    }

    /// Why it is distrusted, if it is.
    pub(crate) fn fence_reason(&self) -> Option<&'static str> {
        self.fencing.fence_reason()
    }

    /// Why nothing goes between it and this server, if nothing does.
    pub(crate) fn block_reason(&self) -> Option<&'static str> {
        let is_incompatible = || {
            let gossip = self.gossip.as_ref().map(|(gossip, _)| gossip);
            gossip.is_some_and(|gossip| {
                !is_compatible(gossip.lowest_protocol, gossip.highest_protocol)
            })
        };
        self.fence_reason().or_else(|| is_incompatible().then_some(INCOMPATIBLE))
    }
}

impl PeerTable {
    fn all_locked(&self) -> MutexGuard<'_, BTreeMap<u64, PeerState>> {
        self.all.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes what a server says of itself.
    pub(crate) fn note_gossip(&self, info: NodeInfo) {
        if info.id == 0 {
            return;
        }
        let mut all = self.all_locked();
        let peer = all.entry(info.id).or_default();
        let incarnation = Incarnation::from(info.incarnation);
        if !peer.accepts(incarnation) {
            let gossip = peer.gossip.as_ref().map(|(gossip, _)| gossip);
            // What it said before it was started again may arrive late.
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
        let mut all = self.all_locked();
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

    /// What others should know of a member: that it is fenced, or can't be reached.
    pub(crate) fn report(&self, member: &peers::Member) -> Option<PeerReport> {
        let all = self.all_locked();
        let peer = all.get(&member.id)?;
        let (fence, outage) = (peer.fencing.fence(), peer.outage());
        (fence != Fence::Unspecified || outage.is_some()).then(|| PeerReport {
            id: member.id,
            name: member.name.clone(),
            fence: fence.into(),
            error: outage.map(|(failure, _)| failure.error.clone()).unwrap_or_default(),
        })
    }

    /// Notes that a member has just answered this server.
    pub(crate) fn note_response(&self, id: u64) {
        self.all_locked().entry(id).or_default().last_contact = Some(Instant::now());
    }

    /// Notes that a member has just sent entries, or said that it leads.
    pub(crate) fn follow(&self, id: u64) {
        let mut all = self.all_locked();
        let peer = all.entry(id).or_default();
        (peer.last_contact, peer.led) = (Some(Instant::now()), Some(Instant::now()));
    }

    /// Whether a member has said within this time that it leads. One that was started again may have forgotten that.
    pub(crate) fn has_led(&self, id: u64, within: Duration) -> bool {
        let led = self.all_locked().get(&id).and_then(|peer| peer.led);
        led.is_some_and(|at| at.elapsed() <= within)
    }

    /// How long ago a server was last heard of; `None` if it never was since this one was started.
    pub(crate) fn silence(&self, id: u64) -> Option<Duration> {
        Some(self.all_locked().get(&id)?.last_contact?.elapsed())
    }

    /// Whether a member was heard of within this time, and counts towards majorities.
    pub(crate) fn is_available(&self, id: u64, within: Duration) -> bool {
        let all = self.all_locked();
        let Some(peer) = all.get(&id) else { return false };
        let has_failed =
            peer.gossip.as_ref().is_some_and(|(gossip, _)| !gossip.unavailable_reason.is_empty());
        let is_silent = peer.last_contact.is_none_or(|at| at.elapsed() > within);
        !is_silent && !has_failed && peer.outage().is_none() && peer.block_reason().is_none()
    }

    /// The offset after the last committed record of a server, as it last told it.
    pub(crate) fn next_offset(&self, id: u64) -> Option<Offset> {
        let all = self.all_locked();
        all.get(&id)?.gossip.as_ref().map(|(info, _)| Offset(info.next_offset))
    }

    /// Whether a message comes from the last start of a server. If not, its disk is old, or the message is late.
    pub(crate) fn accept_incarnation(
        &self,
        id: u64,
        incarnation: Option<peers::Incarnation>,
    ) -> bool {
        self.all_locked().entry(id).or_default().accepts(Incarnation::from(incarnation))
    }

    /// The address that a server has told.
    pub(crate) fn address(&self, id: u64) -> Option<String> {
        let all = self.all_locked();
        let (info, _) = all.get(&id)?.gossip.as_ref()?;
        Some(info.peer_address.clone()).filter(|address| !address.is_empty())
    }

    /// What the servers that this one has met within this time have last said of themselves.
    pub(crate) fn recent_gossip(&self, within: Duration) -> Vec<NodeInfo> {
        let all = self.all_locked();
        let gossip = all.values().filter_map(|peer| peer.gossip.as_ref());
        gossip.filter(|(_, at)| at.elapsed() <= within).map(|(info, _)| info.clone()).collect()
    }

    /// The time of a server's clock now, if it has just told it.
    pub(crate) fn time_us(&self, id: u64) -> Option<u64> {
        let all = self.all_locked();
        let (info, at) = all.get(&id)?.gossip.as_ref()?;
        let elapsed = Some(at.elapsed()).filter(|elapsed| *elapsed < GOSSIP_MAX_AGE)?;
        info.time_us.checked_add(u64::try_from(elapsed.as_micros()).ok()?)
    }

    /// Whether a server surely runs.
    pub(crate) fn has_recent_gossip(&self, id: u64) -> bool {
        let all = self.all_locked();
        let gossip = all.get(&id).and_then(|peer| peer.gossip.as_ref());
        gossip.is_some_and(|(_, at)| at.elapsed() < GOSSIP_MAX_AGE)
    }

    /// The numbers of all servers that this one has met.
    pub(crate) fn ids(&self) -> Vec<u64> {
        self.all_locked().keys().copied().collect()
    }

    /// Why nothing goes between a server and this one, if nothing does.
    pub(crate) fn block_reason(&self, id: u64) -> Option<&'static str> {
        self.all_locked().get(&id)?.block_reason()
    }

    /// Whether a server has broken a promise, so that it has to be replaced.
    pub(crate) fn is_fenced(&self, id: u64) -> bool {
        self.all_locked().get(&id).is_some_and(|peer| peer.fence_reason().is_some())
    }

    /// Why nothing goes between two nodes, if nothing does: either may be fenced.
    pub(crate) fn block_reason_between(&self, one: u64, other: u64) -> Option<&'static str> {
        self.block_reason(one).or_else(|| self.block_reason(other))
    }

    /// Notes that a server has all committed entries below `end`.
    pub(crate) fn acknowledge(&self, id: u64, end: u64) {
        let mut all = self.all_locked();
        all.entry(id).or_default().fencing.acknowledge(end);
    }

    /// Notes that a server doesn't have the entry `index`. Returns whether it had acknowledged it.
    pub(crate) fn note_missing(&self, id: u64, index: u64) -> bool {
        let mut all = self.all_locked();
        let peer = all.entry(id).or_default();
        let has_lost = peer.fencing.has_acknowledged(index);
        if has_lost {
            let name =
                peer.gossip.as_ref().map_or_else(String::new, |(gossip, _)| gossip.name.clone());
            peer.fencing.set_fenced(&name, FenceReason::LostEntries);
        }
        has_lost
    }

    pub(crate) fn get(&self, id: u64) -> Option<PeerState> {
        self.all_locked().get(&id).cloned()
    }

    /// Reads what an earlier run has kept.
    pub(crate) fn load(&self, file: &Path) {
        let fencing = fencing::read(file);
        let peer = |(id, fencing): (&u64, &FencingState)| {
            (*id, PeerState { fencing: *fencing, ..PeerState::default() })
        };
        *self.all_locked() = fencing.iter().map(peer).collect();
        self.saved.lock().unwrap_or_else(PoisonError::into_inner).facts = fencing;
    }

    /// Keeps what has changed, for the next run. What can't be written is kept by a later call. Blocks on the disk.
    pub(crate) fn save(&self, file: &Path) {
        let all = self.all_locked().clone();
        let facts: BTreeMap<u64, FencingState> =
            all.into_iter().map(|(id, peer)| (id, peer.fencing)).collect();
        let mut saved = self.saved.lock().unwrap_or_else(PoisonError::into_inner);
        if saved.facts == facts {
            return;
        }
        match fencing::replace(file, &facts) {
            Ok(()) => *saved = Saved { facts, has_warned: false },
            Err(_) if saved.has_warned => {}
            Err(error) => {
                saved.has_warned = true;
                tracing::warn!(%error, "can't write {}; trying again each second", file.display());
            }
        }
    }
}

#[cfg(test)]
mod tests;
