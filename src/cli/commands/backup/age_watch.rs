//! Warns while the copy of `backup --follow` is old. It has a thread of its own, since a pass may hang in a call.

use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use crate::cli::reporting::copy_time;
use crate::cli::reporting::failure::{Failure, failed};
use crate::locks::Mutex;
use crate::log::copies::backup::as_of::AsOf;
use crate::text::time::now_us;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const OLD_AGE: Duration = Duration::from_secs(30);
const WARNING_INTERVAL: Duration = Duration::from_secs(5 * 60);

/// A copy has caught up once it is younger than this. The age rises and falls with each pass, so with a single limit,
/// slow passes would each bring a warning.
const YOUNG_AGE: Duration = Duration::from_secs(10);

/// A time that is further ahead than this comes from a clock that has been set back since.
const MAX_AHEAD_US: u64 = 60_000_000;

/// The copy's time as of the last pass, for the threads that report it. `None` if it has stated nothing.
#[derive(Clone, Default)]
pub(super) struct SharedTime(Arc<Mutex<Option<AsOf>>>);

impl SharedTime {
    pub(super) fn set(&self, as_of: Option<AsOf>) {
        *self.0.lock() = as_of;
    }

    pub(super) fn get(&self) -> Option<AsOf> {
        self.0.lock().clone()
    }
}

/// Starts the thread. It ends when the returned sender is dropped.
pub(super) fn start(time: &SharedTime) -> Result<mpsc::Sender<()>, Failure> {
    let time = time.clone();
    let (alive, ended) = mpsc::channel();
    let watch = move || {
        let begun = Instant::now();
        let mut warnings = Warnings::default();
        while ended.recv_timeout(CHECK_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            let as_of = time.get();
            let age = as_of.as_ref().and_then(age);
            if let Some(warning) = warnings.next(as_of.as_ref(), age, begun.elapsed()) {
                tracing::warn!("{warning}");
            }
        }
    };
    let spawned = thread::Builder::new().name("proglog-age".into()).spawn(watch);
    spawned.map_err(|error| failed("start the thread that watches the copy's age", &error))?;
    Ok(alive)
}

/// `None` if the copy has no time, or one that can't be right.
pub(super) fn age(as_of: &AsOf) -> Option<Duration> {
    let now_us = now_us();
    let time_us = as_of.time_us.filter(|time_us| time_us.saturating_sub(now_us) <= MAX_AHEAD_US)?;
    Some(Duration::from_micros(now_us.saturating_sub(time_us)))
}

/// Decides when to warn.
#[derive(Default)]
struct Warnings {
    /// How long the command had run at the last warning, unless the copy has caught up since.
    warned_at: Option<Duration>,
}

impl Warnings {
    /// What to say about a copy of this `age`, after the command has run for `running`.
    fn next(
        &mut self,
        as_of: Option<&AsOf>,
        age: Option<Duration>,
        running: Duration,
    ) -> Option<String> {
        if age.is_some_and(|age| age < YOUNG_AGE) {
            self.warned_at.take()?;
            return Some("the copy has caught up with its source".to_owned());
        }
        // No pass gets a time from a node's directory, or from a backup that has none, so one warning is enough.
        let is_timeless = as_of.is_some_and(|it| it.last_pass_us.is_none() && it.n_stalled() == 0);
        let is_due = |last: Duration| !is_timeless && running >= last + WARNING_INTERVAL;
        if age.unwrap_or(running) < OLD_AGE || !self.warned_at.is_none_or(is_due) {
            return None;
        }

        self.warned_at = Some(running);
        let cause = "Its source can't be reached, is slow to copy, or isn't current itself";
        Some(match as_of {
            None => format!("the copy has no time yet, since no pass has finished. {cause}"),
            Some(_) if is_timeless => "the copy has no time, since its source states none".into(),
            Some(as_of) if as_of.n_stalled() == 0 => {
                format!("the copy is behind: it is {}. {cause}", copy_time::sentence(as_of))
            }
            Some(as_of) => format!("the copy is behind: it is {}", copy_time::sentence(as_of)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds of a run of 700 at which something is said about a copy whose age is `age_at` that second.
    fn said_at(age_at: impl Fn(u64) -> Option<u64>) -> Vec<u64> {
        let mut warnings = Warnings::default();
        let says = |second: &u64| {
            let age = age_at(*second).map(Duration::from_secs);
            warnings
                .next(age.map(|_| AsOf::at(1)).as_ref(), age, Duration::from_secs(*second))
                .is_some()
        };
        (1..700).filter(says).collect()
    }

    #[test]
    fn an_old_copy_gets_a_warning_after_30_seconds_and_then_every_five_minutes() {
        assert!(said_at(|_| Some(29)).is_empty());
        assert_eq!(said_at(Some), [30, 330, 630]);
        assert_eq!(said_at(|_| None), [30, 330, 630]);
        assert_eq!(said_at(|second| Some(3600 + second)), [1, 301, 601]);
    }

    #[test]
    fn a_copy_that_never_gets_a_time_gets_one_warning() {
        let mut warnings = Warnings::default();
        let said = (1..700).filter_map(|second| {
            warnings.next(Some(&AsOf::default()), None, Duration::from_secs(second))
        });
        assert_eq!(said.count(), 1);
    }

    #[test]
    fn a_time_from_a_clock_that_was_set_back_is_no_young_one() {
        assert_eq!(age(&AsOf::at(now_us() + 60 * MAX_AHEAD_US)), None);
        assert!(age(&AsOf::at(now_us())).is_some());
    }

    #[test]
    fn each_outage_gets_its_warning_but_not_each_slow_pass() {
        let outages = |second| Some(if second < 200 { second % 100 } else { 0 });
        assert_eq!(said_at(outages), [30, 100, 130, 200]);
        assert_eq!(said_at(|second| Some(20 + second % 20)), [10, 310, 610]);
    }
}
