//! openraft's log store.
//!
//! Invariants
//! - An entry is reported as flushed only once it and all before it are durable, and in append order.
//! - Nothing is purged beyond the checkpoint, whatever openraft asks.

use std::io;

use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::type_config::alias::{EntryOf, LogIdOf, VoteOf};

use super::disk_threads::DiskThreads;
use super::log_reader::LogReader;
use super::shared_log::SharedLog;
use crate::cluster::raft::network::links::Links;
use crate::cluster::raft::types::{self, Types, entry_id, log_id};

pub(crate) struct LogStore {
    log: SharedLog,
    /// The links over which entries that are damaged here are fetched from peers.
    links: Option<Links>,
    threads: DiskThreads,
}

impl LogStore {
    pub(crate) fn new(log: SharedLog, links: Option<Links>) -> io::Result<LogStore> {
        let threads = DiskThreads::start(&log)?;
        Ok(LogStore { log, links, threads })
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = LogReader;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let last_purged_log_id = self.log.wal.boundary().last.map(log_id);
        Ok(LogState { last_purged_log_id, last_log_id: self.log.wal.last().map(log_id) })
    }

    async fn get_log_reader(&mut self) -> LogReader {
        LogReader::new(self.log.clone(), self.links.clone())
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> io::Result<()> {
        let vote = types::log_vote(vote);
        self.log.write_blocking(move |member| member.save_vote(vote)).await
    }

    async fn save_committed(&mut self, committed: Option<LogIdOf<Types>>) -> io::Result<()> {
        match committed {
            Some(committed) => self.log.commit(entry_id(committed)).await,
            None => Ok(()),
        }
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogIdOf<Types>>> {
        Ok(self.log.wal.committed().map(log_id))
    }

    async fn append<I>(&mut self, entries: I, written: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = EntryOf<Types>> + Send,
        I::IntoIter: Send,
    {
        self.threads.append(entries.into_iter().collect(), written).await
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> io::Result<()> {
        self.log.truncate_after(last.map(|last| last.index)).await
    }

    async fn purge(&mut self, last: LogIdOf<Types>) -> io::Result<()> {
        let Some(checkpointed) = self.log.replica.durable().last else { return Ok(()) };
        let last = if last.index < checkpointed.index { entry_id(last) } else { checkpointed };
        // Raft appends nothing until this returns, so `member/checkpoints.rs` removes the segments later.
        self.log.write_blocking(move |wal| wal.forget_up_to(last)).await
    }
}
