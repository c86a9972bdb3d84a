//! The check and the steps of restoring topics, which `log/copies/restore` explains. Each can safely be retried.

use super::attempt::AttemptFailure;
use super::connection::Connection;
use super::{Client, ClientError};
use crate::error::StableCode;
use crate::log::copies::restore::{RestoredLog, Swap};
use crate::log::{LogId, LogName, Offset};
use crate::wire::v1;

impl Client {
    /// Makes the checks of [`Client::begin_restore`] as if the topics' names were free, and changes nothing.
    pub(crate) async fn check_restore(
        &self,
        logs: &[RestoredLog],
        accept_loss: bool,
    ) -> Result<v1::CheckRestoreResponse, ClientError> {
        let request = &v1::RestoreRequest { accept_loss, ..v1::RestoreRequest::of(logs) };
        let call = |mut connection: Connection| async move {
            connection.logs.check_restore(request.clone()).await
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
            connection.logs.begin_restore(request.clone()).await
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
            connection.logs.append_to_restore(chunk.clone()).await
        };
        match self.unbound().call_with_retries(call).await {
            Ok(_) => Ok(Offset(chunk.end_offset)),
            Err(ClientError::Refused(refusal))
                if refusal.stable_code() == StableCode::OffsetMismatch =>
            {
                refusal.number("next").map(Offset).ok_or(ClientError::Refused(refusal))
            }
            Err(error) => Err(error),
        }
    }

    pub(crate) async fn publish_restore(&self, logs: &[RestoredLog]) -> Result<(), ClientError> {
        let call = |mut connection: Connection| async move {
            connection.logs.publish_restore(v1::RestoreRequest::of(logs)).await
        };
        self.unbound().call_with_retries(call).await.map(drop)
    }

    pub(crate) async fn replace_topics(&self, swap: &Swap) -> Result<(), ClientError> {
        let request = &v1::ReplaceTopicsRequest::of(swap);
        let call = |mut connection: Connection| async move {
            connection.logs.replace_topics(request.clone()).await
        };
        self.unbound().call_with_retries(call).await.map(drop)
    }

    /// Drops the staged logs of topics. An id has to be that of the topic's first staged log.
    pub(crate) async fn cancel_restore(
        &self,
        topics: &[(LogName, Option<LogId>)],
    ) -> Result<(), ClientError> {
        let request = &v1::CancelRestoreRequest::of(topics);
        let call = |mut connection: Connection| async move {
            connection.logs.cancel_restore(request.clone()).await
        };
        self.unbound().call_with_retries(call).await.map(drop)
    }
}
