//! The methods of `log.v1.Cluster`.

use tonic::{Request, Response, Status};

use super::log_service::LogService;
use super::status::{status, with_code};
use crate::error::StableCode;
use crate::service::ClusterChange;
use crate::wire::v1;
use crate::wire::v1::cluster_server::Cluster;

#[tonic::async_trait]
impl Cluster for LogService {
    async fn get_cluster(
        &self,
        _: Request<v1::GetClusterRequest>,
    ) -> Result<Response<v1::GetClusterResponse>, Status> {
        let not_replicated = || {
            let message = "the log isn't replicated: only this server has it";
            let hint = "`proglog info` with --server, or the method `GetLog`, describes it";
            with_code(&StableCode::NoCluster, message, hint)
        };
        let log = self.logs.default_log()?;
        let cluster = log.backend.cluster().ok_or_else(not_replicated)?;
        Ok(Response::new(cluster.into()))
    }

    async fn change_cluster(
        &self,
        request: Request<v1::ChangeClusterRequest>,
    ) -> Result<Response<v1::ChangeClusterResponse>, Status> {
        let change = request.into_inner().change.map(ClusterChange::from);
        let change = change.ok_or_else(|| {
            let hint = "set one of its fields";
            with_code(&StableCode::MissingChange, "the request has no change", hint)
        })?;
        let log = self.logs.default_log()?;
        // Clients fail over to another node after this status.
        if let Some(refusal) =
            log.info().refusal.filter(|error| error.code == StableCode::TakesNoPart)
        {
            return Err(status(&refusal));
        }
        let changed = log.backend.change_cluster(change).await;
        changed.map_err(|reason| {
            let hint = "`GetCluster` shows the nodes and their problems";
            with_code(&StableCode::ChangeRefused, &reason, hint)
        })?;
        Ok(Response::new(v1::ChangeClusterResponse {}))
    }
}
