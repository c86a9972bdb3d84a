//! What a server's catalog says about its bucket: which manifests are the server's own, and which records of each log
//! are only in the bucket.

use std::fmt;
use std::ops::Range;

use crate::log::format::message::{DecodeError, MALFORMED, MessageReader, MessageWriter};
use crate::log::types::{LogId, Offset};

/// The most attempts that a catalog remembers.
const MAX_ATTEMPTS: usize = 64;

/// Identifies an immutable object in a bucket. No id is used twice.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct ObjectId {
    /// The number of the cycle that has uploaded the object.
    pub(crate) cycle: u64,
    pub(crate) random: u64,
}

/// The bucket of a server or a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct BucketState {
    /// Empty once an operator has confirmed that the server runs without a bucket.
    pub(crate) url: String,
    /// The bucket before a change of the URL, until an operator confirms that change.
    pub(crate) former: Option<FormerBucket>,
    /// The last manifest that is known to be committed.
    pub(crate) confirmed: Option<ObjectId>,
    /// The manifests that the server has tried to commit since. A request that has timed out may still take effect.
    pub(crate) attempts: Vec<ObjectId>,
    /// Whether logs may have evicted records. It is set before the first eviction, and stays set.
    pub(crate) evicts: bool,
}

/// A bucket that a server has left, perhaps by mistake.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FormerBucket {
    pub(crate) url: String,
    /// The last manifest that was confirmed there.
    manifest: ObjectId,
}

/// The records of a log that have left the disk, and are read from the bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Eviction {
    /// The log start offset, if it is below `end`. Otherwise the log has no evicted records.
    pub(crate) start: Offset,
    /// The first local offset after the last eviction.
    pub(crate) end: Offset,
    /// The log's newest timestamp at the last eviction. No later record may have an older one.
    pub(crate) last_timestamp_us: u64,
    /// Whether compaction was on and has been turned off. Such a log is never evicted.
    pub(crate) was_compacted: bool,
}

impl ObjectId {
    pub(crate) fn new(cycle: u64) -> ObjectId {
        ObjectId { cycle, random: LogId::random().0 }
    }

    /// `None` unless the text has exactly the form in which an id is displayed.
    pub(in crate::log) fn parse(text: &str) -> Option<ObjectId> {
        let (cycle, random) = text.split_once('-')?;
        let id =
            ObjectId { cycle: cycle.parse().ok()?, random: u64::from_str_radix(random, 16).ok()? };
        (id.to_string() == text).then_some(id)
    }

    pub(in crate::log) fn write(self, message: &mut MessageWriter) {
        message.number(1, self.cycle);
        message.fixed_64(2, self.random);
    }

    pub(in crate::log) fn read(message: &mut MessageReader<'_>) -> Result<ObjectId, DecodeError> {
        Ok(ObjectId { cycle: message.number(1)?, random: message.fixed_64(2)? })
    }
}

impl fmt::Display for ObjectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{:016x}", self.cycle, self.random)
    }
}

impl BucketState {
    /// Whether a manifest is the server's own.
    pub(crate) fn names(&self, manifest: ObjectId) -> bool {
        self.confirmed == Some(manifest) || self.attempts.contains(&manifest)
    }

    /// The state for a server that runs with this URL, which is empty if it has no bucket.
    pub(crate) fn at(&self, url: &str) -> BucketState {
        let mut state = BucketState { url: url.to_owned(), ..self.clone() };
        match &self.former {
            Some(former) if former.url == url => {
                state.confirmed = Some(former.manifest);
                state.former = None;
            }
            None if self.url != url && !self.url.is_empty() => {
                state.former =
                    self.confirmed.map(|manifest| FormerBucket { url: self.url.clone(), manifest });
            }
            _ => {}
        }
        state
    }

    /// The state before the root is replaced by one that names `manifest`, which continues `base`.
    pub(crate) fn attempting(&self, base: Option<ObjectId>, manifest: ObjectId) -> BucketState {
        // If the root has moved on, the conditions of the earlier attempts can no longer hold.
        let earlier = if self.confirmed == base { &self.attempts[..] } else { &[] };
        let earlier = &earlier[earlier.len().saturating_sub(MAX_ATTEMPTS - 1)..];
        BucketState { confirmed: base, attempts: [earlier, &[manifest]].concat(), ..self.clone() }
    }

    /// The state once `manifest` is known to be committed.
    pub(crate) fn confirming(&self, manifest: ObjectId) -> BucketState {
        BucketState { confirmed: Some(manifest), attempts: Vec::new(), ..self.clone() }
    }

    pub(in crate::log) fn write(&self, message: &mut MessageWriter) {
        // The former bucket has no field of its own. It follows the URL, separated by spaces.
        let text = match &self.former {
            Some(former) => format!("{} {} {}", self.url, former.url, former.manifest),
            None => self.url.clone(),
        };
        message.bytes(1, text.as_bytes());
        self.confirmed.inspect(|id| message.message(2, |message| id.write(message)));
        self.attempts.iter().for_each(|id| message.message(3, |message| id.write(message)));
        message.number(4, self.evicts.into());
    }

    pub(in crate::log) fn read(
        message: &mut MessageReader<'_>,
    ) -> Result<BucketState, DecodeError> {
        let text = message.text(1)?;
        let (url, former) = match Vec::from_iter(text.splitn(3, ' '))[..] {
            [url] => (url, None),
            [url, former, manifest] => {
                let manifest = ObjectId::parse(manifest).ok_or(MALFORMED)?;
                (url, Some(FormerBucket { url: former.to_owned(), manifest }))
            }
            _ => return Err(MALFORMED),
        };
        Ok(BucketState {
            url: url.to_owned(),
            former,
            confirmed: message.message(2, ObjectId::read)?,
            attempts: message.repeated(3, ObjectId::read)?,
            evicts: message.flag(4)?,
        })
    }
}

impl Eviction {
    /// Whether the log has records that are only in the bucket.
    pub(crate) fn has_records(self) -> bool {
        self.start < self.end
    }

    /// The first offset on the disk or in the bucket, for a log whose files begin at `first_local`.
    pub(crate) fn first_retained(self, first_local: Offset) -> Offset {
        if self.has_records() { self.start.min(first_local) } else { first_local }
    }

    /// The state before the local records in `removed` are evicted. The range begins at the first local offset. If it
    /// is empty, this only brings `start` up to date.
    pub(crate) fn extended(self, removed: Range<Offset>, last_timestamp_us: u64) -> Eviction {
        Eviction {
            start: self.first_retained(removed.start),
            end: removed.end.max(removed.start),
            last_timestamp_us: self.last_timestamp_us.max(last_timestamp_us),
            ..self
        }
    }

    pub(in crate::log) fn write(self, message: &mut MessageWriter) {
        message.number(1, self.start.0);
        message.number(2, self.end.0);
        message.number(3, self.last_timestamp_us);
        message.number(4, self.was_compacted.into());
    }

    pub(in crate::log) fn read(message: &mut MessageReader<'_>) -> Result<Eviction, DecodeError> {
        Ok(Eviction {
            start: Offset(message.number(1)?),
            end: Offset(message.number(2)?),
            last_timestamp_us: message.number(3)?,
            was_compacted: message.flag(4)?,
        })
    }
}

#[cfg(test)]
mod tests;
