//! The requests of `topics restore` one by one, so that a simulation can repeat, delay and interrupt each.

use std::sync::Arc;

use crate::cluster::Node;
use crate::log::copies::gap_rule::Gaps;
use crate::log::copies::restore::source::{Alterations, SourceLog};
use crate::log::copies::restore::{RestoreStep, RestoredLog};
use crate::log::{CatalogReader, LogError, LogName, Offset};
use crate::service::ServiceError;
use crate::wire::v1::RestoreChunk;

/// A restore of one topic that has begun.
#[derive(Clone, Debug)]
pub struct TopicRestore {
    dir: Arc<CatalogReader>,
    sources: Vec<SourceLog>,
}

impl TopicRestore {
    /// Stages a topic of a directory, whose logs are to end with `n_skipped` empty offsets.
    ///
    /// # Errors
    /// The directory can't be read, or the request has failed.
    pub async fn begin(
        node: &Node,
        dir: Arc<CatalogReader>,
        topic: &LogName,
        n_skipped: u64,
    ) -> Result<TopicRestore, ServiceError> {
        let gaps = Gaps { n_offsets: n_skipped, ..Gaps::default() };
        let alterations = Alterations { gaps, ..Alterations::default() };
        let mut sources = Vec::new();
        for entry in dir.load()?.topic(topic).map_err(LogError::from)? {
            let start = dir.read(entry)?.first_readable();
            sources.push(SourceLog::new(&dir, entry, start, &alterations)?);
        }
        let mut restore = TopicRestore { dir, sources };
        let ids = node.logs().begin_restore(restore.logs(), false).await?;
        for (source, id) in restore.sources.iter_mut().zip(ids) {
            source.restored.entry.id = id;
        }
        Ok(restore)
    }

    fn logs(&self) -> Vec<RestoredLog> {
        self.sources.iter().map(|source| source.restored.clone()).collect()
    }

    /// Sends the chunk that begins at `start`, and returns its end. `None` if the partition ends at `start`.
    ///
    /// # Errors
    /// The directory can't be read, or the request has failed.
    pub async fn append(
        &self,
        node: &Node,
        partition: usize,
        start: Offset,
    ) -> Result<Option<Offset>, ServiceError> {
        let source = &self.sources[partition];
        let Some((head, frames)) = source.open(&self.dir, None)?.chunk_at(start)? else {
            return Ok(None);
        };
        let entry = &source.restored.entry;
        node.logs().append_chunk(RestoreChunk::of(&entry.name, entry.id, head, frames)).await?;
        Ok(Some(head.end))
    }

    /// Publishes the topic.
    ///
    /// # Errors
    /// The request has failed.
    pub async fn publish(&self, node: &Node) -> Result<(), ServiceError> {
        node.logs().backend.restore(RestoreStep::Publish(self.logs())).await
    }
}
