//! Writes a missing or damaged root again, from the manifest that a server has confirmed. Only a takeover does this.
//!
//! The root was what fenced older writers. Without it, the manifests have to show that no other server has followed.

use std::collections::BTreeMap;

use super::client::{Bucket, CHECK_TEXT};
use super::store::Condition;
use crate::log::copies::bucket::{Committed, Manifest, ObjectKey, Root};
use crate::log::{BucketState, LogError, ObjectId};

impl Bucket {
    /// Does nothing if the root is sound, or if the bucket lacks the confirmed manifest of `own`.
    pub(crate) async fn rewrite_lost_root(&self, own: &BucketState) -> Result<(), LogError> {
        let Some(id) = own.confirmed else { return Ok(()) };
        let condition = match self.find(ObjectKey::Root, None).await? {
            None => Condition::IfAbsent,
            Some(object) => match Root::decode(&self.url, &object.bytes) {
                Err(LogError::BucketDamaged { .. }) => Condition::IfVersion(object.version),
                decoded => return decoded.map(drop),
            },
        };

        if let Some(newer) = self.newer_manifest(own, id).await? {
            let reason = format!(
                "{}/{newer} is newer than this server's last manifest, so another server has written since: take \
                 over with that one, or bring the root back; if there never was another server, delete this object",
                self.url
            );
            return Err(LogError::BucketRejected { reason });
        }
        let cut_us = match self.manifest(id).await {
            Err(LogError::BucketDamaged { .. }) => return Ok(()),
            manifest => manifest?.cut_us,
        };

        self.pace_checks();
        self.check_conditions(id.cycle).await?;

        let current = Committed { id, cut_us, saved_us: 0 };
        let mut root = Root { current, saved: Vec::new() };
        // The manifest may belong to an unfinished cut, and then an older one has the newest state.
        let state = if cut_us > 0 { self.find_state(current).await? } else { None };
        if state != Some(id) {
            root.current.cut_us = 0;
            root.saved.extend(state.map(|id| Committed { id, ..current }));
        }

        self.swap_root(&root, condition).await?;
        tracing::warn!("the root of {} was written again, without its earlier states", self.url);
        if state.is_none() {
            tracing::warn!(
                "nothing can be restored from {} until the next upload has finished",
                self.url
            );
        }
        Ok(())
    }

    /// The manifest that has finished the cut of `current`, which is the oldest one with that cut's time. Returns `None`
    /// if a cycle is missing on the way back to an earlier cut, since the missing manifest may have been that one.
    async fn find_state(&self, current: Committed) -> Result<Option<ObjectId>, LogError> {
        let mut by_cycle = BTreeMap::<u64, Vec<ObjectId>>::new();
        for id in self.manifest_ids().await? {
            by_cycle.entry(id.cycle).or_default().push(id);
        }
        let mut state = current.id;
        for cycle in (1..current.id.cycle).rev() {
            let mut newest_us = None;
            for id in by_cycle.remove(&cycle).unwrap_or_default() {
                let cut_us =
                    self.cut_time(id).await.map_err(|error| self.unreadable(id, &error))?;
                if cut_us == Some(current.cut_us) {
                    state = id;
                }
                newest_us = newest_us.max(cut_us);
            }
            match newest_us {
                None => return Ok(None),
                Some(cut_us) if cut_us < current.cut_us => break,
                Some(_) => {}
            }
        }
        Ok(Some(state))
    }

    /// The time of a manifest's cut. `None` for the probe of `client.rs`, which is only named like a manifest.
    pub(super) async fn cut_time(&self, id: ObjectId) -> Result<Option<u64>, LogError> {
        let bytes = self.get(ObjectKey::Manifest(id), None).await?;
        if bytes.starts_with(CHECK_TEXT) {
            return Ok(None);
        }
        Ok(Some(Manifest::decode(&self.url, id, &bytes)?.cut_us))
    }

    fn unreadable(&self, id: ObjectId, error: &LogError) -> LogError {
        let reason = format!(
            "the takeover needs {}/{} to find the backup's last state, but can't read it ({error}): make it readable \
             and take over again; to go on without that state, delete this object first, which loses no record of \
             this server",
            self.url,
            ObjectKey::Manifest(id)
        );
        LogError::BucketRejected { reason }
    }

    /// A manifest of a later cycle than the `confirmed` one, which this server hasn't tried to commit.
    async fn newer_manifest(
        &self,
        own: &BucketState,
        confirmed: ObjectId,
    ) -> Result<Option<ObjectKey>, LogError> {
        for id in self.manifest_ids().await? {
            let key = ObjectKey::Manifest(id);
            if id.cycle > confirmed.cycle
                && !own.names(id)
                && !self.get(key, None).await?.starts_with(CHECK_TEXT)
            {
                return Ok(Some(key));
            }
        }
        Ok(None)
    }
}
