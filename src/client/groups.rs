//! Consumer groups: lists, describes, resets and deletes them.

use tonic::{Code, Status};

use super::connection::Connection;
use super::{Client, ClientError};
use crate::log::{GroupReset, GroupStatus, GroupSummary, LogName, ResetOptions, ResetTo};
use crate::service::UPGRADE_NEEDED;
use crate::wire::status::with_code;
use crate::wire::v1::{self, reset_group_request::To};

impl Client {
    /// Lists the consumer groups that this client may use, sorted by name.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with `catalog_damaged` or `upgrade_needed`; or no response in time.
    pub async fn list_groups(&self) -> Result<Vec<GroupSummary>, ClientError> {
        let client = self.unbound();
        let mut groups = Vec::new();
        let mut after = String::new();
        loop {
            let call = |mut connection: Connection| {
                let request = v1::ListGroupsRequest { after: after.clone(), limit: 0 };
                async move { connection.logs.list_groups(request).await.map_err(explain) }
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
    pub async fn describe_group(&self, name: &str) -> Result<GroupStatus, ClientError> {
        let call = |mut connection: Connection| async move {
            let request = v1::GetGroupRequest { group: name.to_owned() };
            connection.logs.get_group(request).await.map_err(explain)
        };
        Ok(self.unbound().call_with_retries(call).await?.into())
    }

    /// Moves a group's offsets in all partitions of a topic, atomically. Creates the group if need be.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with `group_active`, `bad_group` or `no_such_topic`. After a timeout or a lost connection
    /// it may be reset.
    pub async fn reset_group(
        &self,
        name: &str,
        topic: &LogName,
        options: ResetOptions,
    ) -> Result<GroupReset, ClientError> {
        let ResetOptions { to, dry_run, force } = options;
        let to = Some(match to {
            ResetTo::Start => To::Start(true),
            ResetTo::End => To::End(true),
            ResetTo::Time(timestamp_us) => To::TimestampUs(timestamp_us),
        });
        let call = |mut connection: Connection| async move {
            let group = name.to_owned();
            let topic = topic.to_string();
            let request = v1::ResetGroupRequest { group, topic, to, dry_run, force };
            connection.logs.reset_group(request).await.map_err(explain)
        };
        Ok(self.unbound().call_with_retries(call).await?.into())
    }

    /// Deletes a group's offsets, atomically. With `force`, its members are removed instead of being an error.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with `no_such_group` or `group_active`. After a timeout or a lost connection it may be
    /// deleted.
    pub async fn delete_group(&self, name: &str, force: bool) -> Result<(), ClientError> {
        let call = |mut connection: Connection| async move {
            let request = v1::DeleteGroupRequest { group: name.to_owned(), force };
            connection.logs.delete_group(request).await.map_err(explain)
        };
        self.unbound().change(call, |refusal| refusal.code == "no_such_group").await.map(drop)
    }
}

fn explain(status: Status) -> Status {
    if status.code() != Code::Unimplemented {
        return status;
    }
    let hint = "upgrade it, or use an admin client of Kafka";
    with_code(
        Code::FailedPrecondition,
        UPGRADE_NEEDED,
        "the server is older than 0.1.2, and has no methods for groups",
        hint,
    )
}
