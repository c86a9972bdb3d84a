//! Reads parts of an increment. The few records of a quiet log may lie among megabytes that packs have by now.

use std::collections::BTreeMap;

use super::client::Bucket;
use crate::log::copies::bucket::{Increment, IncrementEntry, Key, StoredIncrement};
use crate::log::{LogError, LogId, Offset};

/// The size of the first request for a table of contents, which is enough for about 400 logs.
const HEAD_BYTES: u64 = 16 << 10;

/// Fewer unneeded bytes than this are downloaded, to save a request.
const MIN_SKIPPED_BYTES: u64 = 256 << 10;

impl Bucket {
    /// Downloads an increment's table of contents.
    pub(crate) async fn increment_contents(
        &self,
        stored: StoredIncrement,
    ) -> Result<Vec<IncrementEntry>, LogError> {
        let key = Key::Increment(stored.id);
        let mut n_bytes = 0;
        while n_bytes < stored.n_bytes {
            n_bytes = n_bytes.saturating_mul(8).max(HEAD_BYTES).min(stored.n_bytes);
            let head = self.get(key, Some(0..n_bytes)).await?;
            if let Some(entries) = Increment::contents(&self.url, stored.id, &head)? {
                return Ok(entries);
            }
        }
        Err(LogError::BucketDamaged { path: key.path(&self.url), reason: "its checksum is wrong" })
    }

    /// Downloads those packs of an increment that have records of the `wanted` logs, from their offsets on.
    pub(super) async fn increment_part(
        &self,
        stored: StoredIncrement,
        wanted: &BTreeMap<LogId, Offset>,
    ) -> Result<Increment, LogError> {
        let is_wanted = |log: LogId, end: Offset| wanted.get(&log).is_some_and(|from| *from < end);
        if stored.n_bytes < MIN_SKIPPED_BYTES {
            let mut increment = self.increment(stored.id).await?;
            increment.packs.retain(|(log, info, _)| is_wanted(*log, info.end));
            return Ok(increment);
        }
        let mut entries = self.increment_contents(stored).await?;
        entries.retain(|entry| is_wanted(entry.log, entry.info.end));
        let runs = Vec::from_iter(
            entries.chunk_by(|one, next| next.bytes.start - one.bytes.end < MIN_SKIPPED_BYTES),
        );
        let mut packs = Vec::new();
        for run in runs {
            let start = run[0].bytes.start;
            let end = run[run.len() - 1].bytes.end;
            let bytes = self.get(Key::Increment(stored.id), Some(start..end)).await?;
            for entry in run {
                let within =
                    (entry.bytes.start - start) as usize..(entry.bytes.end - start) as usize;
                packs.push((entry.log, entry.info, bytes[within].to_vec()));
            }
        }
        Ok(Increment { packs })
    }
}
