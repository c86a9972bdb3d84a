//! Learns which codec the producers of each topic use, and stores that in the catalog, so that the topic is compressed.
//!
//! A produce request only notes the codec of an accepted batch. One task of the broker changes the catalog, so no
//! append waits for that, fails because of it, or needs the permission to alter the topic. Uncompressed batches never
//! count, because producers that compress send them, too, when a batch is too small to shrink.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use crate::locks::Mutex;
use crate::log::{BatchCodec, Catalog, LogId, LogName, SettingsChange, TopicAction, TopicChange};
use crate::service::{LogRegistry, ServiceError};
use crate::wire::kafka::batch::RecordBatch;

/// A topic gets another codec only after its producers have used others, and never the stored one, for this long. So
/// producers with different codecs don't make the catalog change all the time.
const SWITCH_TIME: Duration = Duration::from_secs(600);

/// The pause after a failure to store a codec, whichever topic it was for.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(super) struct ProducerCodecs {
    logs: Arc<LogRegistry>,
    candidates: Mutex<Candidates>,
    has_due: Notify,
}

/// A compressed batch whose append is in flight.
pub(super) struct CompressedBatch {
    codecs: Arc<ProducerCodecs>,
    log: LogName,
    id: LogId,
    codec: BatchCodec,
}

/// The topics that have got batches with another codec than their stored one, by the id of their partition 0.
#[derive(Debug, Default)]
struct Candidates(BTreeMap<LogId, CodecCandidate>);

/// A codec that a topic may get.
#[derive(Clone, Debug)]
struct CodecCandidate {
    topic: FollowingTopic,
    codec: BatchCodec,
    since: Instant,
    is_due: bool,
}

/// A topic that follows its producers.
#[derive(Clone, Debug, PartialEq, Eq)]
struct FollowingTopic {
    name: LogName,
    id: LogId,
    stored: Option<BatchCodec>,
}

impl FollowingTopic {
    /// The topic of a log. `None` if the log is gone, or if the topic doesn't follow its producers.
    fn of(catalog: &Catalog, log: &LogName, id: LogId) -> Option<FollowingTopic> {
        let first = catalog.get(&catalog.find(log, Some(id)).ok()?.name.topic_name()).ok()?;
        let compression = first.compression();
        let stored = compression.codec;
        let topic = || FollowingTopic { name: first.name.clone(), id: first.id, stored };
        compression.follows_producers.then(topic)
    }

    fn is_unchanged_in(&self, catalog: &Catalog) -> bool {
        FollowingTopic::of(catalog, &self.name, self.id).as_ref() == Some(self)
    }
}

impl Candidates {
    /// Notes the codec of an accepted batch. Returns whether that makes a change of the catalog due.
    fn note(&mut self, topic: FollowingTopic, codec: BatchCodec, now: Instant) -> bool {
        let earlier = self.0.remove(&topic.id).filter(|earlier| earlier.topic == topic);
        if topic.stored == Some(codec) {
            return false;
        }
        let since = earlier.as_ref().map_or(now, |earlier| earlier.since);
        let is_due = topic.stored.is_none() || now - since >= SWITCH_TIME;
        let waiting = earlier.filter(|earlier| earlier.is_due);
        let becomes_due = is_due && waiting.is_none();
        self.0.insert(topic.id, waiting.unwrap_or(CodecCandidate { topic, codec, since, is_due }));
        becomes_due
    }
}

impl CompressedBatch {
    /// Counts the batch, which its log has accepted. Never waits.
    pub(super) fn accepted(self) {
        let CompressedBatch { codecs, log, id, codec } = self;
        let topic = codecs.catalog().and_then(|catalog| FollowingTopic::of(&catalog, &log, id));
        if topic.is_some_and(|topic| codecs.candidates.lock().note(topic, codec, Instant::now())) {
            codecs.has_due.notify_one();
        }
    }
}

impl ProducerCodecs {
    pub(super) fn new(logs: Arc<LogRegistry>) -> Arc<ProducerCodecs> {
        Arc::new(ProducerCodecs { logs, candidates: Mutex::default(), has_due: Notify::new() })
    }

    /// Returns `None` if a batch for this log isn't compressed.
    pub(super) fn watch(
        self: &Arc<Self>,
        (log, id): (&LogName, LogId),
        batch: &[u8],
    ) -> Option<CompressedBatch> {
        let codec = RecordBatch::codec_in(batch)?;
        Some(CompressedBatch { codecs: Arc::clone(self), log: log.clone(), id, codec })
    }

    fn catalog(&self) -> Option<Arc<Catalog>> {
        self.logs.set().ok()?.backend.cached_catalog()
    }

    /// Stores the codecs that are due, one at a time, and retries until the topic has a codec or needs none.
    pub(super) async fn run(&self) -> Infallible {
        let mut is_failing = false;
        loop {
            let due = self.due();
            if due.is_empty() {
                self.has_due.notified().await;
            }
            for candidate in due {
                let Err(error) = self.store(&candidate).await else {
                    is_failing = false;
                    continue;
                };
                if !error.is_interruption() && !mem::replace(&mut is_failing, true) {
                    let topic = candidate.topic.name.as_str();
                    tracing::warn!(topic, %error, "storing the codec of the producers failed, and will be retried");
                }
                sleep(RETRY_PAUSE).await;
            }
        }
    }

    /// Forgets the topics that were deleted or changed, and returns the candidates that are due.
    fn due(&self) -> Vec<CodecCandidate> {
        let catalog = self.catalog();
        let mut candidates = self.candidates.lock();
        if let Some(catalog) = catalog {
            candidates.0.retain(|_, candidate| candidate.topic.is_unchanged_in(&catalog));
        }
        candidates.0.values().filter(|candidate| candidate.is_due).cloned().collect()
    }

    async fn store(
        &self,
        CodecCandidate { topic, codec, .. }: &CodecCandidate,
    ) -> Result<(), ServiceError> {
        if self.catalog().is_none_or(|catalog| topic.is_unchanged_in(&catalog)) {
            let settings = SettingsChange::default();
            let action = TopicAction::Configure { n_partitions: None, settings };
            let mut change = TopicChange::new(&topic.name, action);
            change.id = Some(topic.id);
            change.definition.producer_codec = Some(*codec);
            self.logs.set()?.backend.change_topic(change).await?;
            let codec = codec.name();
            let topic = topic.name.as_str();
            tracing::info!(topic, codec, "a topic has got the codec of its producers");
        }
        self.candidates.lock().0.remove(&topic.id);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use BatchCodec::{Gzip, Lz4, Zstd};

    fn topic(stored: Option<BatchCodec>) -> FollowingTopic {
        FollowingTopic { name: LogName::new("orders").expect("a name"), id: LogId(1), stored }
    }

    #[test]
    fn the_first_codec_is_due_at_once_and_only_once() {
        let now = Instant::now();
        let mut candidates = Candidates::default();
        assert!(candidates.note(topic(None), Lz4, now));
        assert!(!candidates.note(topic(None), Gzip, now));
        assert_eq!(candidates.0[&LogId(1)].codec, Lz4);
    }

    #[test]
    fn a_codec_is_replaced_only_after_no_producer_has_used_it_for_a_while() {
        let mut now = Instant::now();
        let mut candidates = Candidates::default();
        for codec in [Gzip, Lz4, Gzip, Lz4, Gzip, Zstd] {
            now += SWITCH_TIME / 2;
            assert!(!candidates.note(topic(Some(Lz4)), codec, now));
        }
        assert!(candidates.note(topic(Some(Lz4)), Zstd, now + SWITCH_TIME / 2));
        assert_eq!(candidates.0[&LogId(1)].codec, Zstd);
        assert!(!candidates.note(topic(Some(Zstd)), Gzip, now + SWITCH_TIME));
    }
}
