//! Conversions between logs and cursors and their gRPC messages.

use crate::log::{
    Cursor, CursorStatus, LogId, LogName, LogSettings, LogSummary, Offset, TopicSummary,
};
use crate::wire::{extended, v1};

impl From<LogSettings> for v1::LogSettings {
    fn from(settings: LogSettings) -> v1::LogSettings {
        let [retain_age_ms, retain_bytes, segment_bytes, max_record_bytes] = settings.to_numbers();
        v1::LogSettings { retain_age_ms, retain_bytes, segment_bytes, max_record_bytes }
    }
}

impl From<v1::LogSettings> for LogSettings {
    fn from(settings: v1::LogSettings) -> LogSettings {
        let v1::LogSettings { retain_age_ms, retain_bytes, segment_bytes, max_record_bytes } =
            settings;
        LogSettings::from_numbers([retain_age_ms, retain_bytes, segment_bytes, max_record_bytes])
    }
}

impl From<LogSummary> for v1::LogSummary {
    fn from(log: LogSummary) -> v1::LogSummary {
        v1::LogSummary {
            name: log.name.to_string(),
            log_id: log.id.to_string(),
            settings: Some(log.settings.into()),
            lowest_offset: log.lowest.0,
            next_offset: log.next.0,
            n_segments: log.n_segments,
            size_bytes: log.size_bytes,
            problem: log.problem.unwrap_or_default(),
        }
    }
}

impl v1::LogSummary {
    /// `None` if the name or the id isn't valid.
    pub(crate) fn parse(self) -> Option<LogSummary> {
        Some(LogSummary {
            name: LogName::new(&self.name).ok()?,
            id: LogId::parse(&self.log_id)?,
            settings: self.settings.unwrap_or_default().into(),
            lowest: Offset(self.lowest_offset),
            next: Offset(self.next_offset),
            n_segments: self.n_segments,
            size_bytes: self.size_bytes,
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

impl From<CursorStatus> for extended::Cursor {
    fn from(CursorStatus { cursor, lag }: CursorStatus) -> extended::Cursor {
        let Cursor { name, offset, note, updated_us, hold, is_group } = cursor;
        extended::Cursor { name, offset: offset.0, note, updated_us, hold, lag, group: is_group }
    }
}

impl From<extended::Cursor> for CursorStatus {
    fn from(cursor: extended::Cursor) -> CursorStatus {
        let extended::Cursor { name, offset, note, updated_us, hold, lag, group } = cursor;
        let offset = Offset(offset);
        CursorStatus {
            cursor: Cursor { name, offset, note, updated_us, hold, is_group: group },
            lag,
        }
    }
}

impl From<CursorStatus> for v1::Cursor {
    fn from(status: CursorStatus) -> v1::Cursor {
        let extended::Cursor { name, offset, note, updated_us, hold, lag, .. } = status.into();
        v1::Cursor { name, offset, note, updated_us, hold, lag }
    }
}

impl From<v1::Cursor> for CursorStatus {
    fn from(cursor: v1::Cursor) -> CursorStatus {
        let v1::Cursor { name, offset, note, updated_us, hold, lag } = cursor;
        extended::Cursor { name, offset, note, updated_us, hold, lag, group: false }.into()
    }
}
