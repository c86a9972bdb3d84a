//! Cold reads: reads of evicted records, for both backends.
//!
//! Every read tries the disk first. If that begins after the offset, the same work runs on the pack in the bucket, as
//! far as its pieces are in the cache. So a record that is evicted during a read is read again, cold.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::bucket::evicted::{Attempt, Evicted, unavailable};
use super::log_copy::LogCopy;
use super::read_permits::wait_for_download;
use crate::bucket::{PendingDownload, ReadPattern};
use crate::error::StableCode;
use crate::log::{CommittedLog, LogError, Offset};
use crate::service::types::chunk;
use crate::service::{Chunk, Missing, ScanLimits, ServiceError};

/// How long a read waits for the bucket. Clients give up after 30 s, and have to learn the cause before that.
const MAX_WAIT: Duration = Duration::from_secs(25);

/// Replaces the result of a read from the disk, if it has missed an evicted offset, by that of `work` on its pack.
pub(super) async fn unless_evicted<T: Send + 'static>(
    log: &dyn LogCopy,
    local: Result<T, ServiceError>,
    (offset, access): (Offset, ReadPattern),
    work: impl FnOnce(&CommittedLog) -> Result<T, LogError> + Clone + Send + 'static,
) -> Result<T, ServiceError> {
    let cause = local.as_ref().err().and_then(ServiceError::cause);
    let Some(&LogError::OutOfRange { offset: missed, lowest, next }) = cause else {
        return local;
    };
    let deadline = Instant::now() + MAX_WAIT;
    loop {
        match attempt(log, (offset, access), work.clone()).await? {
            Some(Attempt::Done(read)) => return Ok(read),
            Some(Attempt::Waiting(pending)) => wait(pending, deadline).await?,
            None => {
                // Without evicted records, the start may have been raised since the disk was read.
                let lowest = log.evicted()?.map_or(lowest, |evicted| evicted.offsets.start);
                let offset = missed.min(offset);
                return Err(LogError::OutOfRange { offset, lowest, next }.into());
            }
        }
    }
}

/// [`unless_evicted`] for a chunk. A reader that skips damage also gets past a pack that can't be read at all.
pub(super) async fn chunk_unless_evicted(
    log: &dyn LogCopy,
    local: Result<Chunk, ServiceError>,
    from: Offset,
    limits: ScanLimits,
) -> Result<Chunk, ServiceError> {
    let skips_pack = limits.skips_corrupt
        && matches!(local, Err(ServiceError { code: StableCode::OffsetOutOfRange, .. }));
    let of_pack = move |pack: &CommittedLog| chunk::read(pack.scan(from)?, &limits);
    let damage = match unless_evicted(log, local, (from, ReadPattern::Sequential), of_pack).await {
        Err(damage) if skips_pack && damage.code == StableCode::Corrupt => damage,
        read => return read,
    };
    let end = log.evicted()?.and_then(|evicted| evicted.end_of_pack(from));
    let end = end.map(|end| limits.end.map_or(end, |limit| limit.min(end)));
    let Some(next) = end.filter(|end| from < *end) else {
        return Err(damage);
    };
    let missing = Missing { offsets: from..next, reason: damage.to_string(), is_lost: false };
    Ok(Chunk { records: Vec::new(), missing: vec![missing], next })
}

async fn wait(pending: PendingDownload, deadline: Instant) -> Result<(), LogError> {
    let has_arrived = wait_for_download(pending, deadline).await;
    has_arrived
        .then_some(())
        .ok_or_else(|| unavailable("the evicted records haven't arrived within 25 s"))
}

/// Runs `work` on the pack that has an offset, and never waits for the bucket. `None` if the offset isn't evicted.
pub(super) async fn attempt<T: Send + 'static>(
    log: &dyn LogCopy,
    (offset, access): (Offset, ReadPattern),
    work: impl FnOnce(&CommittedLog) -> Result<T, LogError> + Send + 'static,
) -> Result<Option<Attempt<T>>, ServiceError> {
    let has_offset = |evicted: &Evicted| evicted.offsets.contains(&offset);
    let Some(evicted) = log.evicted()?.filter(has_offset) else { return Ok(None) };
    let file = match evicted.pack_of(offset)? {
        Attempt::Done(file) => file,
        Attempt::Waiting(pending) => return Ok(Some(Attempt::Waiting(pending))),
    };

    let opened = Arc::clone(&file);
    let offsets = evicted.offsets.clone();
    // The pack's errors are kept apart, since a node would take them for damage of its own disk.
    let read = log.with_records(move |local| {
        Ok(opened.open().and_then(|pack| pack.read(offsets, local, work)))
    });
    let error = match read.await? {
        Ok(read) => {
            file.after_success(access);
            return Ok(Some(Attempt::Done(read)));
        }
        Err(error) => error,
    };

    let pending = match file.after_failure(error) {
        // The sweep deletes a pack that a newer one has absorbed, and the writer replaces one that it can't read.
        Err(lost @ (LogError::Corrupt(_) | LogError::BucketUnavailable { .. })) => {
            evicted.reload()?.ok_or(lost)?
        }
        Err(LogError::OutOfRange { .. }) if log.evicted()?.filter(has_offset).is_none() => {
            return Ok(None);
        }
        Err(LogError::OutOfRange { .. }) => {
            return Err(unavailable("this server has dropped the aborts of these records").into());
        }
        waiting => waiting?,
    };
    Ok(Some(Attempt::Waiting(pending)))
}

/// The first evicted offset of a time, if there is one. `local` is what the search on the disk has found.
pub(super) async fn offset_at_time(
    log: &dyn LogCopy,
    timestamp_us: u64,
    local: Offset,
) -> Result<Option<Offset>, ServiceError> {
    let deadline = Instant::now() + MAX_WAIT;
    let may_have = |evicted: &Evicted| {
        local <= evicted.offsets.end && timestamp_us <= evicted.last_timestamp_us
    };
    while let Some(evicted) = log.evicted()?.filter(may_have) {
        let found = match evicted.first_of_time(timestamp_us)? {
            Attempt::Done(Some(first)) => {
                attempt(log, (first, ReadPattern::Random), move |pack| {
                    pack.offset_at_time(timestamp_us)
                })
                .await?
            }
            Attempt::Done(None) => break,
            Attempt::Waiting(pending) => Some(Attempt::Waiting(pending)),
        };
        match found {
            Some(Attempt::Done(offset)) => return Ok(Some(offset)),
            Some(Attempt::Waiting(pending)) => wait(pending, deadline).await?,
            // Retention has removed the pack meanwhile.
            None => {}
        }
    }
    Ok(None)
}
