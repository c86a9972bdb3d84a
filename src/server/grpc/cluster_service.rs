//! The methods of `log.v1.Cluster`.

use std::sync::Arc;

use tonic::{Code, Request, Response, Status};

use super::status::{invalid, status, with_code};
use crate::service::{ClusterChange, CommitLog, TAKES_NO_PART};
use crate::wire::v1;
use crate::wire::v1::cluster_server::{Cluster, ClusterServer};

/// Implements the methods, over a log.
pub(super) struct ClusterService<L> {
    log: Arc<L>,
}

impl<L: CommitLog> ClusterService<L> {
    pub(super) fn server(log: Arc<L>) -> ClusterServer<ClusterService<L>> {
        ClusterServer::new(ClusterService { log })
    }
}

#[tonic::async_trait]
impl<L: CommitLog> Cluster for ClusterService<L> {
    async fn get_cluster(
        &self,
        _: Request<v1::GetClusterRequest>,
    ) -> Result<Response<v1::GetClusterResponse>, Status> {
        let not_replicated = || {
            let message = "the log isn't replicated: only this server has it";
            with_code(Code::FailedPrecondition, "no_cluster", message, "`GetLog` describes it")
        };
        if let Some(starting) = self.log.starting() {
            return Err(status(&starting));
        }
        let cluster = self.log.cluster().ok_or_else(not_replicated)?;
        Ok(Response::new(cluster.into()))
    }

    async fn change_cluster(
        &self,
        request: Request<v1::ChangeClusterRequest>,
    ) -> Result<Response<v1::ChangeClusterResponse>, Status> {
        let change = request.into_inner().change.map(ClusterChange::from);
        let change = change.ok_or_else(|| {
            invalid("missing_change", "the request has no change", "set one of its fields")
        })?;
        // Clients fail over to another node after this status.
        if let Some(refusal) = self.log.info().refusal.filter(|error| error.code() == TAKES_NO_PART)
        {
            return Err(status(&refusal));
        }
        let changed = self.log.change_cluster(change).await;
        changed.map_err(|reason| {
            let hint = "`GetCluster` shows the nodes and their problems";
            with_code(Code::FailedPrecondition, "change_refused", &reason, hint)
        })?;
        Ok(Response::new(v1::ChangeClusterResponse {}))
    }
}
