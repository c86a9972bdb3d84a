//! The scrub of the Raft state without which a node doesn't start: the files `id`, `vote` and `control`.

use super::MemberLog;
use crate::log::format::item::{self, FileKind};
use crate::log::raft::{Identity, Vote};
use crate::log::system::rewriting::{FileFault, rewrite_if_damaged};
use crate::log::types::LogError;

impl MemberLog {
    /// Remembers the segment in which a read of entries has met damage, so that the node purges it soon.
    pub(crate) fn note_damage(&self, error: &LogError) {
        let base = match error {
            LogError::Corrupt(found) => Some(found.segment),
            LogError::EntryMissing { offset, .. } => {
                self.log.view().segments().holding(*offset).map(|segment| segment.base)
            }
            _ if error.is_disk_fault() => error.store_base(),
            _ => None,
        };
        let Some(base) = base else { return };
        let mut known = self.damage.lock();
        if known.as_ref().is_none_or(|(known, _)| *known < base) {
            tracing::error!("the WAL is damaged: {error}");
            *known = Some((base, error.to_string()));
        }
    }

    /// Writes the damaged files anew, and returns those for which that has failed.
    pub(in crate::log) fn scrub_raft_files(&self) -> Result<Vec<FileFault>, LogError> {
        let mut files = self.files();
        // After a failed write, the files may be newer than the memory.
        if files.failure().is_some() {
            return Ok(Vec::new());
        }
        let dir = &files.dir;
        let id = rewrite_if_damaged(
            &dir.path(FileKind::Id),
            |bytes| {
                item::is_single(bytes) && Identity::load(dir).is_ok_and(|it| it == self.identity)
            },
            || Identity::save(&self.identity, dir),
        )?;
        let vote = rewrite_if_damaged(
            &dir.path(FileKind::Vote),
            |bytes| item::is_single(bytes) && Vote::load(dir).is_ok_and(|it| it == files.vote),
            || Vote::save(files.vote, dir),
        )?;
        let control = files.journal.scrub()?;
        Ok([id, vote, control].into_iter().flatten().collect())
    }
}
