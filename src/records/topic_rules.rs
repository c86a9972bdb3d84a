//! What a topic demands of new records, in a server and in a directory. Their log checks their size and their offset.

use std::borrow::Cow;

use super::new_record::NewRecord;
use super::time_rules::TooFarAhead;
use crate::log::{LogError, StorableRecords, TimeRules};

#[derive(Clone, Copy, Debug)]
pub(crate) struct TopicRules {
    pub(crate) requires_keys: bool,
    pub(crate) times: TimeRules,
    pub(crate) stores_batches: bool,
}

impl TopicRules {
    /// Whether the topic stores these records as their producer has sent them.
    pub(crate) fn may_store(self, records: &StorableRecords, now_us: u64) -> bool {
        let timestamp_us = Some(records.max_timestamp_us());
        self.stores_batches
            && (records.has_all_keys() || !self.requires_keys)
            && NewRecord { timestamp_us, ..NewRecord::default() }.follows(self.times, now_us)
    }

    /// The records as the topic stores them. They are copied only if one has to change.
    #[inline]
    pub(crate) fn apply<E: From<LogError> + From<TooFarAhead>>(
        self,
        records: &[NewRecord],
        now_us: fn() -> u64,
    ) -> Result<Cow<'_, [NewRecord]>, E> {
        if self.requires_keys
            && let Some(index) = records.iter().position(|record| record.key.is_none())
        {
            return Err(LogError::KeyRequired { record: index as u64 + 1 }.into());
        }
        let mut records = Cow::Borrowed(records);
        if self.times != TimeRules::default() {
            let now_us = now_us();
            if !records.iter().all(|record| record.follows(self.times, now_us)) {
                records.to_mut().iter_mut().try_for_each(|it| it.follow(self.times, now_us))?;
            }
        }
        Ok(records)
    }
}
