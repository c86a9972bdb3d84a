//! Decides whether a produced batch is stored as its producer has compressed it. Any other is stored record by record,
//! and readers can't tell the difference.

use crate::log::{
    BatchCodec, Change, CompressedRecords, LogName, MAX_EXPANDED_BYTES, Offset, Origin, check_batch,
};
use crate::server::kafka::call::Call;
use crate::service::NewRecord;

/// Whether `compressed` may be stored in the place of `records`, which have passed all checks.
pub(super) async fn may_store(
    call: &Call<'_>,
    name: &LogName,
    records: &[NewRecord],
    compressed: &CompressedRecords,
) -> bool {
    // A record without a timestamp gets the time of its append, which the compressed bytes lack.
    records.iter().all(|record| record.timestamp_us.is_some())
        && is_fetched(call, name, compressed.summary().codec)
        && has_small_expansion(records)
        && mark_catalog(call).await
}

/// Whether fetches of a log's topic have this codec, or are about to get it. Any other batch would be expanded for
/// each fetch.
fn is_fetched(call: &Call<'_>, name: &LogName, codec: BatchCodec) -> bool {
    let catalog = call.set.backend.cached_catalog();
    let topic = catalog.and_then(|it| Some(it.get(&name.topic_name()).ok()?.compression()));
    call.broker.topics.compresses_fetches
        && topic.is_some_and(|topic| topic.codec.map_or(topic.follows_producers, |it| it == codec))
}

fn has_small_expansion(records: &[NewRecord]) -> bool {
    let origin = Origin { keeps_times: true, ..Origin::default() };
    let size = check_batch(records.iter().map(NewRecord::borrowed), None, Offset(0), u64::MAX);
    size.is_ok_and(|size| size.for_origin(origin).max_store_bytes() <= MAX_EXPANDED_BYTES)
}

/// Makes the catalog say durably that logs have stored batches. Returns `false` if it can't or mustn't say so yet.
async fn mark_catalog(call: &Call<'_>) -> bool {
    let backend = &call.set.backend;
    if !backend.may_write_new_formats() {
        return false;
    }
    if backend.cached_catalog().is_some_and(|catalog| catalog.has_stored_batches)
        && backend.is_catalog_durable()
    {
        return true;
    }
    let Some(term) = backend.leading_term() else { return false };
    // The cause of a failure, such as a full disk or a lost quorum, is left for the append to report.
    backend.commit_as_leader(term, Change::MarkStoredBatches).await.is_ok()
}
