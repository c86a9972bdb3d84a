//! Checks a store's conditional writes, on which fencing relies. Every writer does so before it first replaces the root.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use tokio::time::sleep;

use super::client::Bucket;
use super::store::Condition;
use crate::log::copies::bucket::Key;
use crate::log::{LogError, ObjectId};

/// The beginning of the object that a check leaves under the name of a manifest.
pub(super) const CHECK_TEXT: &[u8] = b"a check of conditional writes";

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
        let checked = self.try_conditions(Key::Manifest(ObjectId::new(cycle))).await;
        if matches!(checked, Err(LogError::BucketUnavailable { .. })) {
            self.pace_checks();
        }
        checked
    }

    async fn try_conditions(&self, key: Key) -> Result<(), LogError> {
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
    async fn learn_form_of_etags(&self, key: Key) -> Result<(), LogError> {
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
