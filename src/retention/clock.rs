//! The wall clock for retention by age, as far as it is plausible.
//!
//! With a clock that is years ahead, every record would be too old. A program can't know for sure whether the clock is
//! right. So retention trusts the clock as it was when the server started, with two exceptions:
//! - The clock jumps ahead. Then retention follows the monotonic clock, so the jump removes nothing too early as long
//!   as the server runs. A machine that resumes from suspend looks alike; its records are kept longer.
//! - The clock is behind the time of the newest record. Then either this clock was wrong when that was written, or it
//!   is wrong now, and nothing is removed by age. This happens after a jump ahead was corrected, and on machines whose
//!   clock starts in 1970 until it is set.
//!
//! Differences of up to an hour are ignored.

use std::time::Duration;

use crate::log::MAX_TIME_AHEAD;

/// The machine's clocks at one moment.
#[derive(Clone, Copy, Debug)]
pub(super) struct ClockReading {
    /// The wall clock in Unix microseconds, which can be set.
    pub(super) wall_us: u64,
    /// The monotonic time since a fixed moment.
    pub(super) running: Duration,
}

/// Why the wall clock isn't trusted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ClockAnomaly {
    /// The clock jumped ahead.
    Ahead,
    /// The clock is behind the time of the newest record.
    Behind,
}

/// The clock that retention by age goes by.
#[derive(Debug, Default)]
pub(super) struct Clock {
    /// The first plausible reading.
    trusted: Option<ClockReading>,
    anomaly: Option<ClockAnomaly>,
}

impl Clock {
    /// Returns the time to use, in Unix microseconds; `None` if no record may be removed for its age.
    pub(super) fn now(&mut self, reading: ClockReading, newest_us: Option<u64>) -> Option<u64> {
        let (now_us, anomaly) = self.judge(reading, newest_us);
        if anomaly != self.anomaly {
            self.anomaly = anomaly;
            report(anomaly);
        }
        now_us
    }

    fn judge(
        &mut self,
        reading: ClockReading,
        newest_us: Option<u64>,
    ) -> (Option<u64>, Option<ClockAnomaly>) {
        let wall_us = reading.wall_us;
        if newest_us.is_some_and(|newest_us| newest_us > later(wall_us, MAX_TIME_AHEAD)) {
            self.trusted = None;
            return (None, Some(ClockAnomaly::Behind));
        }
        let trusted = *self.trusted.get_or_insert(reading);
        let passed = reading.running.saturating_sub(trusted.running);
        let latest_us = later(later(trusted.wall_us, passed), MAX_TIME_AHEAD);
        (Some(wall_us.min(latest_us)), (wall_us > latest_us).then_some(ClockAnomaly::Ahead))
    }
}

fn later(time_us: u64, by: Duration) -> u64 {
    time_us.saturating_add(u64::try_from(by.as_micros()).unwrap_or(u64::MAX))
}

fn report(anomaly: Option<ClockAnomaly>) {
    match anomaly {
        Some(ClockAnomaly::Ahead) => tracing::warn!(
            "the clock jumped ahead, or the machine slept: retention by age ignores the jump; \
             restart proglog if the clock is right"
        ),
        Some(ClockAnomaly::Behind) => tracing::warn!(
            "the newest record has a time in the future: nothing is removed by age until the clock gets there"
        ),
        None => tracing::info!("retention by age trusts the clock again"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_US: u64 = 3_600_000_000;
    const YEAR_US: u64 = 365 * 24 * HOUR_US;

    fn at(wall_us: u64, running_us: u64) -> ClockReading {
        ClockReading { wall_us, running: Duration::from_micros(running_us) }
    }

    #[test]
    fn a_clock_that_goes_as_time_passes_is_believed() {
        let mut clock = Clock::default();
        for passed in [0, 1, HOUR_US, YEAR_US] {
            assert_eq!(
                clock.now(at(YEAR_US + passed, passed), Some(YEAR_US)),
                Some(YEAR_US + passed)
            );
        }
        assert_eq!(clock.anomaly, None);
    }

    #[test]
    fn small_steps_are_followed() {
        let mut clock = Clock::default();
        clock.now(at(YEAR_US, 0), None);
        assert_eq!(clock.now(at(YEAR_US + HOUR_US, 0), None), Some(YEAR_US + HOUR_US));
        assert_eq!(clock.now(at(YEAR_US - 5, 0), Some(YEAR_US)), Some(YEAR_US - 5));
        assert_eq!(clock.anomaly, None);
    }

    #[test]
    fn after_a_jump_ahead_the_time_follows_the_monotonic_clock() {
        let mut clock = Clock::default();
        clock.now(at(YEAR_US, 0), None);
        assert_eq!(clock.now(at(20 * YEAR_US, 7), Some(YEAR_US)), Some(YEAR_US + 7 + HOUR_US));
        assert_eq!(clock.anomaly, Some(ClockAnomaly::Ahead));
        // Records that are appended now get the wrong time.
        let newest = Some(20 * YEAR_US);
        assert_eq!(clock.now(at(20 * YEAR_US, 8), newest), Some(YEAR_US + 8 + HOUR_US));
        // After the clock is corrected, the times of those records are in the future.
        assert_eq!(clock.now(at(YEAR_US + 9, 9), newest), None);
        assert_eq!(clock.anomaly, Some(ClockAnomaly::Behind));
    }

    #[test]
    fn a_clock_that_is_set_late_is_trusted_from_then_on() {
        let mut clock = Clock::default();
        let newest = Some(50 * YEAR_US);
        assert_eq!(clock.now(at(10, 0), newest), None);
        assert_eq!(clock.now(at(51 * YEAR_US, 5), newest), Some(51 * YEAR_US));
        assert_eq!(clock.now(at(51 * YEAR_US + 5, 10), newest), Some(51 * YEAR_US + 5));
        assert_eq!(clock.anomaly, None);
    }
}
