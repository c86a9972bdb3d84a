//! Decides whether a produced batch is stored as its producer has sent it. Any other is stored record by record, and
//! readers can't tell the difference.
//!
//! A compressed batch is stored that way if its topic has its codec or follows its producers, and fetches may be
//! compressed. An uncompressed one is stored that way if it has enough records, and its topic has no codec and
//! isn't compacted.
//!
//! In both cases, the topic must not have `LogAppendTime`. The batch has to stay within the limits of the format,
//! such as 512 bytes to 1 MiB. Each record needs a timestamp that is at most an hour ahead, and no reserved header.

use crate::log::{
    BatchKind, Change, LogName, MAX_CREATED_BYTES, StorableRecords, StoredFeature, TimeRules,
};
use crate::server::kafka::call::Call;
use crate::server::kafka::decompressor::StoredCodecs;
use crate::service::{LogHandle, TopicRules};
use crate::text::time::now_us;
use crate::wire::kafka::batch::RecordBatch;

/// An uncompressed batch saves work for each record, and costs a reader some for itself. Its own fields take about as
/// many bytes as the frames of three records add. `benches/kafka/fleet --batch-records` shows what sizes cost readers.
const MIN_SMALL_BATCH_RECORDS: usize = 4;

/// The codecs that fetches of a topic have, or are about to get. Any other batch would be expanded for each fetch.
pub(super) fn stored_codecs(call: &Call<'_>, topic: &LogName) -> StoredCodecs {
    let backend = &call.set.backend;
    let catalog = backend.cached_catalog();
    let Some(first) = catalog.as_ref().and_then(|catalog| catalog.get(topic).ok()) else {
        return StoredCodecs::None;
    };
    let compression = first.compression();
    let codecs = match compression.codec {
        Some(codec) => StoredCodecs::Only(codec),
        None if compression.follows_producers => StoredCodecs::All,
        None => return StoredCodecs::None,
    };
    let may_store =
        call.broker.topics.compresses_fetches && !first.definition.time_rules().is_append_time;
    if may_store { codecs } else { StoredCodecs::None }
}

/// Whether an uncompressed batch has enough records, and its partition stores such batches as they came. The default log
/// doesn't, because programs that know no catalog read it, too.
pub(super) fn wants_uncompressed(
    call: &Call<'_>,
    partition: &LogName,
    batch: &RecordBatch,
) -> bool {
    let kind = BatchKind::of_uncompressed(batch.record_bytes());
    let has_enough_records =
        kind == BatchKind::LargeUncompressed || batch.n_records() >= MIN_SMALL_BATCH_RECORDS;
    if !has_enough_records || partition.is_default() {
        return false;
    }
    call.set.backend.cached_catalog().is_some_and(|catalog| {
        catalog.codec(partition).is_none() && !catalog.time_rules(partition).is_append_time
    })
}

/// Whether the log would take all these records unchanged. If not, they go the usual way, which names the record that
/// is rejected.
pub(super) fn fits(
    call: &Call<'_>,
    log: &LogHandle,
    records: &StorableRecords,
    max_record_bytes: u64,
    requires_keys: bool,
) -> bool {
    let rules = log.time_rules();
    let max_ahead = rules.max_ahead.or(Some(call.broker.max_timestamp_ahead()));
    let times = TimeRules { max_ahead, ..rules };
    // The limit has to leave room for the header with a record's own time.
    let max_content_bytes = max_record_bytes.saturating_sub(MAX_CREATED_BYTES);
    records.check_append(log.append_offset(), max_content_bytes).is_ok()
        && TopicRules { requires_keys, times, stores_batches: true }.may_store(records, now_us())
        // An append that is about to be rejected must not leave a mark in the catalog.
        && log.info().refusal.is_none()
}

/// Makes the catalog say durably that logs have stored batches of this kind. Returns `false` if it can't say so yet.
pub(super) async fn enable(call: &Call<'_>, kind: BatchKind) -> bool {
    let backend = &call.set.backend;
    let feature = StoredFeature::of_batch(kind);
    if backend.cached_catalog().is_some_and(|catalog| catalog.uses(feature))
        && backend.is_catalog_durable()
    {
        return true;
    }

    let Some(term) = backend.leading_term() else { return false };
    // The cause of a failure, such as a full disk or a lost quorum, is left for the append to report.
    backend.commit_as_leader(term, Change::Use(feature)).await.is_ok()
}
