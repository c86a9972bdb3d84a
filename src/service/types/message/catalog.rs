//! Conversions between logs and cursors and their gRPC messages.

use crate::log::{
    BatchCodec, Cursor, CursorStatus, Definition, GapList, LogId, LogName, LogSettings, LogSummary,
    Offset, SettingKey, SizeLimitStatus, TopicSummary,
};
use crate::wire::v1;

impl From<LogSettings> for v1::LogSettings {
    fn from(settings: LogSettings) -> v1::LogSettings {
        v1::LogSettings::from_numbers(|key| settings.number(key))
    }
}

impl From<v1::LogSettings> for LogSettings {
    fn from(settings: v1::LogSettings) -> LogSettings {
        LogSettings::from_numbers(|key| settings.number(key))
    }
}

impl v1::LogSettings {
    /// Unlike a conversion of [`LogSettings`], this keeps an explicit `compact: false`.
    pub(crate) fn from_numbers(number: impl Fn(SettingKey) -> Option<u64>) -> v1::LogSettings {
        v1::LogSettings {
            retain_age_ms: number(SettingKey::RetainAge),
            retain_bytes: number(SettingKey::RetainBytes),
            segment_bytes: number(SettingKey::SegmentBytes),
            max_record_bytes: number(SettingKey::MaxRecordBytes),
            compact: number(SettingKey::Compact).map(|flag| flag != 0),
            compress: number(SettingKey::Compress).map(|flag| flag != 0),
            compact_min_lag_ms: number(SettingKey::CompactMinLag),
            compact_max_lag_ms: number(SettingKey::CompactMaxLag),
            retain_deletes_ms: number(SettingKey::RetainDeletes),
        }
    }

    /// A setting as [`LogSettings::number`] returns it.
    pub(crate) fn number(&self, key: SettingKey) -> Option<u64> {
        match key {
            SettingKey::RetainAge => self.retain_age_ms,
            SettingKey::RetainBytes => self.retain_bytes,
            SettingKey::SegmentBytes => self.segment_bytes,
            SettingKey::MaxRecordBytes => self.max_record_bytes,
            SettingKey::Compact => self.compact.map(u64::from),
            SettingKey::Compress => self.compress.map(u64::from),
            SettingKey::CompactMinLag => self.compact_min_lag_ms,
            SettingKey::CompactMaxLag => self.compact_max_lag_ms,
            SettingKey::RetainDeletes => self.retain_deletes_ms,
        }
    }
}

impl From<GapList> for Vec<v1::Gap> {
    fn from(gaps: GapList) -> Vec<v1::Gap> {
        let ranges = gaps.ranges().iter();
        ranges.map(|gap| v1::Gap { offset: gap.start.0, end_offset: gap.end.0 }).collect()
    }
}

impl From<Vec<v1::Gap>> for GapList {
    fn from(gaps: Vec<v1::Gap>) -> GapList {
        gaps.into_iter().map(|gap| Offset(gap.offset)..Offset(gap.end_offset)).collect()
    }
}

impl From<LogSummary> for v1::LogSummary {
    fn from(log: LogSummary) -> v1::LogSummary {
        let is_first = log.name.partition_number() == 0;
        let compression_type = log.compression().kafka_type().filter(|_| is_first);
        let owned = |(name, value): (&str, &str)| (name.to_owned(), value.to_owned());
        v1::LogSummary {
            compression_type: compression_type.map(str::to_owned),
            producer_codec: log.definition.producer_codec.map(|codec| codec.name().to_owned()),
            name: log.name.to_string(),
            log_id: log.id.to_string(),
            settings: Some(log.settings.into()),
            waiting_retention: log.waiting_retention.map(Into::into),
            lowest_offset: log.lowest.0,
            next_offset: log.next.0,
            first_local_offset: (log.first_local > log.lowest).then_some(log.first_local.0),
            append_offset: Some(log.append_offset.0),
            gaps: log.gaps.into(),
            n_segments: log.n_segments,
            size_bytes: log.size_bytes,
            saved_bytes: log.saved_bytes,
            n_removed: log.n_removed,
            clean_to: log.clean_to.0,
            purged_to: log.purged_to.0,
            packs_error: log.packs_error,
            backlog: log.backlog,
            size_limit_bytes: log.size_limit.map(|limit| limit.limit_bytes),
            counted_bytes: log.size_limit.map_or(0, |limit| limit.counted_bytes),
            waiting_bytes: log.size_limit.map_or(0, |limit| limit.waiting_bytes),
            is_size_limit_old: log.size_limit.is_some_and(|limit| limit.is_old),
            replication_factor: log.definition.n_replicas.map(u32::from),
            kafka_settings: log.definition.texts().map(owned).collect(),
            problem: log.problem.unwrap_or_default(),
        }
    }
}

impl v1::LogSummary {
    /// `None` if the name, the id or the replication factor isn't valid.
    pub(crate) fn parse(self) -> Option<LogSummary> {
        let n_replicas = self.replication_factor.map(u16::try_from).transpose().ok()?;
        let mut definition = Definition::new(n_replicas, self.kafka_settings);
        definition.producer_codec = self.producer_codec.as_deref().and_then(BatchCodec::with_name);
        Some(LogSummary {
            name: LogName::new(&self.name).ok()?,
            id: LogId::parse(&self.log_id)?,
            settings: self.settings.unwrap_or_default().into(),
            definition,
            waiting_retention: self.waiting_retention.map(Into::into),
            first_local: Offset(self.first_local_offset.unwrap_or(self.lowest_offset)),
            lowest: Offset(self.lowest_offset),
            next: Offset(self.next_offset),
            append_offset: Offset(self.append_offset.unwrap_or(self.next_offset)),
            gaps: self.gaps.into(),
            n_segments: self.n_segments,
            size_bytes: self.size_bytes,
            saved_bytes: self.saved_bytes,
            n_removed: self.n_removed,
            clean_to: Offset(self.clean_to),
            purged_to: Offset(self.purged_to),
            packs_error: self.packs_error,
            backlog: self.backlog,
            size_limit: self.size_limit_bytes.map(|limit_bytes| SizeLimitStatus {
                limit_bytes,
                counted_bytes: self.counted_bytes,
                waiting_bytes: self.waiting_bytes,
                is_old: self.is_size_limit_old,
            }),
            problem: Some(self.problem).filter(|problem| !problem.is_empty()),
        })
    }
}

impl From<TopicSummary> for v1::Topic {
    fn from(topic: TopicSummary) -> v1::Topic {
        v1::Topic {
            name: topic.name.to_string(),
            partitions: topic.partitions().len() as u32,
            records: topic.n_records(),
            problem: topic.problem().unwrap_or_default(),
            logs: topic.logs.into_iter().map(Into::into).collect(),
        }
    }
}

impl v1::Topic {
    /// `None` if it has no logs, or a name or an id isn't valid.
    pub(crate) fn parse(self) -> Option<TopicSummary> {
        let name = LogName::new(&self.name).ok()?;
        let logs = self.logs.into_iter().map(v1::LogSummary::parse).collect::<Option<Vec<_>>>()?;
        (!logs.is_empty()).then_some(TopicSummary { name, logs })
    }
}

impl From<CursorStatus> for v1::Cursor {
    fn from(CursorStatus { cursor, lag }: CursorStatus) -> v1::Cursor {
        let Cursor { name, offset, note, updated_us, hold, is_group, is_foreign } = cursor;
        v1::Cursor {
            name,
            offset: offset.0,
            note,
            updated_us,
            hold,
            lag,
            group: is_group,
            foreign: is_foreign,
        }
    }
}

impl From<v1::Cursor> for CursorStatus {
    fn from(cursor: v1::Cursor) -> CursorStatus {
        let v1::Cursor { name, offset, note, updated_us, hold, lag, group, foreign } = cursor;
        let offset = Offset(offset);
        let cursor =
            Cursor { name, offset, note, updated_us, hold, is_group: group, is_foreign: foreign };
        CursorStatus { cursor, lag }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::PackStatus;

    #[test]
    fn a_summary_keeps_the_offsets_of_compaction_up_to_its_end() {
        let packs = PackStatus { clean_to: Offset(9), purged_to: Offset(4), ..Default::default() };
        let mut log = LogSummary { next: Offset(7), ..LogSummary::default() };
        assert_eq!(log.clone().with_packs(&PackStatus { purged_to: Offset(0), ..packs }), log);
        log.settings.compact = true;
        let received = v1::LogSummary::from(log.with_packs(&packs)).parse().unwrap();
        assert_eq!((received.clean_to, received.purged_to), (Offset(7), Offset(4)));
    }
}
