//! Deletes the offsets of groups that have been idle for `--group-retention`.
//!
//! A group's idle time counts from the last update of any of its cursors. The cursors' times are also renewed when the
//! last member leaves, and by commits that repeat the same offset. A working group therefore doesn't lose its offsets
//! just because its topic gets no new records.

use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::task::yield_now;
use tokio::time::sleep;

use super::Coordinator;
use crate::log::{Change, Cursor, GroupChange};
use crate::server::kafka::failure::of_coordinator;
use crate::service::audit::{Actor, Event};
use crate::text::time::now_us;
use crate::wire::kafka::error_code::Failure;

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

impl Coordinator {
    /// True if a cursor's time is so old that a commit has to renew it, even if the offset stays the same.
    pub(in crate::server::kafka) fn needs_renewal(&self, cursor: &Cursor) -> bool {
        self.retention.is_some_and(|retention| cursor.updated_us < ago_us(retention / 10))
    }

    pub(super) async fn expire_groups(self: &Arc<Self>) -> Infallible {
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
