//! The plan of a promotion: where each log of a copy ends, and where its new records begin.
//! `docs/internals/format-catalog.md` specifies its bytes.
//!
//! The plan is the content of the file `incomplete` while it is carried out, and of `logs/promoted` from then on.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::log::catalog::LogsFolder;
use crate::log::directory::catalog_reader::CatalogReader;
use crate::log::format::item::{self, FileKind};
use crate::log::format::message::{DecodeError, MALFORMED, MessageReader};
use crate::log::system::dir::LogDir;
use crate::log::system::fs::OsFileSystem;
use crate::log::types::{LogError, LogId, LogName, Offset};

/// All logs of a copy, sorted by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PromotionPlan {
    pub(crate) logs: Vec<PlannedLog>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PlannedLog {
    pub(crate) name: LogName,
    pub(crate) id: LogId,
    /// The log's end before the promotion.
    pub(crate) copied_to: Offset,
    /// The offset of its first new record.
    pub(crate) next_offset: Offset,
}

/// How far the promotion of a directory has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PromotionStage {
    Begun,
    Finished,
}

impl PlannedLog {
    pub(crate) const fn n_skipped(&self) -> u64 {
        self.next_offset.since(self.copied_to)
    }
}

impl PromotionPlan {
    pub(in crate::log) fn encode(&self) -> Result<Vec<u8>, LogError> {
        item::encode(FileKind::Promoted, |message| {
            message.repeated(3, &self.logs, |message, log| {
                message.bytes(1, log.name.as_str().as_bytes());
                message.fixed_64(2, log.id.0);
                message.number(3, log.copied_to.0);
                message.number(4, log.n_skipped());
            });
        })
    }

    pub(in crate::log) fn decode(bytes: &[u8]) -> Result<PromotionPlan, DecodeError> {
        item::decode_single(FileKind::Promoted, bytes, |message| {
            Ok(PromotionPlan { logs: message.repeated(3, read_planned_log)? })
        })
    }

    /// Replaces a file of `dir` by the plan, atomically and durably.
    pub(in crate::log::copies) fn save(&self, dir: &LogDir, path: &Path) -> Result<(), LogError> {
        dir.write_file(path, &self.encode()?)
    }
}

fn read_planned_log(message: &mut MessageReader<'_>) -> Result<PlannedLog, DecodeError> {
    let name = message.log_name(1)?;
    let id = LogId(message.fixed_64(2)?);
    let copied_to = message.number(3)?;
    let next_offset = copied_to.checked_add(message.number(4)?).ok_or(MALFORMED)?;
    Ok(PlannedLog { name, id, copied_to: Offset(copied_to), next_offset: Offset(next_offset) })
}

pub(in crate::log::copies) fn promoted_path(folder: &LogsFolder) -> PathBuf {
    folder.dir.path.join(FileKind::Promoted.name())
}

pub(in crate::log::copies) fn has_promoted_file(folder: &LogsFolder) -> bool {
    folder.dir.fs.is_dir(&promoted_path(folder)).is_ok()
}

impl PromotionStage {
    /// `None` if nobody has begun to promote the directory, or if it doesn't exist.
    pub(crate) fn of(dir: &Path) -> Option<PromotionStage> {
        CatalogReader::open_on(Arc::new(OsFileSystem), dir).ok()?.promotion_stage()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_plan_has_these_bytes_and_any_flipped_bit_is_damage() {
        let name = LogName::new("t~1").unwrap();
        let log = PlannedLog { name, id: LogId(7), copied_to: Offset(5), next_offset: Offset(305) };
        let plan = PromotionPlan { logs: vec![log] };
        let bytes = plan.encode().unwrap();
        let message =
            b"\x08\x01\x10\x10\x1a\x13\x0a\x03t~1\x11\x07\0\0\0\0\0\0\0\x18\x05\x20\xac\x02";
        assert_eq!(item::split(&bytes), Some((&message[..], &[][..])));
        assert_eq!(PromotionPlan::decode(&bytes), Ok(plan));
        for bit in 0..bytes.len() * 8 {
            let mut damaged = bytes.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert!(
                matches!(PromotionPlan::decode(&damaged), Err(DecodeError::Damage(_))),
                "{bit}"
            );
        }
    }
}
