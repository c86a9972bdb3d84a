//! The steps of a restore as messages, for clients and for nodes that forward them.

use bytesize::ByteSize;

use crate::log::copies::restore::{Chunk, ChunkHead, RestoreStep, RestoredLog};
use crate::log::{CatalogError, LogId, LogName, Offset};
use crate::wire::v1;

impl v1::RestoreRequest {
    pub(crate) fn of(logs: &[RestoredLog]) -> v1::RestoreRequest {
        let message = |log: &RestoredLog| v1::RestoredLog {
            entry: log.encode_entry().into(),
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
        Ok(RestoreStep::Append(LogName::new(&self.log)?, id, Chunk::new(head, self.frames.into())?))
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
