//! Notices when the syncs of many logs limit a standalone server, and says once that a WAL would share them.

use crate::locks::Mutex;

/// From so many logs that are being synced at a time, one sync for all is faster.
const MANY_LOGS: usize = 8;

/// By how many the groups that meet many logs have to outnumber the others. A short burst says nothing.
const MIN_EXCESS: u32 = 2000;

#[derive(Debug, Default)]
pub(super) struct SyncLoad(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    n_syncing: usize,
    excess: u32,
    has_told: bool,
}

impl SyncLoad {
    /// Counts a group while `write` writes and syncs it.
    pub(super) fn count<T>(&self, write: impl FnOnce() -> T) -> T {
        let is_due = self.0.lock().begin();
        if is_due {
            tracing::warn!(
                "appends wait for the syncs of many logs, one for each; a single node with a WAL shares one sync \
                 among all logs: see \"One node with a WAL\" in docs/cluster.md"
            );
        }
        let written = write();
        self.0.lock().n_syncing -= 1;
        written
    }
}

impl State {
    /// Returns whether the notice is due.
    fn begin(&mut self) -> bool {
        self.n_syncing += 1;
        let step = if self.n_syncing >= MANY_LOGS { 1 } else { -1 };
        self.excess = self.excess.saturating_add_signed(step);
        let is_due = self.excess >= MIN_EXCESS && !self.has_told;
        self.has_told |= is_due;
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Begins groups while `n_others` logs are being synced, and counts the notices.
    fn n_notices(state: &mut State, n_groups: u32, n_others: usize) -> usize {
        let is_due = |_: &u32| {
            state.n_syncing = n_others;
            state.begin()
        };
        (0..n_groups).filter(is_due).count()
    }

    #[test]
    fn only_lasting_syncs_of_many_logs_are_reported_and_only_once() {
        let state = &mut State::default();
        for _ in 0..3 {
            assert_eq!(n_notices(state, MIN_EXCESS - 1, MANY_LOGS), 0);
            assert_eq!(n_notices(state, MIN_EXCESS, MANY_LOGS - 2), 0);
        }
        assert_eq!(n_notices(state, 3 * MIN_EXCESS, MANY_LOGS - 1), 1);
    }
}
