//! Forces a new cluster: makes a node its only member, with the log that it has.

use std::path::Path;
use std::sync::Arc;

use super::{Entry, MemberLog, Payload};
use crate::log::raft::{Control, DurableFile, FreshStart, Identity, RaftDir, Vote};
use crate::log::system::fs::FileSystem;
use crate::log::types::{EntryId, LogConfig, LogError};

impl MemberLog {
    /// Forces a new cluster: makes the node in `dir` its only member, with the IDs `node` and `cluster`. All of its
    /// entries are kept and committed, whether or not the old cluster had committed them. `members` is the encoded
    /// membership that names only this node.
    ///
    /// A crash leaves the old node, or the new one. If an earlier call was interrupted, this one only finishes that.
    ///
    /// # Errors
    /// The errors of [`MemberLog::open_on`]. If the log rejects entries, the error of [`MemberLog::refusal`]; then
    /// nothing was changed.
    pub fn start_afresh_on(
        fs: Arc<dyn FileSystem>,
        dir: &Path,
        config: LogConfig,
        (node, cluster): (u64, u64),
        members: &[u8],
    ) -> Result<MemberLog, LogError> {
        config.validate()?;
        let (dir, lock) = MemberLog::lock(fs, dir)?;
        let raft = RaftDir::of(&dir);
        let was_interrupted = FreshStart::load(&raft)?.is_some();
        let mut member = MemberLog::recover(dir, lock, config)?;
        if !was_interrupted {
            member.files().check(&member.log)?;
            FreshStart { node, cluster, members: members.to_vec() }.save(&raft)?;
            member.finish_fresh_start()?;
        }
        Ok(member)
    }

    /// Changes this node to what `fresh-start` says, if there is such a file. Each step may have been done before.
    pub(super) fn finish_fresh_start(&mut self) -> Result<(), LogError> {
        let raft = self.files().dir.clone();
        let Some(FreshStart { node, cluster, members }) = FreshStart::load(&raft)? else {
            return Ok(());
        };
        if !self.has_newest_members(&members) {
            self.append_as_leader(node, Control::Membership(members))?;
        }
        // If an earlier attempt got this far, a lower count would look like an old copy of `id`.
        let n_starts = if self.identity.node == node { self.identity.n_starts } else { 1 };
        self.identity = Identity { node, cluster, n_starts };
        self.identity.save(&raft)?;
        let watermark = self.durable_file().watermark();
        *self.durable_file() = DurableFile::create(&raft, self.identity, watermark)?;
        self.raise_watermark();
        self.last().map_or(Ok(()), |last| self.commit(last.index))?;
        self.save_committed()?;
        FreshStart::remove(&raft)
    }

    fn has_newest_members(&self, members: &[u8]) -> bool {
        self.index().controls.membership_at(u64::MAX).is_some_and(|(_, newest)| newest == members)
    }

    /// Appends an entry in a new term, as if `node` had been elected by itself.
    fn append_as_leader(&self, node: u64, control: Control) -> Result<(), LogError> {
        let last = self.last();
        let vote = self.vote();
        let newest = last.map(|last| last.term).max(vote.map(|vote| vote.term));
        let term = newest.map_or(0, |newest| newest + 1);
        self.save_vote(Vote { term, node: Some(node), committed: true })?;
        let id = EntryId { index: last.map_or(0, |last| last.index + 1), term };
        self.append(&[Entry { id, payload: Payload::Control(control) }]).map(drop)
    }
}
