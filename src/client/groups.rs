//! Consumer groups: lists, describes, resets and deletes them.

use super::connection::Connection;
use super::{Client, ClientError, Refusal};
use crate::error::StableCode;
use crate::log::{GroupReset, GroupStatus, GroupSummary, LogName, ResetOptions, ResetTo};
use crate::wire::v1::{self, reset_group_offsets_request::To};

impl Client {
    /// Lists the consumer groups that this client may use, sorted by name.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with `catalog_damaged`; or no response in time.
    pub(crate) async fn list_groups(&self) -> Result<Vec<GroupSummary>, ClientError> {
        let client = self.unbound();
        let mut groups = Vec::new();
        let mut after = String::new();
        loop {
            let call = |mut connection: Connection| {
                let request = v1::ListGroupsRequest { after: after.clone(), limit: 0 };
                async move { connection.logs.list_groups(request).await }
            };
            let page = client.call_with_retries(call).await?;
            groups.extend(page.groups.into_iter().map(GroupSummary::from));
            if page.next_after <= after {
                return Ok(groups);
            }
            after = page.next_after;
        }
    }

    /// Describes a consumer group, with its members and its lag in each partition.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with `no_such_group`; the errors of [`Client::list_groups`].
    pub(crate) async fn describe_group(&self, name: &str) -> Result<GroupStatus, ClientError> {
        let call = |mut connection: Connection| async move {
            let request = v1::GetGroupRequest { group: name.to_owned() };
            connection.logs.get_group(request).await
        };
        Ok(self.unbound().call_with_retries(call).await?.into())
    }

    /// Moves a group's offsets in one or all partitions of a topic, atomically. Creates the group if need be.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with `group_active`, `bad_group`, `no_such_topic` or `no_such_partition`; with
    /// `no_such_offset` for a shift. After a timeout or a lost connection it may be reset, so a shift isn't retried.
    pub(crate) async fn reset_group(
        &self,
        name: &str,
        topic: &LogName,
        options: ResetOptions,
    ) -> Result<GroupReset, ClientError> {
        let ResetOptions { to, partition, dry_run, force } = options;
        let is_idempotent = dry_run || !matches!(to, ResetTo::Shift(_));
        let to = Some(match to {
            ResetTo::Start => To::Start(true),
            ResetTo::End => To::End(true),
            ResetTo::Time(timestamp_us) => To::TimestampUs(timestamp_us),
            ResetTo::Offset(offset) => To::Offset(offset.0),
            ResetTo::Shift(n_offsets) => To::Shift(n_offsets),
        });
        let call = |mut connection: Connection| async move {
            let group = name.to_owned();
            let topic = topic.to_string();
            let request =
                v1::ResetGroupOffsetsRequest { group, topic, to, dry_run, force, partition };
            connection.logs.reset_group_offsets(request).await
        };
        let client = self.unbound();
        let reset = match is_idempotent {
            true => client.call_with_retries(call).await?,
            false => client.change_once(call).await?,
        };
        Ok(reset.into())
    }

    /// Deletes a group's offsets, atomically. With `force`, its members are removed instead of being an error.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with `no_such_group` or `group_active`. After a timeout or a lost connection it may be
    /// deleted.
    pub(crate) async fn delete_group(&self, name: &str, force: bool) -> Result<(), ClientError> {
        let call = |mut connection: Connection| async move {
            let request = v1::DeleteGroupRequest { group: name.to_owned(), force };
            connection.logs.delete_group(request).await
        };
        self.unbound()
            .change(call, |refusal| refusal.stable_code() == StableCode::NoSuchGroup)
            .await
            .map(drop)
    }

    /// Deletes a group's offsets in one topic, atomically. Its members may go on consuming other topics. With `force`,
    /// all members are removed, whatever they consume.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with `no_such_group`, `no_such_topic` or `no_such_offset`; with `group_active` if a
    /// member consumes the topic. After a timeout or a lost connection they may be deleted.
    pub(crate) async fn delete_group_offsets(
        &self,
        name: &str,
        topic: &LogName,
        force: bool,
    ) -> Result<(), ClientError> {
        let call = |mut connection: Connection| async move {
            let group = name.to_owned();
            let request = v1::DeleteGroupOffsetsRequest { group, topic: topic.to_string(), force };
            connection.logs.delete_group_offsets(request).await
        };
        let is_gone = |refusal: &Refusal| {
            matches!(refusal.stable_code(), StableCode::NoSuchGroup | StableCode::NoSuchOffset)
        };
        self.unbound().change(call, is_gone).await.map(drop)
    }
}
