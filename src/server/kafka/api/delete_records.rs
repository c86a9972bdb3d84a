//! DeleteRecords. The response has each partition's new log start offset, which is lower than the requested one if a
//! cursor or an open transaction holds records.

use futures_util::{StreamExt, stream};

use crate::log::{GapList, LogName, Offset};
use crate::server::admission::Need;
use crate::server::kafka::call::{Call, FailedResource};
use crate::service::audit::Event;
use crate::service::kafka_settings::cleanup_policy::CleanupPolicy;
use crate::wire::kafka::error_code::{self as code, Failure};
use crate::wire::kafka::reader::Topics;
use crate::wire::kafka::writer::Writer;

/// How many partitions are handled at a time. They share a write of the catalog, or a round of the cluster.
const N_DELETIONS: usize = 32;

pub(super) async fn delete(call: &Call<'_>, topics: Topics<(i32, i64)>, out: &mut Writer) {
    out.throttle(0).count(topics.len());
    for (name, partitions) in topics {
        let topic = &truncatable_topic(call, &name).await;
        out.string(&name).count(partitions.len());
        let deletions = stream::iter(partitions).map(|(index, offset)| async move {
            (index, delete_in_partition(call, topic, index, offset).await)
        });
        let mut results = deletions.buffered(N_DELETIONS);
        let mut n_deleted = 0;
        while let Some((index, deleted)) = results.next().await {
            n_deleted += deleted.as_ref().map_or(0, |(_, n_records)| *n_records);
            let start = deleted.map(|(start, _)| start);
            out.i32(index).i64(start.as_ref().map_or(-1, |start| start.0.cast_signed()));
            out.outcome(FailedResource::Partition(&name, index), &start).end();
        }
        call.summarize(Event::records_deleted(&name), n_deleted);
        out.end();
    }
}

/// Returns the new log start offset, and the number of deleted records.
async fn delete_in_partition(
    call: &Call<'_>,
    topic: &Result<LogName, Failure>,
    index: i32,
    offset: i64,
) -> Result<(Offset, u64), Failure> {
    let log = call.partition(topic, index).await?;
    let name = topic.clone()?.partition(index).ok_or(code::UNKNOWN_TOPIC_OR_PARTITION)?;
    let before = match offset {
        -1 => log.latest_info().await?.next,
        _ => Offset(u64::try_from(offset).map_err(|_| code::OFFSET_OUT_OF_RANGE)?),
    };
    let old_start = log.info().lowest;
    let catalog = call.catalog().await?;
    let gaps = match catalog.get(&name).ok() {
        Some(entry) => call.set.gaps_of(entry).await.unwrap_or_default(),
        None => GapList::default(),
    };
    let start = call.set.backend.delete_records(&(name, log.id), before).await?;
    Ok((start, gaps.n_records(old_start..start)))
}

/// Checks that records may be deleted from a topic. As in Kafka, they may not if its policy is only `compact`. Such a
/// topic holds the latest value of each key, all of which a tool's "clear messages" button would wipe out.
async fn truncatable_topic(call: &Call<'_>, name: &str) -> Result<LogName, Failure> {
    let topic = call.led_topic(name, Need::Truncate)?;
    let catalog = call.catalog().await?;
    if catalog.get(&topic).is_ok_and(|log| !CleanupPolicy::of(&log.settings).delete) {
        return Err(code::POLICY_VIOLATION.because(
            "records can't be deleted from a topic with cleanup.policy=compact: \
             set cleanup.policy=compact,delete first",
        ));
    }
    Ok(topic)
}
