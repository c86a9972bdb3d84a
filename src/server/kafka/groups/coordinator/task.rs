//! The task of one group: it expires members, runs the assignor, stores the group, and only then sends the replies.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout_at};

use super::{CoordinatedGroup, Coordinator, CoordinatorState, Signals, Size, Waiter};
use crate::log::{Change, GENERATION_FLOOR, GroupChange};
use crate::server::kafka::groups::state::{Group, Reply};
use crate::service::blocking::spawn_blocking;
use crate::wire::kafka::error_code::{self as code, Failure};

/// With the consumer protocol, each step of each member stores the whole group. So the task pauses after a write, for a
/// millisecond per this many bytes, and the steps that arrive meanwhile share the next write.
const BYTES_PER_PAUSE_MS: usize = 2048;

/// Heartbeats wait during the pause, so it has to be far shorter than a session.
const MAX_PAUSE: Duration = Duration::from_millis(250);

impl Coordinator {
    /// Removes a group's last members from the catalog.
    async fn vacate(&self, term: u64, name: &str, generation: i32) -> Result<(), Failure> {
        self.note_use(name);
        self.raise_floor(term, generation).await?;
        self.store(term, Change::Group(name.to_owned(), GroupChange::Vacate)).await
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

    /// Logs that a group couldn't be stored. A group with members is stored again at their next try. An empty group has
    /// nobody to trigger that, so it is added to `unvacated` for a retry.
    fn note_failure(&self, term: u64, name: &str, has_members: bool, failure: &Failure) {
        let sequel = if has_members {
            "its members have to try again"
        } else if self.state_in(term).is_ok_and(|mut state| state.unvacated.insert(name.to_owned()))
        {
            "the catalog still lists members that have left; the server tries again each second"
        } else {
            return;
        };
        if failure.is_interruption || failure.code == code::NOT_COORDINATOR {
            return;
        }
        tracing::warn!(
            group = name,
            error = failure.code.name,
            reason = failure.message,
            "a group can't be stored, so {sequel}"
        );
    }

    /// The task of one group. It ends when the group is empty and has nothing left to do, or when the coordinator drops
    /// the group, as it does at the end of its term.
    pub(super) async fn run_group(self: Arc<Self>, name: String, signals: Arc<Signals>, term: u64) {
        let task = Task { coordinator: self, name, signals, term };
        while task.step().await.is_some() {}
    }
}

/// Each method returns `None` once the coordinator no longer has this task's group.
struct Task {
    coordinator: Arc<Coordinator>,
    name: String,
    signals: Arc<Signals>,
    term: u64,
}

/// What a group asks of its task.
struct GroupOutput {
    unstored: Option<Vec<u8>>,
    replies: Vec<(Waiter, Reply)>,
    deadline: Option<Instant>,
    generation: i32,
    memory_bytes: usize,
    pause: Duration,
}

fn pause_after(written_bytes: usize) -> Duration {
    Duration::from_millis((written_bytes / BYTES_PER_PAUSE_MS) as u64).min(MAX_PAUSE)
}

impl Task {
    /// Calls `work` with the group, and forgets the group if that returns `None`.
    fn with_own<T>(&self, work: impl FnOnce(&mut CoordinatedGroup) -> Option<T>) -> Option<T> {
        let CoordinatorState { groups, size, .. } =
            &mut *self.coordinator.state_for(self.term, &self.name).ok()?;
        let entry =
            groups.get_mut(&self.name).filter(|it| Arc::ptr_eq(&it.signals, &self.signals))?;
        let result = work(entry);
        entry.measure(size);
        if result.is_none() {
            size.replace(groups.remove(&self.name)?.size, Size::default());
        }
        result
    }

    async fn step(&self) -> Option<()> {
        self.expire_and_assign().await?;
        let GroupOutput { unstored, replies, deadline, generation, memory_bytes, pause } =
            self.take_output()?;
        if let Some(bytes) = unstored
            && !self.store(bytes, generation, memory_bytes).await?
        {
            return self.with_own(|entry| {
                entry.group.fail_to_store(replies, Instant::now());
                Some(())
            });
        }
        // Sending fails if the client has disconnected, which is harmless.
        replies.into_iter().for_each(|(waiter, reply)| drop(waiter.send(reply)));
        if !pause.is_zero() {
            sleep(pause).await;
        }
        if let Some(deadline) = deadline {
            let _ = timeout_at(deadline, self.signals.changed.notified()).await;
        }
        Some(())
    }

    /// The assignor runs without the coordinator's lock, so that a large group doesn't delay the others.
    async fn expire_and_assign(&self) -> Option<()> {
        let planned = self.with_own(|CoordinatedGroup { group, .. }| {
            group.expire(Instant::now());
            Some(group.as_consumer().and_then(|group| {
                Some((self.coordinator.cached_catalog()?, group.plan(Instant::now())?))
            }))
        })?;
        let Some((catalog, plan)) = planned else { return Some(()) };
        let Ok(Some(targets)) = spawn_blocking(move || plan.run(&*catalog)).await else {
            return Some(());
        };
        self.with_own(|entry| {
            if let Some(group) = entry.group.as_consumer() {
                group.set_targets(targets);
            }
            Some(())
        })
    }

    fn take_output(&self) -> Option<GroupOutput> {
        self.with_own(|CoordinatedGroup { group, is_stored, .. }| {
            let (unstored, replies) = group.take_output(Instant::now());
            *is_stored &= !unstored.as_ref().is_some_and(Vec::is_empty);
            let memory_bytes = unstored.as_ref().map_or(0, |_| group.memory_bytes());
            let deadline = group.next_deadline();
            let generation = group.generation();
            let pause = match (&unstored, group.as_consumer()) {
                (Some(bytes), Some(_)) => pause_after(bytes.len()),
                _ => Duration::ZERO,
            };
            let has_work = unstored.is_some() || !replies.is_empty() || deadline.is_some();
            has_work.then_some(GroupOutput {
                unstored,
                replies,
                deadline,
                generation,
                memory_bytes,
                pause,
            })
        })
    }

    /// Stores the group once its commits in flight are complete, and returns whether that has succeeded.
    async fn store(&self, bytes: Vec<u8>, generation: i32, memory_bytes: usize) -> Option<bool> {
        let Task { coordinator, name, signals, term } = self;
        let _writing = signals.writing.write().await;
        let has_members = !bytes.is_empty();
        let stored = if !has_members {
            coordinator.vacate(*term, name, generation).await
        } else if self.with_own(|entry| Some(entry.is_stored))? {
            coordinator.store(*term, Change::UpdateGroup(name.clone(), bytes.into())).await
        } else {
            coordinator.store(*term, Change::SetGroup(name.clone(), Some(bytes.into()))).await
        };
        if let Err(failure) = stored {
            coordinator.note_failure(*term, name, has_members, &failure);
            return Some(false);
        }
        coordinator.state_in(*term).ok()?.unvacated.remove(name);
        self.with_own(|entry| {
            entry.is_stored = has_members;
            entry.stored_bytes = memory_bytes;
            Some(true)
        })
    }
}
