//! The file `committed`: a hint for readers in other processes, which may show only committed records. After a power
//! cut it may be ahead of the log. A second item follows it: a copy of the watermark, for when `durable` is lost.

use std::sync::Arc;

use super::dir::RaftDir;
use super::durable::Watermark;
use crate::locks::Mutex;
use crate::log::format::item::{self, FileKind};
use crate::log::format::message::DecodeError;
use crate::log::system::fs::{self, Access, StorageFile};
use crate::log::types::{LogError, Offset};

const KIND: FileKind = FileKind::Committed;

/// The end of what is known to be committed: the records before an offset, and the entries before an index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::log) struct CommittedEnd {
    pub(in crate::log) next_offset: Offset,
    pub(in crate::log) next_index: u64,
}

/// The open file. It always has the same length, and is overwritten in place.
#[derive(Debug)]
pub(in crate::log) struct CommittedFile {
    dir: RaftDir,
    file: Arc<dyn StorageFile>,
    /// The bytes that were last written to the file; empty if that is unknown.
    stored: Mutex<Vec<u8>>,
}

impl CommittedFile {
    pub(in crate::log) fn open_or_create(dir: &RaftDir) -> Result<CommittedFile, LogError> {
        let file = match dir.open(KIND, Access::ReadWrite)? {
            Some(file) => file,
            None => dir.create_file(KIND)?,
        };
        Ok(CommittedFile { dir: dir.clone(), file, stored: Mutex::default() })
    }

    /// Writes what is committed, unless the file has it already. Doesn't sync: a reader that finds an older offset only
    /// shows less.
    pub(in crate::log) fn store(
        &self,
        committed: CommittedEnd,
        copy: Watermark,
    ) -> Result<(), LogError> {
        let item = item::encode(KIND, |message| {
            message.fixed_64(3, committed.next_offset.0);
            message.fixed_64(4, committed.next_index);
        })?;
        let bytes = [item, copy.encode()?].concat();
        let mut stored = self.stored.lock();
        if *stored == bytes {
            return Ok(());
        }
        let written = fs::write_full(&*self.file, &bytes, 0);
        *stored = if written.is_ok() { bytes } else { Vec::new() };
        written.map_err(|error| LogError::io("write", &self.dir.path(KIND), error))
    }

    /// Reads what is committed. `None` if the file is missing or damaged, maybe because it is
    /// being written: a reader then keeps the offset that it had.
    pub(in crate::log) fn load(dir: &RaftDir) -> Result<Option<CommittedEnd>, LogError> {
        let Some(bytes) = dir.read_item(KIND)? else { return Ok(None) };
        let Some((message, _)) = item::split(&bytes) else { return Ok(None) };
        let read = item::decode(KIND, message, |message| {
            let next_offset = Offset(message.fixed_64(3)?);
            Ok(CommittedEnd { next_offset, next_index: message.fixed_64(4)? })
        });
        match read {
            Ok(committed) => Ok(Some(committed)),
            Err(DecodeError::Damage(_)) => Ok(None),
            Err(flaw) => Err(dir.error(KIND, flaw)),
        }
    }
}
