//! The check and the steps of restoring topics, which `log/copies/restore` explains. Each can safely be retried.

use tonic::{Code, Status};

use super::attempt::AttemptFailure;
use super::connection::Connection;
use super::{Client, ClientError};
use crate::log::copies::restore::{RestoredLog, Swap};
use crate::log::{LogId, LogName, Offset};
use crate::service::UPGRADE_NEEDED;
use crate::wire::status::with_code;
use crate::wire::{extended, v1};

const CANT_REPLACE: &str = "the server can't replace topics, which needs version 0.1.7";

impl Client {
    /// Makes the checks of [`Client::begin_restore`] as if the topics' names were free, and changes nothing.
    pub(crate) async fn check_restore(
        &self,
        logs: &[RestoredLog],
        accept_loss: bool,
    ) -> Result<extended::CheckRestoreResponse, ClientError> {
        let request = &v1::RestoreRequest { accept_loss, ..v1::RestoreRequest::of(logs) };
        let too_old = "the server can't check a restore beforehand, which needs version 0.1.6";
        let is_replacement = logs.iter().any(|log| log.entry.is_replacement);
        let call = |mut connection: Connection| async move {
            let checked = connection.logs.check_restore(request.clone()).await;
            checked.map_err(|status| {
                // Version 0.1.6 doesn't know the mark of a replacement, and rejects the entry as malformed.
                if is_replacement && status.message().contains("entry of a log can't be read") {
                    return upgrade_needed(CANT_REPLACE);
                }
                explain_with(status, too_old)
            })
        };
        self.unbound().call_with_retries(call).await
    }

    /// The names of the nodes of the server's cluster. A standalone server has none.
    pub(crate) async fn node_names(&self) -> Result<Vec<String>, ClientError> {
        let call = |mut connection: Connection| async move {
            connection.calls.get_servers(v1::GetServersRequest {}).await
        };
        let listed: v1::GetServersResponse = self.unbound().call_with_retries(call).await?;
        let nodes = if listed.cluster_id == 0 { Vec::new() } else { listed.servers };
        Ok(nodes.into_iter().map(|node| node.id).collect())
    }

    /// Stages the logs, and gives them their new ids. Returns the server's own size limit.
    pub(crate) async fn begin_restore(
        &self,
        logs: &mut [RestoredLog],
        accept_loss: bool,
    ) -> Result<Option<u64>, ClientError> {
        let run = LogId::random().0;
        logs.iter_mut().for_each(|log| log.entry.restore_run = run);
        let request = &v1::RestoreRequest { accept_loss, ..v1::RestoreRequest::of(logs) };
        let call = |mut connection: Connection| async move {
            connection.logs.begin_restore(request.clone()).await.map_err(explain)
        };
        let begun = self.unbound().call_with_retries(call).await?;
        let invalid = || self.error(AttemptFailure::Protocol("a log has no valid id".to_owned()));
        for (number, log) in logs.iter_mut().enumerate() {
            log.entry.id =
                begun.log_ids.get(number).and_then(|id| LogId::parse(id)).ok_or_else(invalid)?;
        }
        Ok(begun.retain_bytes)
    }

    /// Sends a chunk, and returns where its log ends. That is before the chunk's end if a standalone server has lost
    /// unsynced records.
    pub(crate) async fn append_to_restore(
        &self,
        chunk: &v1::RestoreChunk,
    ) -> Result<Offset, ClientError> {
        let call = |mut connection: Connection| async move {
            connection.logs.append_to_restore(chunk.clone()).await.map_err(explain)
        };
        match self.unbound().call_with_retries(call).await {
            Ok(_) => Ok(Offset(chunk.end_offset)),
            Err(ClientError::Refused(refusal)) if refusal.code == "offset_mismatch" => {
                refusal.number("next").map(Offset).ok_or(ClientError::Refused(refusal))
            }
            Err(error) => Err(error),
        }
    }

    pub(crate) async fn publish_restore(&self, logs: &[RestoredLog]) -> Result<(), ClientError> {
        let call = |mut connection: Connection| async move {
            connection.logs.publish_restore(v1::RestoreRequest::of(logs)).await.map_err(explain)
        };
        self.unbound().call_with_retries(call).await.map(drop)
    }

    pub(crate) async fn replace_topics(&self, swap: &Swap) -> Result<(), ClientError> {
        let request = &extended::ReplaceTopicsRequest::of(swap);
        let call = |mut connection: Connection| async move {
            let replaced = connection.logs.replace_topics(request.clone()).await;
            replaced.map_err(|status| explain_with(status, CANT_REPLACE))
        };
        self.unbound().call_with_retries(call).await.map(drop)
    }

    /// Drops the staged logs of topics. An id has to be that of the topic's first staged log.
    pub(crate) async fn cancel_restore(
        &self,
        topics: &[(LogName, Option<LogId>)],
    ) -> Result<(), ClientError> {
        let request = &extended::CancelRestoreRequest::of(topics);
        let too_old = "the server can't cancel a restore, which needs version 0.1.7";
        let call = |mut connection: Connection| async move {
            let cancelled = connection.logs.cancel_restore(request.clone()).await;
            cancelled.map_err(|status| explain_with(status, too_old))
        };
        self.unbound().call_with_retries(call).await.map(drop)
    }
}

/// Says what it means if a server lacks these methods.
fn explain(status: Status) -> Status {
    explain_with(status, "the server can't restore topics, which needs version 0.1.5")
}

fn explain_with(status: Status, message: &str) -> Status {
    if status.code() != Code::Unimplemented {
        return status;
    }
    upgrade_needed(message)
}

fn upgrade_needed(message: &str) -> Status {
    with_code(Code::FailedPrecondition, UPGRADE_NEEDED, message, "upgrade it")
}
