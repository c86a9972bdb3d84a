//! The folder itself: finding, reading and replacing its files.

use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::sync::Arc;

use super::types::{NodeIdentity, Vote};
use crate::log::format::item::{self, FileKind};
use crate::log::format::message::{DecodeError, MessageReader};
use crate::log::system::dir::{LogDir, RAFT_DIR};
use crate::log::system::fs::{self, Access, StorageFile};
use crate::log::system::writer_lock::WriterLock;
use crate::log::types::{EntryId, LogError};

const MISSING: DecodeError = DecodeError::Damage("it is missing");

/// The folder `raft/` in a log's directory.
#[derive(Clone, Debug)]
pub(in crate::log) struct RaftDir {
    log: LogDir,
    /// The folder as a directory of its own.
    dir: LogDir,
}

impl RaftDir {
    pub(in crate::log) fn of(log: &LogDir) -> RaftDir {
        RaftDir { log: log.clone(), dir: log.join(RAFT_DIR) }
    }

    /// Whether the log belongs to a node of a cluster. `durable` exists only while `id` does, so it shows a node that
    /// has lost its `id`. A folder with neither isn't proglog's.
    pub(in crate::log) fn is_member(&self) -> Result<bool, LogError> {
        Ok(self.has(FileKind::Id)? || self.has(FileKind::Durable)?)
    }

    /// Whether the log belongs to a node whose Raft log is the folder `wal`, and not the log itself.
    pub(in crate::log) fn has_wal(&self) -> Result<bool, LogError> {
        Ok(self.is_member()? && load(self)?.1)
    }

    /// Whether the log belongs to a node that has a checkpoint. Unlike `has_wal` this reads no file.
    pub(in crate::log) fn has_checkpoint(&self) -> Result<bool, LogError> {
        Ok(self.has(FileKind::Id)? && self.has(FileKind::Checkpoint)?)
    }

    pub(in crate::log) fn has(&self, kind: FileKind) -> Result<bool, LogError> {
        let path = self.path(kind);
        match self.dir.fs.is_dir(&path) {
            Ok(is_dir) => Ok(!is_dir),
            Err(error) if is_absent(&error) => Ok(false),
            Err(error) => Err(LogError::io("stat", &path, error)),
        }
    }

    /// Takes the writer's lock of a log that belongs to no cluster node.
    pub(in crate::log) fn lock_unless_member(log: &LogDir) -> Result<WriterLock, LogError> {
        RaftDir::reject_member(log)?;
        let lock = WriterLock::take(log)?;
        // Again, since a node may have been created while this waited for the lock.
        RaftDir::reject_member(log)?;
        Ok(lock)
    }

    /// Rejects a log that only a cluster node may write to.
    pub(in crate::log) fn reject_member(log: &LogDir) -> Result<(), LogError> {
        let root = log.as_named().map(|(root, _)| RaftDir::of(&root).is_member()).transpose()?;
        match root == Some(true) || RaftDir::of(log).is_member()? {
            true => Err(LogError::ClusterMember { dir: log.path.clone() }),
            false => Ok(()),
        }
    }

    /// Creates the folder, unless it exists.
    pub(in crate::log) fn create(&self) -> Result<(), LogError> {
        let path = &self.dir.path;
        match self.dir.fs.create_dir_for(&self.log.path, path, false) {
            Err(_) if matches!(self.dir.fs.is_dir(path), Ok(true)) => {}
            created => {
                created.map_err(|error| LogError::io("create the directory", path, error))?;
            }
        }
        self.log.sync()
    }

    pub(in crate::log) fn path(&self, kind: FileKind) -> PathBuf {
        self.dir.path.join(kind.name())
    }

    /// Opens a file, if it exists. One that is opened for writing has no hard link.
    pub(super) fn open(
        &self,
        kind: FileKind,
        access: Access,
    ) -> Result<Option<Arc<dyn StorageFile>>, LogError> {
        let path = self.path(kind);
        match self.dir.fs.open(&path, access) {
            Ok(file) if access == Access::ReadWrite => {
                self.dir.unshare(&path, file, u64::MAX).map(Some)
            }
            Ok(file) => Ok(Some(file)),
            Err(error) if is_absent(&error) => Ok(None),
            Err(error) => Err(LogError::io("open", &path, error)),
        }
    }

    /// Opens a file that every node has.
    pub(super) fn open_required(
        &self,
        kind: FileKind,
        access: Access,
    ) -> Result<Arc<dyn StorageFile>, LogError> {
        self.open(kind, access)?.ok_or_else(|| self.error(kind, MISSING))
    }

    pub(super) fn create_file(&self, kind: FileKind) -> Result<Arc<dyn StorageFile>, LogError> {
        self.dir.open_file(&self.path(kind), Access::CreateNew)
    }

    /// Removes a file, if it exists. The removal is durable after the next sync of the folder.
    pub(in crate::log) fn remove(&self, kind: FileKind) -> Result<(), LogError> {
        self.dir.remove_if_there(&self.path(kind))
    }

    /// Removes all files. `durable` and `id` go first: without them the others mean nothing.
    pub(in crate::log) fn clear(&self) -> Result<(), LogError> {
        for kind in [FileKind::Durable, FileKind::Id] {
            self.remove(kind)?;
            self.sync()?;
        }
        for kind in [
            FileKind::Vote,
            FileKind::Control,
            FileKind::Committed,
            FileKind::FreshStart,
            FileKind::Checkpoint,
        ] {
            self.remove(kind)?;
        }
        self.sync()
    }

    /// Reads all of a file.
    pub(super) fn read(&self, kind: FileKind, file: &dyn StorageFile) -> Result<Vec<u8>, LogError> {
        self.read_up_to(usize::MAX, kind, file)
    }

    /// Reads a file that holds a single item, if it exists. If it is longer, not all of it is read: its length may be
    /// damaged.
    pub(super) fn read_item(&self, kind: FileKind) -> Result<Option<Vec<u8>>, LogError> {
        let Some(file) = self.open(kind, Access::Read)? else { return Ok(None) };
        self.read_up_to(item::MAX_BYTES + 1, kind, &*file).map(Some)
    }

    fn read_up_to(
        &self,
        max_bytes: usize,
        kind: FileKind,
        file: &dyn StorageFile,
    ) -> Result<Vec<u8>, LogError> {
        let read = || {
            let mut bytes = Vec::new();
            let n_bytes = usize::try_from(file.len()?).unwrap_or(usize::MAX).min(max_bytes);
            bytes.try_reserve_exact(n_bytes).map_err(|_| ErrorKind::OutOfMemory)?;
            bytes.resize(n_bytes, 0);
            let n_read = fs::read_full(file, &mut bytes, 0)?;
            bytes.truncate(n_read);
            Ok(bytes)
        };
        read().map_err(|error| LogError::io("read", &self.path(kind), error))
    }

    /// Reads the value of a file that every node has, and that holds a single item.
    pub(in crate::log) fn load<T>(
        &self,
        kind: FileKind,
        read: impl FnOnce(&mut MessageReader<'_>) -> Result<T, DecodeError>,
    ) -> Result<T, LogError> {
        let bytes = self.read_item(kind)?.ok_or_else(|| self.error(kind, MISSING))?;
        item::decode_single(kind, &bytes, read).map_err(|flaw| self.error(kind, flaw))
    }

    /// Replaces a file atomically: after a crash, it's the old one or the new one. Returns the new one.
    pub(in crate::log) fn replace(
        &self,
        kind: FileKind,
        bytes: &[u8],
    ) -> Result<Arc<dyn StorageFile>, LogError> {
        self.dir.replace_file(&self.path(kind), |file| fs::write_full(&**file, bytes, 0))
    }

    /// Syncs the folder, which makes its file names durable.
    pub(in crate::log) fn sync(&self) -> Result<(), LogError> {
        self.dir.sync()
    }

    pub(super) fn error(&self, kind: FileKind, flaw: DecodeError) -> LogError {
        let path = self.path(kind);
        match flaw {
            DecodeError::Newer => LogError::NewerFormat { path },
            DecodeError::Damage(reason) => LogError::MemberDamaged { path, reason },
        }
    }
}

/// Whether there is no such file, maybe because `raft` is a file itself.
fn is_absent(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory)
}

/// The file `id`: node ID, cluster ID and incarnation. Its presence makes the log a cluster node's.
impl NodeIdentity {
    /// Reads the identity of the node that the log belongs to.
    pub(in crate::log) fn load(dir: &RaftDir) -> Result<NodeIdentity, LogError> {
        load(dir).map(|(identity, _)| identity)
    }

    pub(in crate::log) fn save(&self, dir: &RaftDir) -> Result<(), LogError> {
        self.write(dir, false)
    }

    /// Marks the node as one with a WAL, which has its identity from now on.
    pub(in crate::log) fn save_with_wal(&self, dir: &RaftDir) -> Result<(), LogError> {
        self.write(dir, true)
    }

    fn write(&self, dir: &RaftDir, has_wal: bool) -> Result<(), LogError> {
        let item = item::encode(FileKind::Id, |message| {
            message.number(3, self.node);
            message.number(4, self.cluster);
            message.number(5, self.n_starts);
            message.number(6, has_wal.into());
        })?;
        dir.replace(FileKind::Id, &item).map(drop)
    }
}

fn load(dir: &RaftDir) -> Result<(NodeIdentity, bool), LogError> {
    dir.load(FileKind::Id, |message| {
        let node = message.number(3)?;
        let cluster = message.number(4)?;
        Ok((NodeIdentity { node, cluster, n_starts: message.number(5)? }, message.flag(6)?))
    })
}

/// The file `vote`: whom this node has voted for. A node that forgets it could vote twice in a term, so a missing file
/// is damage.
impl Vote {
    /// Reads the newest vote; `None` if the node has never voted.
    pub(in crate::log) fn load(dir: &RaftDir) -> Result<Option<Vote>, LogError> {
        dir.load(FileKind::Vote, |message| message.message(3, Vote::read))
    }

    /// Writes the newest vote, or that there is none.
    pub(in crate::log) fn save(vote: Option<Vote>, dir: &RaftDir) -> Result<(), LogError> {
        let item = item::encode(FileKind::Vote, |message| {
            if let Some(vote) = vote {
                message.message(3, |message| {
                    message.number(1, vote.term);
                    message.optional_number(2, vote.node);
                    message.number(3, vote.committed.into());
                });
            }
        })?;
        dir.replace(FileKind::Vote, &item).map(drop)
    }

    /// Whether this vote is an old copy: Raft saves the vote of a term before it takes entries of that term.
    pub(in crate::log) fn is_older_than(self, entry: EntryId) -> bool {
        self.term < entry.term
    }

    fn read(message: &mut MessageReader<'_>) -> Result<Vote, DecodeError> {
        let term = message.number(1)?;
        Ok(Vote { term, node: message.optional_number(2)?, committed: message.flag(3)? })
    }
}

/// The file `fresh-start`: the intent to force a new cluster, with this node as its only member, under a new identity.
/// This file exists while the other Raft files are being updated. After a crash, the next open finishes that update.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::log) struct FreshStart {
    pub(in crate::log) node: u64,
    pub(in crate::log) cluster: u64,
    /// The membership that names it alone.
    pub(in crate::log) members: Vec<u8>,
}

impl FreshStart {
    /// Reads what is still to be finished, if anything is.
    pub(in crate::log) fn load(dir: &RaftDir) -> Result<Option<FreshStart>, LogError> {
        if dir.open(FileKind::FreshStart, Access::Read)?.is_none() {
            return Ok(None);
        }
        let start = dir.load(FileKind::FreshStart, |message| {
            let node = message.number(3)?;
            let cluster = message.number(4)?;
            let members = message.bytes(5)?.ok_or(DecodeError::Damage("it names no members"))?;
            Ok(FreshStart { node, cluster, members: members.to_vec() })
        });
        start.map(Some)
    }

    pub(in crate::log) fn save(&self, dir: &RaftDir) -> Result<(), LogError> {
        let item = item::encode(FileKind::FreshStart, |message| {
            message.number(3, self.node);
            message.number(4, self.cluster);
            message.bytes(5, &self.members);
        })?;
        dir.replace(FileKind::FreshStart, &item).map(drop)
    }

    /// Notes that all other files say the same.
    pub(in crate::log) fn remove(dir: &RaftDir) -> Result<(), LogError> {
        dir.remove(FileKind::FreshStart)?;
        dir.sync()
    }
}
