//! Sums up frequent events. The first is logged at once, and its repetitions share one line per interval.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::convert::Infallible;
use std::time::{Duration, Instant};

use tokio::time::sleep;

use super::actor::Actor;
use super::event::Event;
use crate::locks::Mutex;

/// The least time between two lines about the same event and client. Kafka Streams deletes records every 30 s.
const INTERVAL: Duration = Duration::from_secs(300);

/// The events that were logged within the last interval. Dropping this logs their repetitions.
#[derive(Debug, Default)]
pub(crate) struct Summary(Mutex<BTreeMap<(Event, Actor), Repetitions>>);

#[derive(Debug)]
struct Repetitions {
    logged_at: Instant,
    count: u64,
    /// The client of the latest one, with its port.
    actor: Actor,
}

impl Summary {
    /// Notes that an event has concerned `count` records or offsets.
    pub(crate) fn add(&self, actor: &Actor, event: Event, count: u64) {
        if count == 0 {
            return;
        }
        // A client that connects again has another port.
        let mut host = actor.clone();
        if let Some(address) = &mut host.address {
            address.set_port(0);
        }
        match self.0.lock().entry((event, host)) {
            Entry::Occupied(known) => {
                let repetitions = known.into_mut();
                repetitions.count = repetitions.count.saturating_add(count);
                repetitions.actor.address = actor.address;
            }
            Entry::Vacant(new) => {
                actor.log(&Event { count: Some(count), ..new.key().0.clone() });
                new.insert(Repetitions {
                    logged_at: Instant::now(),
                    count: 0,
                    actor: actor.clone(),
                });
            }
        }
    }

    /// Logs the repetitions whose interval is over, and forgets the events that had none.
    pub(crate) fn log_due(&self, now: Instant) {
        self.0.lock().retain(|(event, _), repetitions| {
            if now < repetitions.logged_at + INTERVAL {
                return true;
            }
            let count = std::mem::take(&mut repetitions.count);
            if count > 0 {
                repetitions.actor.log(&Event { count: Some(count), ..event.clone() });
                repetitions.logged_at = now;
            }
            count > 0
        });
    }

    /// Logs all repetitions now.
    pub(crate) fn flush(&self) {
        self.log_due(Instant::now() + INTERVAL);
    }

    /// Keeps logging the repetitions that are due.
    pub(crate) async fn run(&self) -> Infallible {
        loop {
            sleep(INTERVAL / 10).await;
            self.log_due(Instant::now());
        }
    }
}

impl Drop for Summary {
    fn drop(&mut self) {
        self.flush();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repetitions_wait_for_their_interval_and_a_quiet_event_is_forgotten() {
        let summary = Summary::default();
        for count in [1, 2, 3] {
            summary.add(&Actor::default(), Event::records_expired("t"), count);
        }
        let now = Instant::now();
        let waiting_after = |n_intervals: u32| {
            summary.log_due(now + INTERVAL * n_intervals);
            summary.0.lock().values().next().map(|repetitions| repetitions.count)
        };
        assert_eq!([0, 1, 2].map(waiting_after), [Some(5), Some(0), None]);
    }
}
