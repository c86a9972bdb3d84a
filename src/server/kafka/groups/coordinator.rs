//! The coordinator: the groups in the leader's memory. A task for each one expires members, stores it, and replies.
//!
//! Invariants
//! - The groups belong to one term. They are loaded from the catalog, and stored only in that term.
//! - A commit that was accepted is complete before the next generation gets its assignments, so it never moves a
//!   cursor of a partition that has a new owner.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{Notify, RwLock, oneshot};
use tokio::time::{Instant, sleep, timeout_at};

use super::state::{Group, Reply};
use crate::log::Change;
use crate::server::kafka::failure::of_coordinator;
use crate::server::kafka::protocol::error_code::{self as code, ErrorCode};
use crate::server::kafka::protocol::request::Membership;
use crate::service::LogRegistry;

/// The memory for the members of one group, and of all groups.
const MAX_GROUP_BYTES: usize = 8 << 20;
const MAX_BYTES: usize = 64 << 20;

/// What a group takes without members, about.
const BYTES_PER_GROUP: usize = 2048;

/// How often the coordinator looks whether it has become the leader, or has ceased to be.
const LEADERSHIP_INTERVAL: Duration = Duration::from_secs(1);

pub(in crate::server::kafka) type Waiter = oneshot::Sender<Reply>;

#[derive(Debug)]
pub(in crate::server::kafka) struct Coordinator {
    logs: Arc<LogRegistry>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// `None` unless the groups are loaded.
    term: Option<u64>,
    groups: BTreeMap<String, Entry>,
    n_bytes: usize,
}

#[derive(Debug)]
struct Entry {
    group: Group<Waiter>,
    /// Its share of [`State::n_bytes`].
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
        Arc::new(Coordinator { logs, state: Mutex::default() })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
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
    pub(in crate::server::kafka) async fn term(self: &Arc<Self>) -> Result<u64, ErrorCode> {
        let set = self.logs.set().map_err(of_coordinator)?;
        let Some(term) = set.leading_term() else {
            *self.state() = State::default();
            return Err(code::NOT_COORDINATOR);
        };
        if self.state().term == Some(term) {
            return Ok(term);
        }
        let catalog = set.latest_catalog().await.map_err(of_coordinator)?;
        let mut state = self.state();
        if set.leading_term() != Some(term) {
            return Err(code::NOT_COORDINATOR);
        }
        if state.term != Some(term) {
            *state = State { term: Some(term), ..State::default() };
            for (name, bytes) in catalog.groups() {
                match Group::decode(bytes, Instant::now()) {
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

    fn state_in(&self, term: u64) -> Result<MutexGuard<'_, State>, ErrorCode> {
        Some(self.state()).filter(|state| state.term == Some(term)).ok_or(code::NOT_COORDINATOR)
    }

    /// Looks at a group, or renews a session. A group that doesn't exist has no members.
    pub(in crate::server::kafka) async fn with<T>(
        self: &Arc<Self>,
        name: &str,
        look: impl FnOnce(&mut Group<Waiter>) -> T,
    ) -> Result<T, ErrorCode> {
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
    ) -> Result<T, ErrorCode> {
        let term = self.term().await?;
        let state = &mut *self.state_in(term)?;
        let own_bytes = state.groups.get(name).map_or(0, |entry| entry.n_bytes);
        if n_bytes > 0
            && (own_bytes + n_bytes > MAX_GROUP_BYTES || state.n_bytes + n_bytes > MAX_BYTES)
        {
            return Err(code::GROUP_MAX_SIZE_REACHED);
        }
        let entry = state
            .groups
            .entry(name.to_owned())
            .or_insert_with(|| self.start(name, Group::default(), term));
        let result = change(&mut entry.group);
        entry.measure(&mut state.n_bytes);
        entry.signals.changed.notify_one();
        Ok(result)
    }

    /// The groups that have members, with their protocol types.
    pub(in crate::server::kafka) async fn list(
        self: &Arc<Self>,
    ) -> Result<BTreeMap<String, String>, ErrorCode> {
        let term = self.term().await?;
        let state = self.state_in(term)?;
        let groups = state.groups.iter().filter(|(_, entry)| !entry.group.members.is_empty());
        Ok(groups.map(|(name, entry)| (name.clone(), entry.group.protocol_type.clone())).collect())
    }

    /// Sets cursors, if the member may commit. Without a change it only checks that.
    pub(in crate::server::kafka) async fn commit(
        self: &Arc<Self>,
        Membership { group, generation, member }: &Membership,
        change: impl AsyncFnOnce() -> Result<Option<Change>, ErrorCode>,
    ) -> Result<(), ErrorCode> {
        let term = self.term().await?;
        let signals =
            self.state_in(term)?.groups.get(group).map(|entry| Arc::clone(&entry.signals));
        let signals = signals.unwrap_or_default();
        let _writing = signals.writing.read().await;
        self.with(group, |group| group.check_commit(member, *generation, Instant::now())).await??;
        match change().await? {
            Some(change) => self.store(term, change).await,
            None => Ok(()),
        }
    }

    async fn store(&self, term: u64, change: Change) -> Result<(), ErrorCode> {
        let set = self.logs.set().map_err(of_coordinator)?;
        set.change_as_leader(term, change).await.map_err(of_coordinator)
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
            let (mut unstored, mut replies, mut deadline) = Default::default();
            let stepped = with_own(&mut |group| {
                group.expire(Instant::now());
                ((unstored, replies), deadline) = (group.take_output(), group.next_deadline());
                unstored.is_some() || !replies.is_empty() || deadline.is_some()
            });
            let Some(()) = stepped else { return };
            if let Some(bytes) = unstored {
                let _writing = signals.writing.write().await;
                let change =
                    Change::SetGroup(name.clone(), (!bytes.is_empty()).then(|| bytes.into()));
                if let Err(error) = self.store(term, change).await {
                    tracing::warn!(
                        group = name,
                        error = error.name,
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
