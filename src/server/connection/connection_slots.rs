//! A bounded number of slots for connections, with a queue for those that find none free.
//!
//! Connections that have a slot can see that others wait for one, so that an idle connection can be evicted.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

use crate::locks::Mutex;

/// The slots and the queue for them.
#[derive(Debug)]
pub(crate) struct ConnectionSlots {
    state: Mutex<SlotState>,
    max_queued: usize,
    /// Whether there is demand: more connections wait than are about to end.
    demand: watch::Sender<bool>,
    /// A lock-free copy of `demand`, since every response checks it.
    has_demand: AtomicBool,
}

#[derive(Debug)]
struct SlotState {
    n_free: usize,
    queue: VecDeque<oneshot::Sender<ConnectionSlot>>,
    /// Slots whose connections were asked to end, and will.
    n_ending: usize,
    /// Since when there has been demand.
    demand_since: Option<Instant>,
}

/// The slot of one connection. Dropping it passes it to the connection that has waited longest.
#[derive(Debug)]
pub(crate) struct ConnectionSlot {
    pub(super) slots: Arc<ConnectionSlots>,
    is_ending: bool,
}

/// A place in the queue. Dropping it leaves the queue.
#[derive(Debug)]
pub(crate) struct QueueTicket {
    slots: Arc<ConnectionSlots>,
    slot: oneshot::Receiver<ConnectionSlot>,
}

/// The outcome of a new connection's request for a slot.
#[derive(Debug)]
pub(crate) enum SlotClaim {
    Slot(ConnectionSlot),
    Queued(QueueTicket),
    /// No slot is free, and the queue is full.
    Rejected,
}

impl SlotClaim {
    /// Waits for the slot. A claim that was rejected never gets one.
    pub(crate) async fn slot(self) -> ConnectionSlot {
        match self {
            SlotClaim::Slot(slot) => slot,
            SlotClaim::Queued(ticket) => ticket.slot().await,
            SlotClaim::Rejected => std::future::pending().await,
        }
    }
}

impl ConnectionSlots {
    pub(crate) fn new(n_slots: usize, max_queued: usize) -> Arc<ConnectionSlots> {
        let state =
            SlotState { n_free: n_slots, queue: VecDeque::new(), n_ending: 0, demand_since: None };
        Arc::new(ConnectionSlots {
            state: Mutex::new(state),
            max_queued,
            demand: watch::Sender::new(false),
            has_demand: false.into(),
        })
    }

    /// Takes a free slot, or else a place in the queue.
    pub(crate) fn claim(self: &Arc<Self>) -> SlotClaim {
        let mut state = self.state.lock();
        if state.n_free > 0 {
            state.n_free -= 1;
            return SlotClaim::Slot(self.slot());
        }
        if state.queue.len() >= self.max_queued {
            return SlotClaim::Rejected;
        }
        let (sender, slot) = oneshot::channel();
        state.queue.push_back(sender);
        self.update_demand(&mut state);
        SlotClaim::Queued(QueueTicket { slots: Arc::clone(self), slot })
    }

    /// Waits until there is demand: a connection waits, and none has agreed to end for it.
    pub(crate) async fn demand(&self) {
        // The sender is in `self`, so there is no error.
        let _ = self.demand.subscribe().wait_for(|has_demand| *has_demand).await;
    }

    pub(crate) fn has_demand(&self) -> bool {
        self.has_demand.load(Ordering::Acquire)
    }

    /// For how long there has been demand; zero if there is none.
    pub(crate) fn demand_age(&self) -> Duration {
        self.state.lock().demand_since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    fn slot(self: &Arc<Self>) -> ConnectionSlot {
        ConnectionSlot { slots: Arc::clone(self), is_ending: false }
    }

    /// Publishes whether there is demand. The caller holds the lock, so a stale value never replaces a newer one.
    fn update_demand(&self, state: &mut SlotState) {
        let now = state.queue.len() > state.n_ending;
        state.demand_since = now.then(|| state.demand_since.unwrap_or_else(Instant::now));
        self.has_demand.store(now, Ordering::Release);
        self.demand.send_if_modified(|has_demand| std::mem::replace(has_demand, now) != now);
    }
}

impl ConnectionSlot {
    /// Promises the slot to a connection that waits for one, if there is any. A caller that gets `true` must end its
    /// own connection: nobody else is asked to.
    pub(crate) fn try_give_up(&mut self) -> bool {
        if self.is_ending || !self.slots.has_demand() {
            return self.is_ending;
        }
        let mut state = self.slots.state.lock();
        if state.queue.len() > state.n_ending {
            state.n_ending += 1;
            self.is_ending = true;
            self.slots.update_demand(&mut state);
        }
        self.is_ending
    }

    /// Reverts [`ConnectionSlot::try_give_up`], so that another connection is asked to end.
    pub(crate) fn keep(&mut self) {
        if std::mem::take(&mut self.is_ending) {
            let mut state = self.slots.state.lock();
            state.n_ending -= 1;
            self.slots.update_demand(&mut state);
        }
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        let mut state = self.slots.state.lock();
        state.n_ending -= usize::from(self.is_ending);
        let next = state.queue.pop_front();
        state.n_free += usize::from(next.is_none());
        self.slots.update_demand(&mut state);
        drop(state);
        if let Some(next) = next {
            // If that connection has just left the queue, its slot is dropped here, and goes to the next one.
            drop(next.send(self.slots.slot()));
        }
    }
}

impl QueueTicket {
    /// Waits for the slot.
    pub(crate) async fn slot(mut self) -> ConnectionSlot {
        match (&mut self.slot).await {
            Ok(slot) => slot,
            // A sender is dropped only after it has sent a slot.
            Err(_) => std::future::pending().await,
        }
    }
}

impl Drop for QueueTicket {
    fn drop(&mut self) {
        self.slot.close();
        let mut state = self.slots.state.lock();
        state.queue.retain(|sender| !sender.is_closed());
        self.slots.update_demand(&mut state);
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt;

    use super::*;

    fn slot(slots: &Arc<ConnectionSlots>) -> ConnectionSlot {
        match slots.claim() {
            SlotClaim::Slot(slot) => slot,
            claim => panic!("{claim:?}"),
        }
    }

    fn ticket(slots: &Arc<ConnectionSlots>) -> QueueTicket {
        match slots.claim() {
            SlotClaim::Queued(ticket) => ticket,
            claim => panic!("{claim:?}"),
        }
    }

    #[test]
    fn slots_go_to_those_who_wait_longest() {
        let slots = ConnectionSlots::new(1, 2);
        let first = slot(&slots);
        let mut second = pin!(ticket(&slots).slot());
        let mut third = pin!(ticket(&slots).slot());
        assert!(matches!(slots.claim(), SlotClaim::Rejected));
        assert!(second.as_mut().now_or_never().is_none(), "it waits");
        drop(first);
        assert!(third.as_mut().now_or_never().is_none(), "it isn't its turn");
        drop(second.now_or_never().expect("its turn"));
        drop(third.now_or_never().expect("its turn"));
        slot(&slots);
    }

    #[test]
    fn who_has_left_the_queue_gets_no_slot() {
        let slots = ConnectionSlots::new(1, 3);
        let first = slot(&slots);
        let gone = ticket(&slots);
        let late = ticket(&slots);
        let next = ticket(&slots);
        drop(gone);
        drop(first);
        // This connection was sent a slot, but leaves without it.
        drop(late);
        drop(next.slot().now_or_never().expect("its turn"));
        slot(&slots);
    }

    #[test]
    fn as_many_connections_have_to_end_as_wait() {
        let slots = ConnectionSlots::new(3, 3);
        let mut in_use: Vec<_> = (0..3).map(|_| slot(&slots)).collect();
        let n_ending = |in_use: &mut Vec<ConnectionSlot>| {
            in_use.iter_mut().filter_map(|slot| slot.try_give_up().then_some(())).count()
        };
        assert_eq!(n_ending(&mut in_use), 0);
        assert!(slots.demand().now_or_never().is_none(), "nobody waits");
        let first = ticket(&slots);
        let second = ticket(&slots);
        slots.demand().now_or_never().expect("two wait");
        assert_eq!(n_ending(&mut in_use), 2);
        assert!(slots.demand().now_or_never().is_none(), "two end");
        drop(in_use.remove(0));
        in_use.push(first.slot().now_or_never().expect("its turn"));
        assert_eq!(n_ending(&mut in_use), 1, "one is still ending, and no other has to");
        drop(second);
        assert!(slots.demand().now_or_never().is_none(), "nobody waits");
    }

    #[test]
    fn another_connection_has_to_end_for_one_that_stays_open() {
        let slots = ConnectionSlots::new(2, 1);
        let mut first = slot(&slots);
        let mut second = slot(&slots);
        let _waiting = ticket(&slots);
        assert!(first.try_give_up());
        assert!(!second.try_give_up(), "one is ending already");
        first.keep();
        assert!(second.try_give_up());
    }

    #[tokio::test(start_paused = true)]
    async fn demand_ends_when_a_connection_agrees_to_end() {
        const WHILE: Duration = Duration::from_secs(1);
        let slots = ConnectionSlots::new(1, 2);
        let mut in_use = slot(&slots);
        let _first = ticket(&slots);
        tokio::time::advance(WHILE).await;
        assert_eq!(slots.demand_age(), WHILE);
        assert!(in_use.try_give_up());
        assert_eq!(slots.demand_age(), Duration::ZERO);
        tokio::time::advance(WHILE).await;
        let _second = ticket(&slots);
        assert_eq!(slots.demand_age(), Duration::ZERO, "it has just come");
    }
}
