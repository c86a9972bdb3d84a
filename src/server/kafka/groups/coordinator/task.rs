//! The task of one group: it expires members, stores the group, and only then sends the replies.

use std::sync::Arc;

use tokio::time::{Instant, timeout_at};

use super::{Coordinator, Entry, Signals, Size, State, Waiter};
use crate::log::{Change, GENERATION_FLOOR, GroupChange};
use crate::server::kafka::groups::state::Group;
use crate::wire::kafka::error_code::{self as code, Failure};

impl Coordinator {
    /// Stores the state of a group. An empty state removes the group.
    async fn store_group(
        &self,
        term: u64,
        name: &str,
        bytes: Vec<u8>,
        generation: i32,
    ) -> Result<(), Failure> {
        if !bytes.is_empty() {
            return self.store(term, Change::SetGroup(name.to_owned(), Some(bytes.into()))).await;
        }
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

    /// Logs that a group couldn't be stored. A group with members is stored again when they rejoin. An empty group has
    /// nobody to trigger that, so it is added to `unvacated` for a retry.
    fn note_failure(&self, term: u64, name: &str, has_members: bool, failure: &Failure) {
        let sequel = if has_members {
            "its members have to join again"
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
        let with_own = |work: &mut dyn FnMut(&mut Entry) -> bool| {
            let State { groups, size, .. } = &mut *self.state();
            let entry =
                groups.get_mut(&name).filter(|entry| Arc::ptr_eq(&entry.signals, &signals))?;
            let is_kept = work(entry);
            entry.measure(size);
            if !is_kept {
                size.replace(groups.remove(&name)?.size, Size::default());
            }
            is_kept.then_some(())
        };
        loop {
            let mut unstored = None;
            let mut replies = Vec::new();
            let mut deadline = None;
            let mut generation = 0;
            let mut n_bytes = 0;
            let stepped = with_own(&mut |Entry { group, is_stored, .. }| {
                group.expire(Instant::now());
                generation = group.generation;
                (unstored, replies) = group.take_output();
                *is_stored &= !unstored.as_ref().is_some_and(Vec::is_empty);
                n_bytes = unstored.as_ref().map_or(0, |_| group.memory_bytes());
                deadline = group.next_deadline();
                unstored.is_some() || !replies.is_empty() || deadline.is_some()
            });
            let Some(()) = stepped else { return };
            if let Some(bytes) = unstored {
                let _writing = signals.writing.write().await;
                let has_members = !bytes.is_empty();
                if let Err(failure) = self.store_group(term, &name, bytes, generation).await {
                    self.note_failure(term, &name, has_members, &failure);
                    with_own(&mut |Entry { group, .. }| {
                        group.fail_to_store(
                            std::mem::take(&mut replies),
                            code::COORDINATOR_NOT_AVAILABLE,
                            Instant::now(),
                        );
                        true
                    });
                    continue;
                }
                if let Ok(mut state) = self.state_in(term) {
                    state.unvacated.remove(&name);
                }
                with_own(&mut |entry| {
                    entry.is_stored = has_members;
                    entry.stored_bytes = n_bytes;
                    true
                });
            }
            // Sending fails if the client has disconnected, which is harmless.
            replies.into_iter().for_each(|(waiter, reply): (Waiter, _)| drop(waiter.send(reply)));
            if let Some(deadline) = deadline {
                let _ = timeout_at(deadline, signals.changed.notified()).await;
            }
        }
    }
}
