//! The file `vote`: whom this node has voted for. A node that forgets it could vote twice in a term, so a missing file
//! is damage.

use super::dir::RaftDir;
use super::types::Vote;
use crate::log::format::item::{self, FileKind};
use crate::log::format::message::{DecodeError, MessageReader};
use crate::log::types::{EntryId, LogError};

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
