//! The group coordinator, which runs on the cluster's leader and keeps all groups in memory.
//!
//! A request changes its group through [`Coordinator::change`], which wakes that group's task. The task removes expired
//! members, runs the assignor and stores the group in the catalog if necessary, and only then sends the replies.
//!
//! What this file says of generations also holds for the epochs of the consumer protocol.
//!
//! Invariants
//! - The groups in memory belong to one Raft term. They are loaded from the catalog when the server begins to lead, and
//!   are stored only while it leads in that term.
//! - A commit that was accepted is complete before the next generation gets its assignments, so it never moves the
//!   cursor of a partition that has a new owner.
//! - A group's generation never decreases, even though a group without members is forgotten. For this, the coordinator
//!   stores one number, the generation floor, from which all new groups count. The floor is raised to a group's
//!   generation before the group is forgotten.
//! - The catalog has the members of every group that has handed out a generation. If a forced reset or deletion removes
//!   them from the catalog, they have to join again as new members, and a later coordinator doesn't know their
//!   generation.

mod task;

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::future::pending;
use std::hash::{BuildHasher, Hash, RandomState};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use lru::LruCache;
use tokio::sync::{Notify, OwnedRwLockReadGuard, RwLock, oneshot};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep, timeout};

use super::any::{AnyGroup, GroupListing};
use super::consumer::{CommitKind, HeldTopics};
use super::state::{Reply, Room};
use crate::locks::{Mutex, MutexGuard};
use crate::log::{
    Catalog, Change, Cursor, GENERATION_FLOOR, GroupChange, LogId, LogName, OffsetUpdate,
};
use crate::server::kafka::failure::of_coordinator;
use crate::service::LogRegistry;
use crate::service::audit::{Actor, Event};
use crate::text::time::now_us;
use crate::wire::kafka::error_code::{self as code, ErrorCode, Failure};
use crate::wire::kafka::reader::Topics;
use crate::wire::kafka::request::{Commit, Membership};

/// The memory limits for one group and for all groups together. Beyond them, new members are rejected.
const MAX_GROUP_BYTES: usize = 8 << 20;
const MAX_BYTES: usize = 64 << 20;

/// For members that are in a group already, the limits are this many times as high.
const FACTOR_FOR_MEMBERS: usize = 2;

/// The approximate memory of a group without members.
const BYTES_PER_GROUP: usize = 2048;

/// How often the coordinator checks whether this server has become the leader, or has stopped being it.
const LEADERSHIP_INTERVAL: Duration = Duration::from_secs(1);

pub(in crate::server::kafka) type Waiter = oneshot::Sender<Reply>;

#[derive(Debug)]
pub(in crate::server::kafka) struct Coordinator {
    logs: Arc<LogRegistry>,
    /// How long the offsets of a group without members are kept; `None` for ever.
    retention: Option<Duration>,
    state: Mutex<CoordinatorState>,
    /// The highest generation floor that this server has stored. The lock is held during the write, so that a lower
    /// floor never overwrites a higher one.
    stored_floor: tokio::sync::Mutex<i32>,
}

#[derive(Debug, Default)]
struct CoordinatorState {
    /// The term for which the groups were loaded. `None` while they aren't loaded.
    term: Option<u64>,
    loaded_at: Option<Instant>,
    groups: BTreeMap<String, CoordinatedGroup>,
    /// The groups whose last members couldn't be removed from the catalog.
    unvacated: BTreeSet<String>,
    history: History,
    /// The generation floor. No forgotten group has had a higher generation, and new groups count from here.
    floor: i32,
    size: Size,
}

/// The memory use of one group, or of all groups together.
#[derive(Clone, Copy, Debug, Default)]
struct Size {
    n_bytes: usize,
    /// How much the stored groups have grown since they were last stored. The catalog has to keep room for this.
    unstored_bytes: usize,
}

#[derive(Debug)]
struct CoordinatedGroup {
    group: AnyGroup<Waiter>,
    /// The group's share of [`CoordinatorState::size`].
    size: Size,
    /// The memory of the members as they were last stored.
    stored_bytes: usize,
    /// True if the group had members when the coordinator last stored it.
    is_stored: bool,
    signals: Arc<Signals>,
}

#[derive(Debug, Default)]
struct Signals {
    /// Wakes the group's task.
    changed: Notify,
    /// Commits in flight hold this lock for reading, and the group's task holds it for writing while it stores the
    /// group. A new generation thus waits for the commits of the old one.
    writing: Arc<RwLock<()>>,
}

impl Drop for CoordinatedGroup {
    fn drop(&mut self) {
        self.signals.changed.notify_one();
    }
}

impl Coordinator {
    pub(in crate::server::kafka) fn new(
        logs: Arc<LogRegistry>,
        retention: Option<Duration>,
    ) -> Arc<Coordinator> {
        Arc::new(Coordinator {
            logs,
            retention,
            state: Mutex::default(),
            stored_floor: tokio::sync::Mutex::default(),
        })
    }

    fn state(&self) -> MutexGuard<'_, CoordinatorState> {
        self.state.lock()
    }

    fn cached_catalog(&self) -> Option<Arc<Catalog>> {
        self.logs.set().ok()?.backend.cached_catalog()
    }

    /// Runs the coordinator's background work. This future has to be polled for as long as the server runs.
    pub(in crate::server::kafka) async fn run(self: &Arc<Self>) -> Infallible {
        tokio::select! {
            never = self.follow_leadership() => never,
            never = self.expire_groups() => never,
        }
    }

    /// Loads the groups as soon as this server leads, without waiting for a request. Otherwise members that died
    /// together with the previous leader would never expire.
    async fn follow_leadership(self: &Arc<Self>) -> Infallible {
        loop {
            let mut node = self.logs.set().map(|set| set.backend.watch_state()).unwrap_or_default();
            // Errors are ignored, because the next request or the next iteration tries again.
            let _ = self.term().await;
            let _ = self.retry_vacating().await;
            let _ = timeout(LEADERSHIP_INTERVAL, node.changed()).await;
        }
    }

    /// Tries again to store the empty groups whose write has failed. As long as the catalog lists their former members,
    /// their offsets can't be reset, deleted or expired.
    async fn retry_vacating(self: &Arc<Self>) -> Result<(), Failure> {
        let names = self.state().unvacated.clone();
        for name in names {
            self.change(&name, |group, _| group.store_if_empty()).await?;
        }
        Ok(())
    }

    /// Returns the term in which this server is the coordinator, or fails if it isn't. The first call in a term loads
    /// the groups from the catalog.
    pub(in crate::server::kafka) async fn term(self: &Arc<Self>) -> Result<u64, Failure> {
        let set = self.logs.set().map_err(of_coordinator)?;
        let Some(term) = set.backend.leading_term() else {
            *self.state() = CoordinatorState::default();
            return Err(code::NOT_COORDINATOR.into());
        };
        if self.state().term == Some(term) {
            return Ok(term);
        }

        let catalog = set.backend.read_barrier().await.map_err(of_coordinator)?;
        let mut state = self.state();
        if set.backend.leading_term() != Some(term) {
            return Err(code::NOT_COORDINATOR.into());
        }
        if state.term != Some(term) {
            *state = CoordinatorState {
                term: Some(term),
                loaded_at: Some(Instant::now()),
                ..CoordinatorState::default()
            };
            for (name, bytes) in catalog.groups() {
                match AnyGroup::decode(bytes, Instant::now()) {
                    Some(group) if name == GENERATION_FLOOR => state.floor = group.generation(),
                    Some(group) => {
                        drop(state.groups.insert(name.to_owned(), self.start(name, group, term)))
                    }
                    None => tracing::warn!(
                        group = name,
                        "a stored group can't be read, so its members have to join again"
                    ),
                }
            }
        }
        Ok(term)
    }

    fn start(self: &Arc<Self>, name: &str, group: AnyGroup<Waiter>, term: u64) -> CoordinatedGroup {
        let signals = Arc::<Signals>::default();
        tokio::spawn(Arc::clone(self).run_group(name.to_owned(), Arc::clone(&signals), term));
        let size = Size::default();
        let stored_bytes = group.memory_bytes();
        CoordinatedGroup { is_stored: group.has_members(), group, size, stored_bytes, signals }
    }

    fn state_in(&self, term: u64) -> Result<MutexGuard<'_, CoordinatorState>, Failure> {
        Some(self.state())
            .filter(|state| state.term == Some(term))
            .ok_or_else(|| code::NOT_COORDINATOR.into())
    }

    /// Like [`Coordinator::state_in`], but first forgets this group if its members were removed by force.
    fn state_for(
        &self,
        term: u64,
        name: &str,
    ) -> Result<MutexGuard<'_, CoordinatorState>, Failure> {
        let mut state = self.state_in(term)?;
        if state.groups.get(name).is_some_and(|entry| self.was_forced_out(name, entry))
            && let Some(entry) = state.groups.remove(name)
        {
            state.size.replace(entry.size, Size::default());
            state.floor = state.floor.max(entry.group.generation());
        }
        Ok(state)
    }

    /// True if a forced reset or deletion has removed the members that the coordinator had stored in the catalog.
    fn was_forced_out(&self, name: &str, entry: &CoordinatedGroup) -> bool {
        entry.is_stored && self.cached_catalog().is_some_and(|catalog| !catalog.has_members(name))
    }

    /// Calls `look` with a group, to read it or to renew a session. The group's task isn't woken. A group that doesn't
    /// exist is passed as an empty one.
    pub(in crate::server::kafka) async fn with<T>(
        self: &Arc<Self>,
        name: &str,
        look: impl FnOnce(&mut AnyGroup<Waiter>) -> T,
    ) -> Result<T, Failure> {
        let term = self.term().await?;
        Ok(match self.state_for(term, name)?.groups.get_mut(name) {
            Some(entry) => look(&mut entry.group),
            None => look(&mut AnyGroup::after(0)),
        })
    }

    /// Calls `look` with a group to describe it, on any node. The coordinator has the group in memory. Other nodes take
    /// it from their `confirmed` catalog, where a rebalance may appear late.
    pub(in crate::server::kafka) async fn inspect<T>(
        self: &Arc<Self>,
        name: &str,
        confirmed: &Catalog,
        look: impl FnOnce(&AnyGroup<Waiter>) -> T,
    ) -> T {
        let term = self.term().await;
        let empty = AnyGroup::after(0);
        if let Ok(state) = term.and_then(|term| self.state_for(term, name)) {
            return look(state.groups.get(name).map_or(&empty, |entry| &entry.group));
        }
        let decode = |bytes| AnyGroup::decode_as_stored(bytes, Instant::now());
        look(&confirmed.group_state(name).and_then(decode).unwrap_or(empty))
    }

    /// The bytes by which a group may grow.
    fn room(&self, state: &CoordinatorState, name: &str) -> Room {
        let entry = state.groups.get(name);
        let own = entry.map(|entry| entry.size).unwrap_or_default();
        let within = |factor: usize| {
            let in_group = (factor * MAX_GROUP_BYTES).saturating_sub(own.n_bytes);
            in_group.min((factor * MAX_BYTES).saturating_sub(state.size.n_bytes))
        };
        // A group that no longer fits into the catalog can't store its next generation, so one newcomer too many would
        // stop all its members. Newcomers may fill four fifths of the room, and the rest is for assignments.
        let has_members = entry.is_some_and(|entry| entry.group.has_members());
        let catalog = self.cached_catalog();
        let in_catalog = catalog.filter(|_| has_members).map_or(usize::MAX, |catalog| {
            let of_others = state.size.unstored_bytes - own.unstored_bytes;
            let room = (catalog.room_for_members(name) as usize).saturating_sub(of_others);
            (room / 5 * 4).saturating_sub(own.n_bytes)
        });
        Room { for_newcomers: within(1).min(in_catalog), for_members: within(FACTOR_FOR_MEMBERS) }
    }

    /// Calls `change` with a group, which is created if necessary, and then wakes the group's task. `change` must not
    /// let the group grow by more than the given [`Room`].
    pub(in crate::server::kafka) async fn change<T>(
        self: &Arc<Self>,
        name: &str,
        change: impl FnOnce(&mut AnyGroup<Waiter>, Room) -> T,
    ) -> Result<T, Failure> {
        let term = self.term().await?;
        let state = &mut *self.state_for(term, name)?;
        let room = self.room(state, name);
        let entry = state
            .groups
            .entry(name.to_owned())
            .or_insert_with(|| self.start(name, AnyGroup::after(state.floor), term));
        let result = change(&mut entry.group, room);
        entry.measure(&mut state.size);
        entry.signals.changed.notify_one();
        Ok(result)
    }

    /// The groups that have members.
    pub(in crate::server::kafka) async fn list(
        self: &Arc<Self>,
    ) -> Result<BTreeMap<String, GroupListing>, Failure> {
        let term = self.term().await?;
        let state = self.state_in(term)?;
        let groups = state.groups.iter().filter(|(_, entry)| entry.group.has_members());
        let groups = groups.filter(|(name, entry)| !self.was_forced_out(name, entry));
        Ok(groups.map(|(name, entry)| (name.clone(), entry.group.listing())).collect())
    }

    /// Changes a group's cursors. `claim` is the member that commits and its offsets, which are checked first.
    /// Without a `claim`, the change is allowed whether or not the group has members.
    ///
    /// `updates` is called only after that check. A group that has members hands out no new generation until the
    /// commit is complete.
    pub(in crate::server::kafka) async fn commit<
        F: Future<Output = Result<Vec<OffsetUpdate>, Failure>>,
    >(
        self: &Arc<Self>,
        group: &str,
        claim: Option<(&Membership, &Topics<Commit>)>,
        updates: impl FnOnce(HeldTopics) -> F,
    ) -> Result<(), Failure> {
        let check = |group: &mut AnyGroup<_>| match claim {
            Some((Membership { member, generation, .. }, offsets)) => {
                group.check_commit(member, *generation, offsets, CommitKind::Plain, Instant::now())
            }
            None => Ok(HeldTopics::default()),
        };
        if let Some((claim, _)) = claim {
            self.check_not_removed(claim)?;
        }
        let (term, held, _writing) = self.begin_commit(group, check).await?;
        let updates = updates(held).await?;
        if updates.is_empty() {
            return Ok(());
        }
        let needs_members = claim.is_some_and(|(member, _)| member.generation >= 0);
        let change = GroupChange::Commit { updates, needs_members };
        self.store(term, Change::Group(group.to_owned(), change)).await?;
        self.note_use(group);
        Ok(())
    }

    /// Checks the member that a transaction names for its offsets. A group that has members hands out no new generation
    /// until the returned guard is dropped.
    pub(in crate::server::kafka) async fn begin_transactional_commit(
        self: &Arc<Self>,
        claim: &Membership,
        offsets: &Topics<Commit>,
    ) -> Result<(HeldTopics, OwnedRwLockReadGuard<()>), Failure> {
        self.check_not_removed(claim)?;
        let Membership { group, member, generation } = claim;
        let kind = CommitKind::Transactional;
        let check = |group: &mut AnyGroup<_>| {
            group.check_commit(member, *generation, offsets, kind, Instant::now())
        };
        let (_, held, writing) = self.begin_commit(group, check).await?;
        Ok((held, writing))
    }

    /// Locks a group for a commit, and then checks it. Returns the term, the check's result and the lock's guard.
    async fn begin_commit(
        self: &Arc<Self>,
        group: &str,
        check: impl FnOnce(&mut AnyGroup<Waiter>) -> Result<HeldTopics, ErrorCode>,
    ) -> Result<(u64, HeldTopics, OwnedRwLockReadGuard<()>), Failure> {
        let term = self.term().await?;
        let writing =
            self.state_in(term)?.groups.get(group).map(|entry| Arc::clone(&entry.signals.writing));
        let writing = writing.unwrap_or_default().read_owned().await;
        let held = self.with(group, check).await?.map_err(|error| match error {
            code::REBALANCE_IN_PROGRESS => error.because(
                "the group is rebalancing: commit again once the member has its new assignment",
            ),
            _ => error.into(),
        })?;
        Ok((term, held, writing))
    }

    async fn store(&self, term: u64, change: Change) -> Result<(), Failure> {
        let set = self.logs.set().map_err(of_coordinator)?;
        set.backend.commit_as_leader(term, change).await.map_err(of_coordinator)
    }
}

impl CoordinatedGroup {
    fn measure(&mut self, all: &mut Size) {
        let n_bytes = self.group.memory_bytes();
        // Only a group that is stored already counts here. A new group may never be stored, and must not use up the
        // room in the catalog that the stored ones need.
        let unstored_bytes =
            if self.is_stored { n_bytes.saturating_sub(self.stored_bytes) } else { 0 };
        let size = Size { n_bytes: BYTES_PER_GROUP + n_bytes, unstored_bytes };
        all.replace(self.size, size);
        self.size = size;
    }
}

impl Size {
    /// Replaces one group's share of this sum.
    const fn replace(&mut self, old: Size, new: Size) {
        self.n_bytes = self.n_bytes - old.n_bytes + new.n_bytes;
        self.unstored_bytes = self.unstored_bytes - old.unstored_bytes + new.unstored_bytes;
    }
}

/// How long a group is remembered, unless `--group-retention` is shorter. This is the interval of Kafka's clean-up.
const LIFETIME: Duration = Duration::from_secs(600);

// Remembers the groups that were used recently, so that one without members and offsets is still `Empty`.
//
// Kafka keeps such a group until its next clean-up, and scripts rely on that: they delete a topic, which takes the
// offsets with it, and then the group. Nothing is stored, so a new coordinator doesn't know these groups.

impl LastUse {
    fn keeps_group(&self, catalog: &Catalog) -> bool {
        let exists = |(name, id): &(LogName, LogId)| catalog.get(name).is_ok_and(|it| it.id == *id);
        Instant::now() < self.expires_at && !self.log.as_ref().is_some_and(exists)
    }
}

impl Coordinator {
    /// Notes that a group's offsets have changed, or that its last member has left.
    pub(in crate::server::kafka) fn note_use(&self, group: &str) {
        let Some(catalog) = self.cached_catalog() else { return };
        let log = catalog.logs_with_cursor(group).next().map(|log| (log.name.clone(), log.id));
        let expires_at = Instant::now() + self.retention.unwrap_or(LIFETIME).min(LIFETIME);
        remember(&mut self.state().history.groups, group.to_owned(), LastUse { expires_at, log });
    }

    pub(in crate::server::kafka) fn note_deletion(&self, group: &str) {
        self.state().history.groups.pop(group);
    }

    /// Whether a group exists even if it has neither members nor offsets.
    pub(in crate::server::kafka) fn is_recent(&self, group: &str, catalog: &Catalog) -> bool {
        self.state().history.groups.peek(group).is_some_and(|last| last.keeps_group(catalog))
    }

    /// The groups for which [`Coordinator::is_recent`] is true.
    pub(in crate::server::kafka) fn recent(&self, catalog: &Catalog) -> Vec<String> {
        let state = self.state();
        let kept = state.history.groups.iter().filter(|(_, last)| last.keeps_group(catalog));
        kept.map(|(name, _)| name.clone()).collect()
    }
}

/// Remembers the members of the consumer protocol that were told of their removal, until they join again.
///
/// Java's consumer then forgets its epoch at once, but keeps its partitions until the next poll. A commit in between
/// has the epoch -1. An empty group would take it for one from outside, and so let it undo a reset.
impl Coordinator {
    /// Notes whether the response to a member's heartbeat says that it was removed.
    pub(in crate::server::kafka) fn note_heartbeat(&self, group: &str, id: &str, is_removed: bool) {
        let History { members, hasher, .. } = &mut self.state().history;
        let hash = hasher.hash_one((group, id));
        if is_removed {
            remember(members, hash, ());
        } else {
            members.pop(&hash);
        }
    }

    fn check_not_removed(&self, claim: &Membership) -> Result<(), Failure> {
        let History { members, hasher, .. } = &self.state().history;
        if claim.generation < 0
            && members.contains(&hasher.hash_one((&*claim.group, &*claim.member.id)))
        {
            return Err(code::UNKNOWN_MEMBER_ID.into());
        }
        Ok(())
    }
}

// What the coordinator remembers of groups and members that have gone, in bounded memory.

/// Beyond this many groups, or this many members, the oldest entry is forgotten.
const MAX_ENTRIES: usize = 10_000;

#[derive(Debug)]
struct History {
    groups: LruCache<String, LastUse>,
    /// A hash of each removed member's group and id, because an id may be long.
    members: LruCache<u64, ()>,
    hasher: RandomState,
}

#[derive(Debug)]
struct LastUse {
    expires_at: Instant,
    /// A log in which the group had an offset. If that log outlives the group's offsets, the group was deleted through
    /// another interface, which doesn't tell the coordinator.
    log: Option<(LogName, LogId)>,
}

/// A cache with a capacity would allocate all of it at once, so [`remember`] keeps the limit instead.
impl Default for History {
    fn default() -> History {
        History {
            groups: LruCache::unbounded(),
            members: LruCache::unbounded(),
            hasher: RandomState::new(),
        }
    }
}

fn remember<K: Hash + Eq, V>(cache: &mut LruCache<K, V>, key: K, value: V) {
    cache.put(key, value);
    if cache.len() > MAX_ENTRIES {
        cache.pop_lru();
    }
}

/// A new coordinator expires nothing for this long, or for the retention if that is shorter, so that consumers can
/// return after an outage.
const GRACE: Duration = Duration::from_secs(600);

/// The bounds of the pause between two searches for idle groups.
const MIN_PAUSE: Duration = Duration::from_millis(100);
const MAX_PAUSE: Duration = Duration::from_secs(60);

/// How many groups are checked before the search yields to other tasks.
const GROUPS_PER_STEP: usize = 64;

/// The Unix time in microseconds that was this long ago.
fn ago_us(duration: Duration) -> u64 {
    now_us().saturating_sub(u64::try_from(duration.as_micros()).unwrap_or(u64::MAX))
}

/// Deletes the offsets of groups that have been idle for `--group-retention`.
///
/// A group's idle time counts from the last update of any of its cursors. The cursors' times are also renewed when the
/// last member leaves, and by commits that repeat the same offset. A working group therefore doesn't lose its offsets
/// just because its topic gets no new records.
impl Coordinator {
    /// True if a cursor's time is so old that a commit has to renew it, even if the offset stays the same.
    pub(in crate::server::kafka) fn needs_renewal(&self, cursor: &Cursor) -> bool {
        self.retention.is_some_and(|retention| cursor.updated_us < ago_us(retention / 10))
    }

    async fn expire_groups(self: &Arc<Self>) -> Infallible {
        let Some(retention) = self.retention else { return pending().await };
        loop {
            sleep((retention / 10).clamp(MIN_PAUSE, MAX_PAUSE)).await;
            // An error is ignored, because the next search tries again.
            let _ = self.expire_idle(retention).await;
        }
    }

    async fn expire_idle(self: &Arc<Self>, retention: Duration) -> Result<(), Failure> {
        let term = self.term().await?;
        if self.state_in(term)?.loaded_at.is_none_or(|at| at.elapsed() < retention.min(GRACE)) {
            return Ok(());
        }
        let set = self.logs.set().map_err(of_coordinator)?;
        let catalog = set.backend.read_barrier().await.map_err(of_coordinator)?;
        let before_us = ago_us(retention);
        let mut after = "";
        loop {
            let mut names = Vec::from_iter(catalog.group_names(after).take(GROUPS_PER_STEP));
            let Some(last) = names.last() else { return Ok(()) };
            after = last;
            names.retain(|name| catalog.expired(name, before_us).next().is_some());
            let expired = names.into_iter().map(|name| self.expire(term, name, before_us));
            join_all(expired).await.into_iter().collect::<Result<(), _>>()?;
            yield_now().await;
        }
    }

    /// Deletes the offsets of one group. The catalog checks again that the group is idle, so the offsets stay if a
    /// commit has arrived since the search.
    async fn expire(&self, term: u64, name: &str, before_us: u64) -> Result<(), Failure> {
        // A group that is in memory may have members which are still joining, and which the catalog doesn't list yet.
        if self.state_in(term)?.groups.contains_key(name) {
            return Ok(());
        }
        self.store(term, Change::Group(name.to_owned(), GroupChange::Expire { before_us })).await?;
        Actor::default().log(&Event::group_expired(name));
        Ok(())
    }
}
