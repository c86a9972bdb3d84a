//! Consumer groups: lists, describes, resets and deletes them.

use tonic::{Code, Response, Status};

use super::connection::Connection;
use super::{Client, ClientError, Refusal};
use crate::log::{GroupReset, GroupStatus, GroupSummary, LogName, ResetOptions, ResetTo};
use crate::service::UPGRADE_NEEDED;
use crate::wire::status::with_code;
use crate::wire::v1::{self, reset_group_offsets_request::To, reset_group_request};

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

    /// Moves a group's offsets in one or all partitions of a topic, atomically. Creates the group if need be.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with `group_active`, `bad_group`, `no_such_topic` or `no_such_partition`; with
    /// `no_such_offset` for a shift; with `upgrade_needed` if a server before 0.1.3 is asked for a partition, an offset
    /// or a shift. After a timeout or a lost connection it may be reset, so a shift isn't retried.
    pub async fn reset_group(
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
        let call = |connection: Connection| {
            let group = name.to_owned();
            let topic = topic.to_string();
            let request =
                v1::ResetGroupOffsetsRequest { group, topic, to, dry_run, force, partition };
            send_reset(connection, request)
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
    pub async fn delete_group(&self, name: &str, force: bool) -> Result<(), ClientError> {
        let call = |mut connection: Connection| async move {
            let request = v1::DeleteGroupRequest { group: name.to_owned(), force };
            connection.logs.delete_group(request).await.map_err(explain)
        };
        self.unbound().change(call, |refusal| refusal.code == "no_such_group").await.map(drop)
    }

    /// Deletes a group's offsets in one topic, atomically. Its members may go on consuming other topics. With `force`,
    /// all members are removed, whatever they consume.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with `no_such_group`, `no_such_topic` or `no_such_offset`; with `group_active` if a
    /// member consumes the topic; with `upgrade_needed` from a server before 0.1.3. After a timeout or a lost
    /// connection they may be deleted.
    pub async fn delete_group_offsets(
        &self,
        name: &str,
        topic: &LogName,
        force: bool,
    ) -> Result<(), ClientError> {
        let call = |mut connection: Connection| async move {
            let group = name.to_owned();
            let request = v1::DeleteGroupOffsetsRequest { group, topic: topic.to_string(), force };
            let deleted = connection.logs.delete_group_offsets(request).await;
            deleted.map_err(|status| {
                too_old(status, "0.1.3, and can't delete a group's offsets in only one topic")
            })
        };
        let is_gone =
            |refusal: &Refusal| matches!(&*refusal.code, "no_such_group" | "no_such_offset");
        self.unbound().change(call, is_gone).await.map(drop)
    }
}

/// Calls `ResetGroup` if that can express the request, because version 0.1.2 has no other method.
async fn send_reset(
    mut connection: Connection,
    request: v1::ResetGroupOffsetsRequest,
) -> Result<Response<v1::ResetGroupResponse>, Status> {
    let to = match request.to.filter(|_| request.partition.is_none()) {
        Some(To::Start(is_set)) => reset_group_request::To::Start(is_set),
        Some(To::End(is_set)) => reset_group_request::To::End(is_set),
        Some(To::TimestampUs(timestamp_us)) => reset_group_request::To::TimestampUs(timestamp_us),
        Some(To::Offset(_) | To::Shift(_)) | None => {
            let lack =
                "0.1.3, and can't reset a group in one partition, to an offset, or by +N or -N";
            let reset = connection.logs.reset_group_offsets(request).await;
            return reset.map_err(|status| too_old(status, lack));
        }
    };
    let v1::ResetGroupOffsetsRequest { group, topic, dry_run, force, .. } = request;
    let request = v1::ResetGroupRequest { group, topic, to: Some(to), dry_run, force };
    connection.logs.reset_group(request).await.map_err(explain)
}

fn explain(status: Status) -> Status {
    too_old(status, "0.1.2, and has no methods for groups")
}

/// Says what it means if the server lacks a method. `version_and_lack` ends the message.
fn too_old(status: Status, version_and_lack: &str) -> Status {
    if status.code() != Code::Unimplemented {
        return status;
    }
    let message = format!("the server is older than {version_and_lack}");
    let hint = "upgrade it, or use an admin client of Kafka";
    with_code(Code::FailedPrecondition, UPGRADE_NEEDED, &message, hint)
}
