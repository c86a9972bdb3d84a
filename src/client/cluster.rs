//! Cluster status and administration calls.

use super::backoff::Backoff;
use super::connection::Connection;
use super::{Client, ClientError};
use crate::service::{ClusterChange, ClusterInfo};
use crate::text::rollback_status::RollbackStatus;
use crate::text::scrub_status::ScrubStatus;
use crate::text::time::display_time;
use crate::wire::v1;

impl From<&v1::ServerHealth> for ScrubStatus {
    fn from(health: &v1::ServerHealth) -> ScrubStatus {
        ScrubStatus {
            interval_seconds: health.scrub_interval_seconds,
            completed_time: health.scrub_completed_us.map(display_time),
            damaged_files: health.n_damaged_files,
        }
    }
}

impl Client {
    /// Returns the cluster's members, as the responding node sees them.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the code `no_cluster` if the log isn't replicated; or a timeout.
    pub(crate) async fn cluster(&self) -> Result<ClusterInfo, ClientError> {
        let call = |mut connection: Connection| async move {
            connection.cluster_calls.get_cluster(v1::GetClusterRequest {}).await
        };
        self.call_with_retries(call).await.map(ClusterInfo::from)
    }

    /// Asks whether a rollback to the previous release is possible.
    pub(crate) async fn rollback_status(&self) -> Result<RollbackStatus, ClientError> {
        let call = |mut connection: Connection| async move {
            connection.logs.get_rollback(v1::GetRollbackRequest {}).await
        };
        let response = self.call_with_retries(call).await?;
        Ok(RollbackStatus {
            unconfirmed: false,
            version: response.version,
            possible: response.obstacles.is_empty(),
            obstacles: response.obstacles,
            new_formats: Some(response.new_formats),
        })
    }

    /// Asks for the scrub, the damage and the safeguards.
    pub(crate) async fn health_report(&self) -> Result<v1::GetHealthResponse, ClientError> {
        let call = |mut connection: Connection| async move {
            connection.logs.get_health(v1::GetHealthRequest {}).await
        };
        self.call_with_retries(call).await
    }

    /// Changes the cluster's membership, or transfers leadership.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the code `change_refused`, and the reason in its message; or a timeout.
    pub(crate) async fn change_cluster(&self, change: ClusterChange) -> Result<(), ClientError> {
        let request = v1::ChangeClusterRequest { change: Some(change.into()) };
        let call = |mut connection: Connection| {
            let request = request.clone();
            async move { connection.cluster_calls.change_cluster(request).await }
        };
        let mut backoff = Backoff::new(&self.shared.config.retry);
        loop {
            match self.attempt(call).await {
                Ok(_) => return Ok(()),
                // Changes aren't idempotent, so one that may have taken effect isn't retried.
                Err(failed) if failed.is_indeterminate() => return Err(self.error(failed)),
                Err(failed) => self.back_off(&mut backoff, failed).await?,
            }
        }
    }
}
