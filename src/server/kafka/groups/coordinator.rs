//! The coordinator: the groups in the leader's memory. A task for each one expires members, stores it, and replies.
//!
//! Invariants
//! - The groups belong to one term. They are loaded from the catalog, and stored only in that term.
//! - A commit that was accepted is complete before the next generation gets its assignments, so it never moves a
//!   cursor of a partition that has a new owner.
//! - A group's generation never goes back. A group without members is forgotten, but only after the generation floor,
//!   from which all new groups count, has been raised to its generation.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::sync::{Notify, RwLock, oneshot};
use tokio::time::{Instant, sleep, timeout_at};

use super::state::{Group, Reply};
use crate::locks::{Mutex, MutexGuard};
use crate::log::{CatalogError, Change, LogError};
use crate::server::kafka::failure::of_coordinator;
use crate::server::kafka::protocol::error_code::{self as code, Failure};
use crate::server::kafka::protocol::request::Membership;
use crate::service::{LogRegistry, ServiceError};

/// The memory for the members of one group, and of all groups.
const MAX_GROUP_BYTES: usize = 8 << 20;
const MAX_BYTES: usize = 64 << 20;

/// The approximate memory of a group without members.
const BYTES_PER_GROUP: usize = 2048;

/// How often the coordinator looks whether it has become the leader, or has ceased to be.
const LEADERSHIP_INTERVAL: Duration = Duration::from_secs(1);

/// The generation floor is stored as a group of this name, without members.
pub(in crate::server::kafka) const GENERATION_FLOOR: &str = "__proglog_generation_floor";

pub(in crate::server::kafka) type Waiter = oneshot::Sender<Reply>;

#[derive(Debug)]
pub(in crate::server::kafka) struct Coordinator {
    logs: Arc<LogRegistry>,
    state: Mutex<State>,
    /// The highest floor that this server has stored. Locked during the write, so that a lower one never follows.
    stored_floor: tokio::sync::Mutex<i32>,
}

#[derive(Debug, Default)]
struct State {
    /// `None` unless the groups are loaded.
    term: Option<u64>,
    groups: BTreeMap<String, Entry>,
    /// No group that has been forgotten has had a higher generation.
    floor: i32,
    n_bytes: usize,
}

#[derive(Debug)]
struct Entry {
    group: Group<Waiter>,
    /// The group's share of [`State::n_bytes`].
    n_bytes: usize,
    signals: Arc<Signals>,
}

#[derive(Debug, Default)]
struct Signals {
    /// Wakes the group's task.
    changed: Notify,
    /// Shared by commits in flight, exclusive while the group is stored.
    writing: RwLock<()>,
}

impl Drop for Entry {
    fn drop(&mut self) {
        self.signals.changed.notify_one();
    }
}

impl Coordinator {
    pub(in crate::server::kafka) fn new(logs: Arc<LogRegistry>) -> Arc<Coordinator> {
        Arc::new(Coordinator {
            logs,
            state: Mutex::default(),
            stored_floor: tokio::sync::Mutex::default(),
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Loads the groups without a request, so that members which died with the last leader expire.
    pub(in crate::server::kafka) async fn follow_leadership(self: &Arc<Self>) -> Infallible {
        loop {
            // The next request or the next round tries again.
            let _ = self.term().await;
            sleep(LEADERSHIP_INTERVAL).await;
        }
    }

    /// The term in which this server coordinates. The first call in a term loads the groups.
    pub(in crate::server::kafka) async fn term(self: &Arc<Self>) -> Result<u64, Failure> {
        let set = self.logs.set().map_err(of_coordinator)?;
        let Some(term) = set.backend.leading_term() else {
            *self.state() = State::default();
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
            *state = State { term: Some(term), ..State::default() };
            for (name, bytes) in catalog.groups() {
                match Group::decode(bytes, Instant::now()) {
                    Some(group) if name == GENERATION_FLOOR => state.floor = group.generation,
                    Some(group) => {
                        drop(state.groups.insert(name.to_owned(), self.start(name, group, term)))
                    }
                    None => tracing::warn!(
                        group = name,
                        "a stored group can't be read, so its members join anew"
                    ),
                }
            }
        }
        Ok(term)
    }

    fn start(self: &Arc<Self>, name: &str, group: Group<Waiter>, term: u64) -> Entry {
        let signals = Arc::<Signals>::default();
        tokio::spawn(Arc::clone(self).run(name.to_owned(), Arc::clone(&signals), term));
        Entry { group, n_bytes: 0, signals }
    }

    fn state_in(&self, term: u64) -> Result<MutexGuard<'_, State>, Failure> {
        Some(self.state())
            .filter(|state| state.term == Some(term))
            .ok_or_else(|| code::NOT_COORDINATOR.into())
    }

    /// Looks at a group, or renews a session. A group that doesn't exist has no members.
    pub(in crate::server::kafka) async fn with<T>(
        self: &Arc<Self>,
        name: &str,
        look: impl FnOnce(&mut Group<Waiter>) -> T,
    ) -> Result<T, Failure> {
        let term = self.term().await?;
        Ok(match self.state_in(term)?.groups.get_mut(name) {
            Some(entry) => look(&mut entry.group),
            None => look(&mut Group::default()),
        })
    }

    /// Changes a group, which grows by up to `n_bytes`.
    pub(in crate::server::kafka) async fn change<T>(
        self: &Arc<Self>,
        name: &str,
        n_bytes: usize,
        change: impl FnOnce(&mut Group<Waiter>) -> T,
    ) -> Result<T, Failure> {
        let term = self.term().await?;
        let state = &mut *self.state_in(term)?;
        let own_bytes = state.groups.get(name).map_or(0, |entry| entry.n_bytes);
        if n_bytes > 0
            && (own_bytes + n_bytes > MAX_GROUP_BYTES || state.n_bytes + n_bytes > MAX_BYTES)
        {
            return Err(code::GROUP_MAX_SIZE_REACHED.into());
        }
        let entry = state
            .groups
            .entry(name.to_owned())
            .or_insert_with(|| self.start(name, Group::after(state.floor), term));
        let result = change(&mut entry.group);
        entry.measure(&mut state.n_bytes);
        entry.signals.changed.notify_one();
        Ok(result)
    }

    /// The groups that have members, with their protocol types.
    pub(in crate::server::kafka) async fn list(
        self: &Arc<Self>,
    ) -> Result<BTreeMap<String, String>, Failure> {
        let term = self.term().await?;
        let state = self.state_in(term)?;
        let groups = state.groups.iter().filter(|(_, entry)| !entry.group.members.is_empty());
        Ok(groups.map(|(name, entry)| (name.clone(), entry.group.protocol_type.clone())).collect())
    }

    /// Changes cursors, if the member may commit. `changes` is awaited only then.
    pub(in crate::server::kafka) async fn commit(
        self: &Arc<Self>,
        Membership { group, generation, member }: &Membership,
        changes: impl Future<Output = Result<Vec<Change>, Failure>>,
    ) -> Result<(), Failure> {
        let term = self.term().await?;
        let signals =
            self.state_in(term)?.groups.get(group).map(|entry| Arc::clone(&entry.signals));
        let signals = signals.unwrap_or_default();
        let _writing = signals.writing.read().await;
        let checked = self
            .with(group, |group| group.check_commit(member, *generation, Instant::now()))
            .await?;
        checked.map_err(|error| match error {
            code::REBALANCE_IN_PROGRESS => error.because("partitions are being assigned anew"),
            _ => error.into(),
        })?;
        let stored = changes.await?.into_iter().map(|change| self.store(term, change));
        join_all(stored).await.into_iter().collect()
    }

    async fn store(&self, term: u64, change: Change) -> Result<(), Failure> {
        let set = self.logs.set().map_err(of_coordinator)?;
        match set.backend.commit_as_leader(term, change).await {
            // Another request has dropped the cursor meanwhile.
            Err(ServiceError::Failed(LogError::Catalog(CatalogError::NoSuchCursor { .. }))) => {
                Ok(())
            }
            stored => stored.map_err(of_coordinator),
        }
    }

    /// Stores the state of a group. An empty state removes the group.
    async fn store_group(
        &self,
        term: u64,
        name: &str,
        bytes: Vec<u8>,
        generation: i32,
    ) -> Result<(), Failure> {
        if bytes.is_empty() {
            self.raise_floor(term, generation).await?;
        }
        let state = (!bytes.is_empty()).then(|| bytes.into());
        self.store(term, Change::SetGroup(name.to_owned(), state)).await
    }

    async fn raise_floor(&self, term: u64, generation: i32) -> Result<(), Failure> {
        self.state_in(term).map(|mut state| state.floor = state.floor.max(generation))?;
        let mut stored = self.stored_floor.lock().await;
        if *stored < generation {
            let floor = self.state_in(term)?.floor;
            let bytes = Group::<Waiter>::after(floor).encode();
            self.store(term, Change::SetGroup(GENERATION_FLOOR.to_owned(), Some(bytes.into())))
                .await?;
            *stored = floor;
        }
        Ok(())
    }

    /// The task of a group. It ends with the group, or with the term.
    async fn run(self: Arc<Self>, name: String, signals: Arc<Signals>, term: u64) {
        let with_own = |work: &mut dyn FnMut(&mut Group<Waiter>) -> bool| {
            let State { groups, n_bytes, .. } = &mut *self.state();
            let entry =
                groups.get_mut(&name).filter(|entry| Arc::ptr_eq(&entry.signals, &signals))?;
            let is_kept = work(&mut entry.group);
            entry.measure(n_bytes);
            if !is_kept {
                *n_bytes -= groups.remove(&name)?.n_bytes;
            }
            is_kept.then_some(())
        };
        loop {
            let mut unstored = None;
            let mut replies = Vec::new();
            let mut deadline = None;
            let mut generation = 0;
            let stepped = with_own(&mut |group| {
                group.expire(Instant::now());
                generation = group.generation;
                (unstored, replies) = group.take_output();
                deadline = group.next_deadline();
                unstored.is_some() || !replies.is_empty() || deadline.is_some()
            });
            let Some(()) = stepped else { return };
            if let Some(bytes) = unstored {
                let _writing = signals.writing.write().await;
                if let Err(failure) = self.store_group(term, &name, bytes, generation).await {
                    tracing::warn!(
                        group = name,
                        error = failure.code.name,
                        reason = failure.message,
                        "a group can't be stored, so its members join again"
                    );
                    with_own(&mut |group| {
                        group.fail_to_store(
                            std::mem::take(&mut replies),
                            code::COORDINATOR_NOT_AVAILABLE,
                            Instant::now(),
                        );
                        true
                    });
                    continue;
                }
            }
            // A client may have gone.
            replies.into_iter().for_each(|(waiter, reply): (Waiter, _)| drop(waiter.send(reply)));
            if let Some(deadline) = deadline {
                let _ = timeout_at(deadline, signals.changed.notified()).await;
            }
        }
    }
}

impl Entry {
    fn measure(&mut self, all_bytes: &mut usize) {
        *all_bytes -= self.n_bytes;
        self.n_bytes = BYTES_PER_GROUP + self.group.memory_bytes();
        *all_bytes += self.n_bytes;
    }
}
