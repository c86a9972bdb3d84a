//! The requests for the objects of one backup. It counts them, and names the object in each error.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use tokio::time::sleep;

use super::s3::S3;
use super::store::{BucketStore, Condition, Object, Response};
use super::url::BucketUrl;
use crate::log::copies::bucket::{
    Increment, IncrementEntry, Manifest, ObjectKey, PackReader, Root, StoredIncrement, StoredPack,
    damaged_pack,
};
use crate::log::{LogError, LogId, ObjectId, Offset};

/// The most objects that S3 deletes with one request.
const MAX_DELETED: usize = 1000;

/// The kinds of requests, in the order of [`Bucket::counts`].
#[derive(Clone, Copy)]
enum Method {
    Get,
    Put,
    List,
    Delete,
}

/// One backup in a bucket.
pub(crate) struct Bucket {
    pub(crate) url: String,
    pub(super) store: Box<dyn BucketStore>,
    n_requests: [AtomicU64; 4],
    n_failures: AtomicU64,
    /// Whether `If-Match` has to be without quotes, as for Ceph. The check of conditions finds that out.
    pub(super) strips_quotes: AtomicBool,
    /// Whether the check of conditions pauses between its writes.
    pub(super) paces_checks: AtomicBool,
}

impl fmt::Debug for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Bucket").field("url", &self.url).finish_non_exhaustive()
    }
}

/// A root, and the version that a compare-and-swap has to name.
#[derive(Clone, Debug)]
pub(crate) struct VersionedRoot {
    pub(crate) root: Root,
    version: String,
}

impl Bucket {
    /// A client with the endpoint and the credentials of the `AWS_*` variables in `environment`.
    pub(crate) fn open(
        url: &BucketUrl,
        environment: impl Iterator<Item = (String, String)>,
        may_use_instance_role: bool,
    ) -> Result<Arc<Bucket>, String> {
        let store = S3::new(url, environment, may_use_instance_role)?;
        Ok(Arc::new(Bucket::new(url.to_string(), Box::new(store))))
    }

    /// Like [`Bucket::open`], for a command. It retries for minutes while the store is unavailable.
    pub(crate) fn open_with_retries(
        url: &BucketUrl,
        environment: impl Iterator<Item = (String, String)>,
        may_use_instance_role: bool,
    ) -> Result<Arc<Bucket>, String> {
        let store = S3::new(url, environment, may_use_instance_role)?.with_retries();
        Ok(Arc::new(Bucket::new(url.to_string(), Box::new(store))))
    }

    pub(super) fn new(url: String, store: Box<dyn BucketStore>) -> Bucket {
        Bucket {
            url,
            store,
            n_requests: Default::default(),
            n_failures: AtomicU64::new(0),
            strips_quotes: AtomicBool::new(false),
            paces_checks: AtomicBool::new(false),
        }
    }

    /// The number of requests of each kind, and of those that have failed. Retries and further pages don't count.
    pub(crate) fn counts(&self) -> ([(&'static str, u64); 4], u64) {
        let names = ["get", "put", "list", "delete"];
        let counts = std::array::from_fn(|kind| {
            (names[kind], self.n_requests[kind].load(Ordering::Relaxed))
        });
        (counts, self.n_failures.load(Ordering::Relaxed))
    }

    async fn send<T>(
        &self,
        method: Method,
        key: Option<ObjectKey>,
        request: Response<'_, T>,
    ) -> Result<T, LogError> {
        self.n_requests[method as usize].fetch_add(1, Ordering::Relaxed);
        request.await.map_err(|cause| {
            self.n_failures.fetch_add(1, Ordering::Relaxed);
            let verb = ["read", "write", "list", "delete objects in"][method as usize];
            let object = key.map_or_else(|| self.url.clone().into(), |key| key.path(&self.url));
            LogError::BucketUnavailable {
                reason: format!("can't {verb} {}: {cause}", object.display()),
            }
        })
    }

    pub(super) async fn find(
        &self,
        key: ObjectKey,
        range: Option<Range<u64>>,
    ) -> Result<Option<Object>, LogError> {
        self.send(Method::Get, Some(key), self.store.get(key.to_string(), range)).await
    }

    /// Downloads an object that has to be there, or a range of it.
    pub(super) async fn get(
        &self,
        key: ObjectKey,
        range: Option<Range<u64>>,
    ) -> Result<Bytes, LogError> {
        let object = self.find(key, range.clone()).await?;
        let is_whole = |it: &Object| {
            range.is_none_or(|range| it.bytes.len() as u64 == range.end - range.start)
        };
        object.filter(is_whole).map(|object| object.bytes).ok_or_else(|| self.missing(key))
    }

    /// Whether an object exists and has this size. It asks for the last byte and the one after it, since a store may
    /// respond to HEAD for an object that it can't deliver.
    pub(crate) async fn has_object(&self, key: ObjectKey, n_bytes: u64) -> Result<bool, LogError> {
        let tail =
            self.find(key, Some(n_bytes.saturating_sub(1)..n_bytes.saturating_add(1))).await?;
        Ok(tail.is_some_and(|tail| tail.bytes.len() == 1))
    }

    /// The error for an object that is missing, or has another size than it should.
    pub(super) fn missing(&self, key: ObjectKey) -> LogError {
        let path = key.path(&self.url);
        match key {
            ObjectKey::Pack { base, .. } => {
                damaged_pack(&path, base, "the bucket has lost this pack, or a part of it")
            }
            _ => LogError::BucketDamaged { path, reason: "it is missing, or cut short" },
        }
    }

    pub(super) async fn put_if(
        &self,
        key: ObjectKey,
        bytes: Bytes,
        mut condition: Condition,
    ) -> Result<bool, LogError> {
        if let Condition::IfVersion(version) = &mut condition
            && self.strips_quotes.load(Ordering::Relaxed)
        {
            version.retain(|character| character != '"');
        }
        self.send(Method::Put, Some(key), self.store.put(key.to_string(), bytes, condition)).await
    }

    /// Writes an object if the condition holds, and returns whether it has these bytes afterwards. The condition alone
    /// doesn't tell, since it fails for a retry whose first attempt has succeeded.
    pub(super) async fn swap(
        &self,
        key: ObjectKey,
        bytes: Bytes,
        condition: Condition,
    ) -> Result<bool, LogError> {
        if self.put_if(key, bytes.clone(), condition).await? {
            return Ok(true);
        }
        Ok(self.find(key, None).await?.is_some_and(|object| object.bytes == bytes))
    }

    /// Uploads an immutable object under a new name.
    pub(crate) async fn put(&self, key: ObjectKey, bytes: Vec<u8>) -> Result<(), LogError> {
        self.put_if(key, bytes.into(), Condition::Always).await.map(drop)
    }

    /// `None` if the bucket has no backup.
    pub(crate) async fn root(&self) -> Result<Option<VersionedRoot>, LogError> {
        let Some(Object { bytes, version }) = self.find(ObjectKey::Root, None).await? else {
            return Ok(None);
        };
        Ok(Some(VersionedRoot { root: Root::decode(&self.url, &bytes)?, version }))
    }

    /// Fails if the bucket has a backup. A new server or cluster would be fenced at once, and hide that backup.
    pub(crate) async fn check_unused(&self) -> Result<(), LogError> {
        let Some(_) = self.root().await? else { return self.check_no_records().await };
        let url = &self.url;
        let reason = format!(
            "{url} has a backup, and this server would begin with no records: bring them back with \
             `proglog -d DIR restore {url} --take-over --yes`, or give --bucket another prefix"
        );
        Err(LogError::BucketRejected { reason })
    }

    /// Fails if a prefix without a root has packs or increments. The sweep of a new backup would delete them.
    pub(crate) async fn check_no_records(&self) -> Result<(), LogError> {
        let has_records = |key| matches!(key, ObjectKey::Pack { .. } | ObjectKey::Increment(_));
        if !self.list().await?.into_iter().any(|(key, _)| has_records(key)) {
            return Ok(());
        }
        let reason = format!(
            "{} has the records of a backup, but not its object `root`: bring that back, or run `proglog bucket \
             take-over --yes` on the server that has written them; any other server needs another prefix",
            self.url
        );
        Err(LogError::BucketRejected { reason })
    }

    /// The last cycle that has uploaded an object, or 0 if there is none.
    pub(crate) async fn highest_cycle(&self) -> Result<u64, LogError> {
        Ok(self.list().await?.iter().filter_map(|(key, _)| key.cycle()).max().unwrap_or(0))
    }

    /// Replaces the root, unless it has changed since `old` was read. This is the commit point of a cycle.
    ///
    /// After a failure, the new root may be the current one, now or later.
    pub(crate) async fn replace_root(
        &self,
        old: Option<&VersionedRoot>,
        new: &Root,
    ) -> Result<(), LogError> {
        let condition =
            old.map_or(Condition::IfAbsent, |old| Condition::IfVersion(old.version.clone()));
        self.swap_root(new, condition).await
    }

    pub(super) async fn swap_root(&self, new: &Root, condition: Condition) -> Result<(), LogError> {
        if self.swap(ObjectKey::Root, new.encode()?.into(), condition).await? {
            return Ok(());
        }
        let reason = format!("the root of {} has changed since it was read; try again", self.url);
        Err(LogError::BucketUnavailable { reason })
    }

    pub(crate) async fn manifest(&self, id: ObjectId) -> Result<Manifest, LogError> {
        Manifest::decode(&self.url, id, &self.get(ObjectKey::Manifest(id), None).await?)
    }

    pub(super) async fn increment(&self, id: ObjectId) -> Result<Increment, LogError> {
        Increment::decode(&self.url, id, &self.get(ObjectKey::Increment(id), None).await?)
    }

    /// Downloads a whole pack.
    pub(crate) async fn pack(&self, log: LogId, pack: &StoredPack) -> Result<PackReader, LogError> {
        let bytes = Vec::from(self.get(pack.key(log), None).await?);
        PackReader::open(pack.key(log).path(&self.url), &pack.info, Arc::new(bytes))
    }

    /// The objects whose names have our form, with their sizes.
    pub(super) async fn list(&self) -> Result<Vec<(ObjectKey, u64)>, LogError> {
        let listed = self.send(Method::List, None, self.store.list()).await?;
        let parse = |(name, n_bytes): (String, u64)| Some((ObjectKey::parse(&name)?, n_bytes));
        Ok(listed.into_iter().filter_map(parse).collect())
    }

    /// The ids of the objects that are named like manifests.
    pub(super) async fn manifest_ids(&self) -> Result<Vec<ObjectId>, LogError> {
        let id_of = |(key, _)| if let ObjectKey::Manifest(id) = key { Some(id) } else { None };
        Ok(self.list().await?.into_iter().filter_map(id_of).collect())
    }

    pub(super) async fn delete(&self, keys: &[ObjectKey]) -> Result<(), LogError> {
        for keys in keys.chunks(MAX_DELETED) {
            let names = keys.iter().map(ObjectKey::to_string).collect();
            self.send(Method::Delete, None, self.store.delete(names)).await?;
        }
        Ok(())
    }
}

/// The beginning of the object that a check leaves under the name of a manifest.
pub(super) const CHECK_TEXT: &[u8] = b"a check of conditional writes";

/// Checks a store's conditional writes, on which fencing relies. Every writer does so before it first replaces the
/// root.
impl Bucket {
    /// Makes later checks keep the store's interval between their writes, which takes a few seconds. A takeover needs
    /// that, since it has only one attempt. A server's cycle needs it only once a quick check has failed.
    pub(crate) fn pace_checks(&self) {
        self.paces_checks.store(true, Ordering::Relaxed);
    }

    async fn pause_between_writes(&self) {
        let interval = self.store.write_interval();
        if self.paces_checks.load(Ordering::Relaxed) && !interval.is_zero() {
            sleep(interval).await;
        }
    }

    /// Fails unless the store accepts exactly the writes whose conditions hold. It leaves a small object of this
    /// `cycle`, which the sweep deletes.
    pub(crate) async fn check_conditions(&self, cycle: u64) -> Result<(), LogError> {
        let checked = self.try_conditions(ObjectKey::Manifest(ObjectId::new(cycle))).await;
        if matches!(checked, Err(LogError::BucketUnavailable { .. })) {
            self.pace_checks();
        }
        checked
    }

    async fn try_conditions(&self, key: ObjectKey) -> Result<(), LogError> {
        let bytes = Bytes::from_static(CHECK_TEXT);
        self.put_if(key, bytes.clone(), Condition::Always).await?;
        self.learn_form_of_etags(key).await?;
        let other = Condition::IfVersion("\"00000000000000000000000000000000\"".to_owned());
        for (header, condition) in [("If-None-Match", Condition::IfAbsent), ("If-Match", other)] {
            self.pause_between_writes().await;
            if self.put_if(key, bytes.clone(), condition).await? {
                return Err(self.unsupported(&format!(
                    "ignores {header}, so two writers could overwrite each other's backups"
                )));
            }
        }
        Ok(())
    }

    /// Replaces an object under a condition that holds, first with the ETag's quotes and then without them.
    async fn learn_form_of_etags(&self, key: ObjectKey) -> Result<(), LogError> {
        let changed = || LogError::BucketUnavailable {
            reason: format!(
                "{}/{key} has changed during the check of conditional writes; try again",
                self.url
            ),
        };
        let version = self.find(key, None).await?.ok_or_else(changed)?.version;
        let bytes = Bytes::from([CHECK_TEXT, b", replaced"].concat());
        for strips_quotes in [false, true] {
            self.strips_quotes.store(strips_quotes, Ordering::Relaxed);
            self.pause_between_writes().await;
            if self.swap(key, bytes.clone(), Condition::IfVersion(version.clone())).await? {
                return Ok(());
            }
        }
        // An earlier attempt to create the object may have taken effect late.
        if self.find(key, None).await?.is_none_or(|object| object.version != version) {
            return Err(changed());
        }
        Err(self
            .unsupported("rejects an If-Match that holds, so the backup could never be updated"))
    }

    fn unsupported(&self, flaw: &str) -> LogError {
        let reason =
            format!("the server of {} {flaw}: use one that supports conditional writes", self.url);
        LogError::BucketRejected { reason }
    }
}

/// The size of the first request for a table of contents, which is enough for about 400 logs.
const HEAD_BYTES: u64 = 16 << 10;

/// Fewer unneeded bytes than this are downloaded, to save a request.
const MIN_SKIPPED_BYTES: u64 = 256 << 10;

/// Reads parts of an increment. The few records of a quiet log may lie among megabytes that packs have by now.
impl Bucket {
    /// Downloads an increment's table of contents.
    pub(crate) async fn increment_contents(
        &self,
        stored: StoredIncrement,
    ) -> Result<Vec<IncrementEntry>, LogError> {
        let key = ObjectKey::Increment(stored.id);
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
            let bytes = self.get(ObjectKey::Increment(stored.id), Some(start..end)).await?;
            for entry in run {
                let within =
                    (entry.bytes.start - start) as usize..(entry.bytes.end - start) as usize;
                packs.push((entry.log, entry.info, bytes[within].to_vec()));
            }
        }
        Ok(Increment { packs })
    }
}
