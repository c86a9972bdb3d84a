//! Drops the increments from a manifest whose records are all in packs, or were removed.
//!
//! A manifest only says which is the oldest increment that a log needs. So the writer remembers what the increments
//! contain, and a new writer reads their tables of contents.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::Instant;

use crate::bucket::Bucket;
use crate::log::copies::bucket::{Manifest, PackInfo};
use crate::log::{LogId, ObjectId, Offset};

/// The most packs that are remembered of an increment, so that the memory doesn't grow with the number of logs.
const MAX_PACKS: usize = 64;

/// How many tables of contents are read at a time.
const N_CONCURRENT: usize = 16;

/// After this time, a cycle leaves the other tables of contents to the next one.
const READING_TIME: Duration = Duration::from_secs(2);

/// What a writer knows about the increments of its manifest.
#[derive(Debug, Default)]
pub(super) struct Increments {
    /// The manifest for which `known` was last brought up to date.
    manifest: ObjectId,
    known: BTreeMap<ObjectId, Contents>,
}

/// The needed packs of an increment, each as its log and its end.
#[derive(Debug)]
enum Contents {
    All(Vec<(LogId, Offset)>),
    /// The smallest ones, whose logs are likely to get their packs last.
    Sample(Vec<(LogId, Offset)>),
    /// The increment stays as long as any log needs it or an older one.
    Unreadable,
}

fn is_unpacked(manifest: &Manifest, log: LogId, end: Offset) -> bool {
    manifest.logs.get(&log).is_some_and(|log| log.copy.packed_to() < end.min(log.copy.end))
}

fn has_unpacked(manifest: &Manifest, packs: &[(LogId, Offset)]) -> bool {
    packs.iter().any(|(log, end)| is_unpacked(manifest, *log, *end))
}

impl Increments {
    /// Begins a cycle. After a failed commit, `base` may need packs that the uncommitted manifest didn't.
    pub(super) fn continue_from(&mut self, base: &Manifest) {
        if self.manifest != base.id {
            self.known.clear();
        }
    }

    /// Remembers the packs of an increment that may be needed.
    pub(super) fn note(&mut self, id: ObjectId, mut packs: Vec<(LogId, PackInfo)>) {
        packs.sort_by_key(|(_, info)| info.frame_bytes);
        let ends = packs.iter().take(MAX_PACKS).map(|(log, info)| (*log, info.end)).collect();
        let contents =
            if packs.len() > MAX_PACKS { Contents::Sample(ends) } else { Contents::All(ends) };
        self.known.insert(id, contents);
    }

    /// Drops the increments that a restore doesn't need. One whose contents are unknown stays.
    pub(super) async fn drop_unneeded(&mut self, bucket: &Bucket, manifest: &mut Manifest) {
        manifest.drop_packed_increments();
        let mut known = BTreeMap::new();
        for stored in &manifest.increments {
            match self.known.remove(&stored.id) {
                Some(Contents::Sample(packs)) if !has_unpacked(manifest, &packs) => {}
                Some(contents) => _ = known.insert(stored.id, contents),
                None => {}
            }
        }
        self.known = known;
        self.manifest = manifest.id;
        self.read_unknown(bucket, manifest).await;
        let needed = manifest.increments.iter().filter(|stored| match self.known.get(&stored.id) {
            Some(Contents::All(packs)) => has_unpacked(manifest, packs),
            _ => true,
        });
        manifest.increments = needed.copied().collect();
    }

    async fn read_unknown(&mut self, bucket: &Bucket, manifest: &Manifest) {
        let deadline = Instant::now() + READING_TIME;
        let mut unknown = manifest.increments.clone();
        unknown.retain(|stored| !self.known.contains_key(&stored.id));
        for group in unknown.chunks(N_CONCURRENT) {
            let reads =
                Vec::from_iter(group.iter().map(|stored| bucket.increment_contents(*stored)));
            let tables = join_all(reads).await;
            for (stored, table) in group.iter().zip(tables) {
                match table {
                    Ok(entries) => {
                        let needed =
                            entries.iter().filter(|it| is_unpacked(manifest, it.log, it.info.end));
                        self.note(stored.id, needed.map(|it| (it.log, it.info)).collect());
                    }
                    Err(error) => {
                        tracing::warn!(%error, "an increment of the backup can't be read");
                        self.known.insert(stored.id, Contents::Unreadable);
                    }
                }
            }
            if Instant::now() >= deadline {
                break;
            }
        }
    }
}
