//! Writes a missing or damaged root again, from the manifest that a server has confirmed. Only a takeover does this.
//!
//! The root was what fenced older writers. Without it, the manifests have to show that no other server has followed.

use super::client::Bucket;
use super::conditions::CHECK_TEXT;
use super::states;
use super::store::Condition;
use crate::log::bucket::{Committed, Key, Root};
use crate::log::{BucketState, LogError, ObjectId};

impl Bucket {
    /// Does nothing if the root is sound, or if the bucket lacks the confirmed manifest of `own`.
    pub(crate) async fn rewrite_lost_root(&self, own: &BucketState) -> Result<(), LogError> {
        let Some(id) = own.confirmed else { return Ok(()) };
        let condition = match self.find(Key::Root, None).await? {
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
        self.check_conditions(id.cycle).await?;
        let current = Committed { id, cut_us, saved_us: 0 };
        let mut root = Root { current, saved: Vec::new() };
        // The manifest may belong to an unfinished cut, and then an older one has the newest state.
        let state = if cut_us > 0 { states::choose(self, &root, None).await? } else { id };
        if state != id {
            root.current.cut_us = 0;
            root.saved.push(Committed { id: state, ..current });
        }
        self.swap_root(&root, condition).await?;
        tracing::warn!("the root of {} was written again, without its earlier states", self.url);
        Ok(())
    }

    /// A manifest of a later cycle than the `confirmed` one, which this server hasn't tried to commit.
    async fn newer_manifest(
        &self,
        own: &BucketState,
        confirmed: ObjectId,
    ) -> Result<Option<Key>, LogError> {
        for (key, _) in self.list().await? {
            if let Key::Manifest(id) = key
                && id.cycle > confirmed.cycle
                && !own.names(id)
                && !self.get(key, None).await?.starts_with(CHECK_TEXT)
            {
                return Ok(Some(key));
            }
        }
        Ok(None)
    }
}
