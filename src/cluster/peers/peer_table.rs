//! What a server knows of the others: what they said of themselves, when they were heard of, and whether they are trusted.

use std::collections::{BTreeMap, VecDeque};
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use super::fencing::{self, Distrust, KeptFacts, Start};
use super::protocol::{TOO_DIFFERENT, is_common};
use crate::log::Offset;
use crate::wire::peers::{self, Fence, PeerReport, Server};

/// How long after its last word a server surely still runs. The members talk to each other each second.
pub(crate) const JUST_MET: Duration = Duration::from_secs(3);

/// How long the last messages of a server that has stopped may be under way. Who still speaks after that runs beside a copy
/// of its disk.
const MAX_MESSAGE_DELAY: Duration = Duration::from_secs(60);

/// How many round trips are kept for each peer. The shortest counts, so that a busy moment doesn't.
const N_ROUND_TRIPS: usize = 5;

/// All servers that this one has met, by their numbers.
#[derive(Debug, Default)]
pub(crate) struct Neighbours {
    all: Mutex<BTreeMap<u64, Neighbour>>,
    saved: Mutex<Saved>,
}

/// What the file has, and whether it can be written.
#[derive(Debug, Default)]
struct Saved {
    facts: BTreeMap<u64, KeptFacts>,
    /// Whether it was logged that the last attempt failed.
    has_warned: bool,
}

/// Another server.
#[derive(Clone, Debug, Default)]
pub(crate) struct Neighbour {
    /// What it last said of itself, and when.
    pub(crate) met: Option<(Server, Instant)>,
    /// When it last called this server, or answered it.
    heard: Option<Instant>,
    /// When it last sent entries, or said that it leads.
    led: Option<Instant>,
    /// When it was noticed that it had been started again.
    renewed: Option<Instant>,
    /// The last failure of this node's calls to it, and when they began to fail. Its own calls may still arrive.
    failure: Option<(CallFailure, Instant)>,
    round_trips: VecDeque<Duration>,
    kept: KeptFacts,
}

/// Why a call didn't reach a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CallFailure {
    /// For people.
    pub(crate) error: String,
    /// Whether a node of another cluster has responded at its address.
    pub(crate) is_other_cluster: bool,
}

impl Neighbour {
    /// Why this node's calls fail, and for how long they have, if that is more than a moment.
    pub(crate) fn outage(&self) -> Option<(&CallFailure, Duration)> {
        let (failure, since) = self.failure.as_ref()?;
        Some((failure, since.elapsed())).filter(|(_, elapsed)| *elapsed >= JUST_MET)
    }

    pub(crate) fn round_trip(&self) -> Option<Duration> {
        let has_enough = self.round_trips.len() == N_ROUND_TRIPS;
        self.round_trips.iter().min().copied().filter(|_| has_enough)
    }

    /// Whether a message comes from the last start of the server, which may be a new one.
    fn recognizes(&mut self, start: Start) -> bool {
        let is_new = !self.kept.is_last(start);
        let is_recognized = self.kept.recognizes(start);
        if is_new && is_recognized {
            self.renewed = Some(Instant::now());
        }
        is_recognized
    }

    /// Why it is distrusted, if it is.
    pub(crate) fn distrust(&self) -> Option<&'static str> {
        self.kept.distrust()
    }

    /// Why nothing goes between it and this server, if nothing does.
    pub(crate) fn refusal(&self) -> Option<&'static str> {
        let is_foreign = || {
            let met = self.met.as_ref().map(|(met, _)| met);
            met.is_some_and(|met| !is_common(met.lowest_protocol, met.highest_protocol))
        };
        self.distrust().or_else(|| is_foreign().then_some(TOO_DIFFERENT))
    }
}

impl Neighbours {
    fn all_locked(&self) -> MutexGuard<'_, BTreeMap<u64, Neighbour>> {
        self.all.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes what a server says of itself.
    pub(crate) fn meet(&self, server: Server) {
        if server.id == 0 {
            return;
        }
        let mut all = self.all_locked();
        let neighbour = all.entry(server.id).or_default();
        let start = Start::from(server.start);
        if !neighbour.recognizes(start) {
            let met = neighbour.met.as_ref().map(|(met, _)| met);
            // What it said before it was started again may arrive late.
            let is_late = |met: &Server| {
                !neighbour.kept.is_last(met.start.into()) || server.time_us < met.time_us
            };
            let has_just_restarted =
                neighbour.renewed.is_some_and(|at| at.elapsed() < MAX_MESSAGE_DELAY);
            let is_earlier = neighbour.kept.is_earlier(start) && has_just_restarted;
            if is_earlier || met.is_some_and(is_late) {
                return;
            }
            let is_copy = neighbour.kept.is_last_number(start)
                && met.is_some_and(|met| met.peer_address != server.peer_address);
            let distrust = if is_copy { Distrust::CopiedDisk } else { Distrust::OldDisk };
            neighbour.kept.lose_trust(&server.name, distrust);
            return;
        }
        // A peer that doesn't know of a fence could make a quorum with the fenced node.
        let is_fenced = neighbour.distrust().is_some();
        let reports = if is_fenced { Vec::new() } else { server.reports.clone() };
        neighbour.met = Some((server, Instant::now()));
        neighbour.heard = Some(Instant::now());
        for report in reports {
            if let Some(distrust) = Distrust::from_message(report.fence()) {
                all.entry(report.id).or_default().kept.lose_trust(&report.name, distrust);
            }
        }
    }

    /// Notes the round trip of a call to a member, or why it failed.
    pub(crate) fn note_call(&self, id: u64, result: Result<Duration, CallFailure>) {
        let mut all = self.all_locked();
        let neighbour = all.entry(id).or_default();
        let failing_since = neighbour.failure.take().map(|(_, since)| since);
        match result {
            Ok(round_trip) => {
                neighbour.round_trips.push_front(round_trip);
                neighbour.round_trips.truncate(N_ROUND_TRIPS);
            }
            Err(failure) => {
                neighbour.failure = Some((failure, failing_since.unwrap_or_else(Instant::now)));
            }
        }
    }

    /// What others should know of a member: that it is fenced, or can't be reached.
    pub(crate) fn report(&self, member: &peers::Member) -> Option<PeerReport> {
        let all = self.all_locked();
        let neighbour = all.get(&member.id)?;
        let (fence, outage) = (neighbour.kept.fence(), neighbour.outage());
        (fence != Fence::Unspecified || outage.is_some()).then(|| PeerReport {
            id: member.id,
            name: member.name.clone(),
            fence: fence.into(),
            error: outage.map(|(failure, _)| failure.error.clone()).unwrap_or_default(),
        })
    }

    /// Notes that a member has just answered this server.
    pub(crate) fn hear(&self, id: u64) {
        self.all_locked().entry(id).or_default().heard = Some(Instant::now());
    }

    /// Notes that a member has just sent entries, or said that it leads.
    pub(crate) fn follow(&self, id: u64) {
        let mut all = self.all_locked();
        let neighbour = all.entry(id).or_default();
        (neighbour.heard, neighbour.led) = (Some(Instant::now()), Some(Instant::now()));
    }

    /// Whether a member has said within this time that it leads. One that was started again may have forgotten that.
    pub(crate) fn has_led(&self, id: u64, within: Duration) -> bool {
        let led = self.all_locked().get(&id).and_then(|neighbour| neighbour.led);
        led.is_some_and(|at| at.elapsed() <= within)
    }

    /// How long ago a server was last heard of; `None` if it never was since this one was started.
    pub(crate) fn silence(&self, id: u64) -> Option<Duration> {
        Some(self.all_locked().get(&id)?.heard?.elapsed())
    }

    /// Whether a member was heard of within this time, and counts towards majorities.
    pub(crate) fn takes_part(&self, id: u64, within: Duration) -> bool {
        let all = self.all_locked();
        let Some(neighbour) = all.get(&id) else { return false };
        let has_failed = neighbour.met.as_ref().is_some_and(|(met, _)| !met.refusal.is_empty());
        let is_silent = neighbour.heard.is_none_or(|at| at.elapsed() > within);
        !is_silent && !has_failed && neighbour.outage().is_none() && neighbour.refusal().is_none()
    }

    /// The offset after the last committed record of a server, as it last told it.
    pub(crate) fn next_offset(&self, id: u64) -> Option<Offset> {
        let all = self.all_locked();
        all.get(&id)?.met.as_ref().map(|(server, _)| Offset(server.next_offset))
    }

    /// Whether a message comes from the last start of a server. If not, its disk is old, or the message is late.
    pub(crate) fn recognize(&self, id: u64, start: Option<peers::Start>) -> bool {
        self.all_locked().entry(id).or_default().recognizes(Start::from(start))
    }

    /// The address that a server has told.
    pub(crate) fn address(&self, id: u64) -> Option<String> {
        let all = self.all_locked();
        let (server, _) = all.get(&id)?.met.as_ref()?;
        Some(server.peer_address.clone()).filter(|address| !address.is_empty())
    }

    /// What the servers that this one has met within this time have last said of themselves.
    pub(crate) fn met(&self, within: Duration) -> Vec<Server> {
        let all = self.all_locked();
        let met = all.values().filter_map(|neighbour| neighbour.met.as_ref());
        met.filter(|(_, at)| at.elapsed() <= within).map(|(server, _)| server.clone()).collect()
    }

    /// The time of a server's clock now, if it has just told it.
    pub(crate) fn time_us(&self, id: u64) -> Option<u64> {
        let all = self.all_locked();
        let (server, at) = all.get(&id)?.met.as_ref()?;
        let elapsed = Some(at.elapsed()).filter(|elapsed| *elapsed < JUST_MET)?;
        server.time_us.checked_add(u64::try_from(elapsed.as_micros()).ok()?)
    }

    /// Whether a server surely runs.
    pub(crate) fn has_just_met(&self, id: u64) -> bool {
        let all = self.all_locked();
        let met = all.get(&id).and_then(|neighbour| neighbour.met.as_ref());
        met.is_some_and(|(_, at)| at.elapsed() < JUST_MET)
    }

    /// The numbers of all servers that this one has met.
    pub(crate) fn ids(&self) -> Vec<u64> {
        self.all_locked().keys().copied().collect()
    }

    /// Why nothing goes between a server and this one, if nothing does.
    pub(crate) fn refusal(&self, id: u64) -> Option<&'static str> {
        self.all_locked().get(&id)?.refusal()
    }

    /// Whether a server has broken a promise, so that it has to be replaced.
    pub(crate) fn is_distrusted(&self, id: u64) -> bool {
        self.all_locked().get(&id).is_some_and(|neighbour| neighbour.distrust().is_some())
    }

    /// Why nothing goes between two nodes, if nothing does: either may be fenced.
    pub(crate) fn refusal_between(&self, one: u64, other: u64) -> Option<&'static str> {
        self.refusal(one).or_else(|| self.refusal(other))
    }

    /// Notes that a server has all committed entries below `end`.
    pub(crate) fn acknowledge(&self, id: u64, end: u64) {
        let mut all = self.all_locked();
        all.entry(id).or_default().kept.acknowledge(end);
    }

    /// Notes that a server doesn't have the entry `index`. Returns whether it had acknowledged it.
    pub(crate) fn miss(&self, id: u64, index: u64) -> bool {
        let mut all = self.all_locked();
        let neighbour = all.entry(id).or_default();
        let has_lost = neighbour.kept.has_acknowledged(index);
        if has_lost {
            let name = neighbour.met.as_ref().map_or_else(String::new, |(met, _)| met.name.clone());
            neighbour.kept.lose_trust(&name, Distrust::LostEntries);
        }
        has_lost
    }

    pub(crate) fn get(&self, id: u64) -> Option<Neighbour> {
        self.all_locked().get(&id).cloned()
    }

    /// Reads what an earlier run has kept.
    pub(crate) fn load(&self, file: &Path) {
        let kept = fencing::read(file);
        let neighbour = |(id, kept): (&u64, &KeptFacts)| {
            (*id, Neighbour { kept: *kept, ..Neighbour::default() })
        };
        *self.all_locked() = kept.iter().map(neighbour).collect();
        self.saved.lock().unwrap_or_else(PoisonError::into_inner).facts = kept;
    }

    /// Keeps what has changed, for the next run. What can't be written is kept by a later call. Blocks on the disk.
    pub(crate) fn save(&self, file: &Path) {
        let all = self.all_locked().clone();
        let facts: BTreeMap<u64, KeptFacts> =
            all.into_iter().map(|(id, neighbour)| (id, neighbour.kept)).collect();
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
