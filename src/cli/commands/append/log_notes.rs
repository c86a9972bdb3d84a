//! Tells the user of a log's state that will surprise them later: a time far ahead, or limits that nothing applies.
//! Each is said once in a run.

use std::sync::atomic::{AtomicBool, Ordering};

use crate::cli::reporting::context::Context;
use crate::cli::reporting::suggestions::Scope;
use crate::log::{Log, LogSettings, MAX_TIME_AHEAD, Offset};
use crate::retention::size::SizeRule;
use crate::text::applied_settings::settings_flags;
use crate::text::time::{display_time, micros_ago, now_us};

pub(super) struct LogNotes<'a> {
    context: &'a Context,
    has_warned_of_time: AtomicBool,
    has_noted_limits: AtomicBool,
}

impl<'a> LogNotes<'a> {
    /// A command that `rotates` its log applies the limits itself.
    pub(super) const fn new(context: &'a Context, rotates: bool) -> LogNotes<'a> {
        LogNotes {
            context,
            has_warned_of_time: AtomicBool::new(false),
            has_noted_limits: AtomicBool::new(rotates),
        }
    }

    /// Warns if the time of a log's newest record is far ahead.
    pub(super) fn check_time(&self, newest_us: Option<u64>) {
        let Some(newest_us) = newest_us else { return };
        let is_ahead = u128::from(newest_us.saturating_sub(now_us())) > MAX_TIME_AHEAD.as_micros();
        if is_ahead && !self.has_warned_of_time.swap(true, Ordering::Relaxed) {
            self.context.warn(&format!(
                "the log's newest record has the time {}, which is in the future. Times never go back in a log, so \
                 until then all later records are stored under that time, and none is removed by age. \
                 If this machine's clock is right, append further records to a new log or directory",
                display_time(newest_us)
            ));
        }
    }

    /// Notes if a log exceeds its own limits.
    pub(super) fn check_limits(&self, log: &Log, settings: &LogSettings) {
        let Some(limits) = settings.retention_limits() else { return };
        if settings.compact || self.has_noted_limits.load(Ordering::Relaxed) {
            return;
        }
        // Only whole segments count, or a log that was just rotated would get the note.
        let sizes = log.segment_sizes();
        let is_larger = |limit| SizeRule::at_most(limit).keep_from(&sizes) > Offset(0);
        let is_older = |age| {
            let last = sizes.first().and_then(|oldest| oldest.offsets.end.0.checked_sub(1));
            let time = last.and_then(|last| log.read_raw(Offset(last)).ok()?.timestamp_us);
            time.is_some_and(|time| time < micros_ago(age))
        };
        let exceeds =
            limits.retain_bytes.is_some_and(is_larger) || limits.retain_age.is_some_and(is_older);

        if exceeds && !self.has_noted_limits.swap(true, Ordering::Relaxed) {
            let flags = settings_flags(limits);
            self.context.note(&match &self.context.scope {
                Scope::Topic(topic) => format!(
                    "topic {topic} has records beyond {flags}, which stay until a server runs on this directory"
                ),
                _ => format!(
                    "the log has records beyond {flags}; to remove them, append with --rotate, or run a server"
                ),
            });
        }
    }
}
