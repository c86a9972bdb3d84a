//! A connection to one server, and the choice between its services `Log` and `Logs`.

use hyper::Uri;
use tonic::service::interceptor::InterceptedService;
use tonic::{IntoRequest, Request, Response, Status, Streaming};

use super::token::CallHeaders;
use crate::log::{LogId, LogName};
use crate::wire::channel::Channel;
use crate::wire::v1::cluster_client::ClusterClient;
use crate::wire::v1::log_client::LogClient;
use crate::wire::v1::logs_client::LogsClient;
use crate::wire::{LOG_ID, LOG_NAME, v1};

type CallChannel = InterceptedService<Channel, CallHeaders>;

/// The methods of the log, over one connection.
pub(crate) type LogCalls = LogClient<CallChannel>;

/// A connection to one server, with its methods. Each call carries the token and the caller's trace.
#[derive(Clone, Debug)]
pub(super) struct Connection {
    pub(super) calls: LogCalls,
    pub(super) logs: LogsClient<CallChannel>,
    /// The named log that calls are for; `None` for the default log.
    pub(super) named: Option<(LogName, LogId)>,
    pub(super) cluster_calls: ClusterClient<CallChannel>,
    pub(super) server: Uri,
    pub(super) id: u64,
}

impl Connection {
    /// The name and the id of the log, for a message. Empty for the default log.
    pub(super) fn log_and_id(&self) -> (String, String) {
        self.named.as_ref().map(|(name, id)| (name.to_string(), id.to_string())).unwrap_or_default()
    }

    fn with_log<T>(&self, request: impl IntoRequest<T>) -> Request<T> {
        let mut request = request.into_request();
        if self.named.is_some() {
            let (name, id) = self.log_and_id();
            // The name and the id are plain ASCII.
            let values = [name, id].into_iter().flat_map(|text| text.try_into());
            for (key, value) in [LOG_NAME, LOG_ID].into_iter().zip(values) {
                request.metadata_mut().insert(key, value);
            }
        }
        request
    }

    pub(super) async fn produce_batch(
        mut self,
        request: impl IntoRequest<v1::ProduceBatchRequest>,
    ) -> Result<Response<v1::ProduceBatchResponse>, Status> {
        let request = self.with_log(request);
        self.logs.produce_batch(request).await
    }

    pub(super) async fn consume(
        mut self,
        request: impl IntoRequest<v1::ConsumeRequest>,
    ) -> Result<Response<v1::ConsumeResponse>, Status> {
        let request = self.with_log(request);
        match self.named.is_some() {
            true => self.logs.consume(request).await,
            false => self.calls.consume(request).await,
        }
    }

    pub(super) async fn consume_batch(
        mut self,
        request: impl IntoRequest<v1::ConsumeBatchRequest>,
    ) -> Result<Response<Streaming<v1::ConsumeBatchResponse>>, Status> {
        let request = self.with_log(request);
        match self.named.is_some() {
            true => self.logs.consume_batch(request).await,
            false => self.calls.consume_batch(request).await,
        }
    }

    pub(super) async fn get_log(
        mut self,
        request: impl IntoRequest<v1::GetLogRequest>,
    ) -> Result<Response<v1::GetLogResponse>, Status> {
        let request = self.with_log(request);
        match self.named.is_some() {
            true => self.logs.get_log(request).await,
            false => self.calls.get_log(request).await,
        }
    }
}
