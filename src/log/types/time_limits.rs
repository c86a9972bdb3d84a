//! The limits of time on which retention, appends, backups and restores have to agree.

use std::time::Duration;

/// How far in the future a record's time in a log may be. Times never decrease in a log, so a later one would become
/// the time of all records that follow. Retention removes nothing by age while the newest record is further ahead.
pub(crate) const MAX_TIME_AHEAD: Duration = Duration::from_secs(3600);
pub(in crate::log) const MAX_TIME_AHEAD_US: u64 = MAX_TIME_AHEAD.as_micros() as u64;

/// The longest time that a segment or a pack may span under a limit of age. Retention removes only whole ones, so a
/// record can outlive its limit by this much.
pub(crate) fn max_segment_age(age_limit: Duration) -> Duration {
    age_limit / 4
}
