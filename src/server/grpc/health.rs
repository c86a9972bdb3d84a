//! `grpc.health.v1.Health`: a log is `SERVING` while it is ready for requests and the server isn't stopping.

use std::pin::Pin;
use std::sync::Arc;

use futures_util::{Stream, StreamExt, stream};
use tonic::server::NamedService;
use tonic::{Request, Response, Status};
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_server::Health;
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};

use super::long_calls::LongCall;
use super::status::status;
use crate::server::Shutdown;
use crate::service::{LogRegistry, ServiceError};
use crate::wire::v1::log_server::LogServer;
use crate::wire::v1::logs_server::LogsServer;

/// Implements the health service for one log.
#[derive(Clone)]
pub(super) struct HealthService {
    pub(super) logs: Arc<LogRegistry>,
    pub(super) shutdown: Shutdown,
}

impl HealthService {
    /// The status of a service by its name; the empty name is the whole server. `None` if there is no such service.
    fn status_of(&self, service: &str) -> Option<ServingStatus> {
        let is_known = service.is_empty()
            || [LogServer::<()>::NAME, LogsServer::<()>::NAME].contains(&service);
        let is_ready = !self.shutdown.is_requested() && self.logs.unready().is_none();
        let status = if is_ready { ServingStatus::Serving } else { ServingStatus::NotServing };
        is_known.then_some(status)
    }

    /// Waits for the next change of the status. `None` once the client knows that the server stops.
    async fn status_after(&mut self, last_sent: ServingStatus) -> Option<ServingStatus> {
        let logs = &self.logs;
        let readiness = |is_ready| async move {
            logs.opened().await.backend.wait_for_readiness(is_ready).await
        };
        match last_sent {
            ServingStatus::Serving => {
                tokio::select! {
                    () = self.shutdown.requested() => {}
                    () = readiness(false) => {}
                }
                Some(ServingStatus::NotServing)
            }
            ServingStatus::NotServing if !self.shutdown.is_requested() => {
                tokio::select! {
                    () = self.shutdown.requested() => None,
                    () = readiness(true) => Some(ServingStatus::Serving),
                }
            }
            // The service is unknown, and stays so.
            _ => {
                self.shutdown.requested().await;
                None
            }
        }
    }
}

fn response(status: ServingStatus) -> HealthCheckResponse {
    HealthCheckResponse { status: status.into() }
}

#[tonic::async_trait]
impl Health for HealthService {
    type WatchStream = Pin<Box<dyn Stream<Item = Result<HealthCheckResponse, Status>> + Send>>;

    async fn check(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        let service = request.into_inner().service;
        let unknown = || Status::not_found(format!("there is no service `{service}`"));
        self.status_of(&service).map(|status| Response::new(response(status))).ok_or_else(unknown)
    }

    /// Sends the status now and after each change, until the server stops.
    async fn watch(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let long = LongCall::of(&request)?;
        let now = self.status_of(&request.into_inner().service);
        let first = now.unwrap_or(ServingStatus::ServiceUnknown);
        let changes = stream::unfold(Some((self.clone(), first)), |watch| async move {
            let (mut service, last_sent) = watch?;
            match service.status_after(last_sent).await {
                Some(status) => Some((Ok(response(status)), Some((service, status)))),
                None => Some((Err(status(&ServiceError::closed())), None)),
            }
        });
        let statuses = stream::iter([Ok(response(first))]).chain(changes);
        Ok(Response::new(Box::pin(long.track(statuses))))
    }
}
