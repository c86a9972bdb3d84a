//! The steps of a restore as messages, for clients and for nodes that forward them.

use bytesize::ByteSize;

use crate::log::copies::restore::{
    ChunkHead, CopiedLog, RestoreStep, RestoredLog, Swap, VerifiedChunk,
};
use crate::log::{CatalogError, LogId, LogName, Offset, Successor};
use crate::wire::v1;

impl v1::RestoreRequest {
    pub(crate) fn of(logs: &[RestoredLog]) -> v1::RestoreRequest {
        let message = |log: &RestoredLog| v1::RestoredLog {
            entry: RestoredLog::encode_entry(&log.entry).into(),
            start_offset: log.offsets.start.0,
            end_offset: log.offsets.end.0,
            counted_bytes: log.count,
            oldest_us: log.oldest_us,
        };
        v1::RestoreRequest { logs: logs.iter().map(message).collect(), accept_loss: false }
    }

    /// Decodes and validates the logs.
    pub(crate) fn parse(&self) -> Result<Vec<RestoredLog>, CatalogError> {
        let mut logs = Vec::new();
        for log in &self.logs {
            logs.push(RestoredLog {
                entry: RestoredLog::decode_entry(&log.entry)?,
                offsets: Offset(log.start_offset)..Offset(log.end_offset),
                count: log.counted_bytes,
                oldest_us: log.oldest_us,
            });
        }
        RestoredLog::validate_all(&logs)?;
        Ok(logs)
    }
}

impl v1::ReplaceTopicsRequest {
    pub(crate) fn of(swap: &Swap) -> v1::ReplaceTopicsRequest {
        let restored = v1::RestoreRequest::of(&swap.restored()).logs;
        let logs =
            restored.into_iter().zip(&swap.successors).map(|(log, successor)| v1::ReplacingLog {
                log: Some(log),
                first_live_offset: successor.first_live.0,
                keeps_offsets: successor.keeps_offsets,
                holes_end_offset: successor.holes_end.map(|end| end.0),
            });
        let live = swap.live.iter().map(|log| v1::ReplacedLog {
            entry: RestoredLog::encode_entry(&log.entry).into(),
            end_offset: log.end.0,
            last_tag: log.last_tag,
        });
        v1::ReplaceTopicsRequest {
            logs: logs.collect(),
            live: live.collect(),
            may_pause: swap.may_pause,
            // A leader of version 0.1.9 may otherwise swap without storing the new logs' ends.
            must_guard_clients: true,
        }
    }

    /// Decodes and validates the logs.
    pub(crate) fn parse(&self) -> Result<Swap, CatalogError> {
        let logs = self.logs.iter().map(|it| it.log.clone().unwrap_or_default()).collect();
        let restored = v1::RestoreRequest { logs, accept_loss: false }.parse()?;
        let successors = restored.into_iter().zip(&self.logs).map(|(log, message)| Successor {
            entry: log.entry,
            offsets: log.offsets,
            first_live: Offset(message.first_live_offset),
            keeps_offsets: message.keeps_offsets,
            holes_end: message.holes_end_offset.map(Offset),
        });
        let mut live = Vec::new();
        for log in &self.live {
            live.push(CopiedLog {
                entry: RestoredLog::decode_entry(&log.entry)?,
                end: Offset(log.end_offset),
                last_tag: log.last_tag,
            });
        }
        Ok(Swap { successors: successors.collect(), live, may_pause: self.may_pause })
    }
}

impl v1::CancelRestoreRequest {
    pub(crate) fn of(topics: &[(LogName, Option<LogId>)]) -> v1::CancelRestoreRequest {
        let message = |(topic, id): &(LogName, Option<LogId>)| v1::CancelledRestore {
            topic: topic.to_string(),
            log_id: id.map(|id| id.to_string()).unwrap_or_default(),
        };
        v1::CancelRestoreRequest { topics: topics.iter().map(message).collect() }
    }

    pub(crate) fn parse(&self) -> Result<Vec<(LogName, Option<LogId>)>, CatalogError> {
        let mut topics = Vec::new();
        for v1::CancelledRestore { topic, log_id } in &self.topics {
            let id = LogId::parse(log_id);
            if id.is_none() && !log_id.is_empty() {
                return Err(CatalogError::bad_restore("the id of a log can't be read"));
            }
            topics.push((LogName::parse_topic(topic)?, id));
        }
        if topics.is_empty() {
            return Err(CatalogError::bad_restore("it names no topic"));
        }
        Ok(topics)
    }
}

impl v1::RestoreChunk {
    pub(crate) fn of(
        name: &LogName,
        id: LogId,
        head: ChunkHead,
        frames: Vec<u8>,
    ) -> v1::RestoreChunk {
        v1::RestoreChunk {
            log: name.to_string(),
            log_id: id.to_string(),
            start_offset: head.start.0,
            end_offset: head.end.0,
            frames: frames.into(),
            lost: head.n_lost,
            counted_bytes: head.count,
            compressed: head.is_compressed,
        }
    }

    /// Verifies all frames.
    pub(crate) fn parse(self) -> Result<RestoreStep, CatalogError> {
        let id = LogId::parse(&self.log_id)
            .ok_or_else(|| CatalogError::bad_restore("a chunk lacks its log's id"))?;
        let head = ChunkHead {
            start: Offset(self.start_offset),
            end: Offset(self.end_offset),
            n_lost: self.lost,
            count: self.counted_bytes,
            is_compressed: self.compressed,
        };
        let name = LogName::new(&self.log)?;
        Ok(RestoreStep::Append(name, id, VerifiedChunk::new(head, self.frames.into())?))
    }
}

impl v1::RestoreDisk {
    /// Fails unless there is room for this many bytes of records, and on a node for their copy in its WAL.
    pub(crate) fn check(&self, n_bytes: u64) -> Result<(), CatalogError> {
        let needed = n_bytes.saturating_add(n_bytes.min(self.wal_room_bytes));
        let room = self.room_bytes.max(0).cast_unsigned();
        if needed <= room {
            return Ok(());
        }
        let owner = if self.node.is_empty() {
            "the server".to_owned()
        } else {
            format!("node {}", self.node)
        };
        let reason = format!(
            "it needs {} more, and the disk of {owner} can spare {} without putting other topics at risk",
            ByteSize(needed),
            ByteSize(room)
        );
        Err(CatalogError::RestoreTooLarge { reason })
    }
}
