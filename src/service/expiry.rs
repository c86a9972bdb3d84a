//! Notices records that retention would remove as soon as they are appended, because their own times are too old.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use super::handle::LogHandle;
use super::logs::Logs;
use crate::locks::Mutex;
use crate::log::LogName;
use crate::service::{LogInfo, NewRecord, Offset};
use crate::text::time::micros_ago;

/// The minimum time between two warnings about the same topic.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Counts such records, and warns of them in the server's log.
#[derive(Debug, Default)]
pub(super) struct ExpiryCheck {
    /// The start of the current interval, and the topics that have had their warning in it.
    warned: Mutex<Option<(Instant, BTreeSet<LogName>)>>,
}

impl ExpiryCheck {
    /// Counts the records of a batch that will be older than the log's retention once they are appended.
    pub(super) async fn count(
        &self,
        logs: &Logs,
        (name, log): (&LogName, &LogHandle),
        records: &[NewRecord],
    ) -> u64 {
        // Most records have no time of their own, and they shouldn't pay for a look at the catalog.
        let has_time = records.first().is_some_and(|first| first.timestamp_us.is_some());
        let Some(age) = has_time.then(|| retain_age(logs, name)).flatten() else { return 0 };
        let oldest_us = micros_ago(age);
        let n_records = NewRecord::count_before(records, oldest_us);
        if n_records == 0 || log.time_rules().is_append_time {
            return 0;
        }
        // If the log has a newer record, the batch gets that record's time. The box keeps every append's future small.
        if Box::pin(newest_time(log)).await >= Some(oldest_us) {
            return 0;
        }
        if self.try_claim_warning(name.topic_name()) {
            tracing::warn!(
                log = name.as_str(),
                "a client appends records whose timestamps are older than the retention, which may remove them at \
                 once: give them the present time, or raise the retention"
            );
        }
        n_records
    }

    fn try_claim_warning(&self, topic: LogName) -> bool {
        let mut warned = self.warned.lock();
        warned.take_if(|(since, _)| since.elapsed() >= WARNING_INTERVAL);
        warned.get_or_insert_with(|| (Instant::now(), BTreeSet::new())).1.insert(topic)
    }
}

/// The time of the newest record in this server's copy of a log. Unlike a lookup by time, this waits for no quorum.
async fn newest_time(log: &LogHandle) -> Option<u64> {
    let LogInfo { lowest, next, .. } = log.info();
    let newest = Offset(log.append_offset().0.checked_sub(1)?);
    if newest < lowest {
        return None;
    }
    if newest < next
        && let Ok(record) = log.read(newest).await
    {
        return record.timestamp_us;
    }
    // The newest record may be undecided or aborted, or the log may end with a gap, as a Kafka topic's copy does.
    log.details().await.ok()?.ends.last_timestamp_us
}

/// The age at which this server removes the records of a log.
fn retain_age(logs: &Logs, name: &LogName) -> Option<Duration> {
    let catalog = logs.backend.cached_catalog()?;
    logs.backend.default_retention().with(&catalog.get(name).ok()?.settings).max_age
}
