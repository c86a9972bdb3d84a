//! `GET /v1/servers`: the nodes of the log, and their advertised addresses.

use axum::extract::Request;
use axum::response::Response;
use serde::Serialize;
use utoipa::ToSchema;

use super::super::context::Context;
use super::super::document::document;
use super::super::problem::Problem;
use super::super::query::Query;
use crate::service::{ServerInfo, ServerRole};

/// All servers of the log.
#[derive(Serialize, ToSchema)]
pub(in crate::server::http) struct Servers {
    /// The servers: only one, unless the log is replicated.
    servers: Vec<LogServer>,
    /// In a cluster: the name of the node that responds.
    #[serde(skip_serializing_if = "Option::is_none")]
    seen_by: Option<String>,
    /// The problems of the cluster as a whole, for people. Left out if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    problems: Vec<String>,
}

/// One server of the log.
#[derive(Serialize, ToSchema)]
pub(in crate::server::http) struct LogServer {
    /// The name of the server; `standalone` if the log isn't replicated.
    id: String,
    /// Where clients reach it over HTTP, as `HOST:PORT`.
    http_address: Option<String>,
    /// Where clients reach it over gRPC, as `HOST:PORT`; `null` if it has no gRPC.
    grpc_address: Option<String>,
    /// Whether it is the leader.
    is_leader: bool,
    /// In a cluster: its state, as the responding node sees it.
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<NodeStatus>,
}

/// The state of a node, as `cluster status` shows it.
#[derive(Serialize, ToSchema)]
pub(in crate::server::http) struct NodeStatus {
    /// `leader`, `follower` or `learner`.
    role: &'static str,
    /// Empty if it has never responded.
    version: String,
    /// The server's replication lag, if that is known.
    lag_records: Option<u64>,
    /// The server's disk usage at the last contact.
    disk_percent: Option<u8>,
    /// The server's problem, if it has one, for people.
    problem: Option<String>,
}

impl From<ServerInfo> for LogServer {
    fn from(server: ServerInfo) -> LogServer {
        LogServer {
            is_leader: server.role == ServerRole::Leader,
            id: server.name,
            http_address: server.http_address,
            grpc_address: server.grpc_address,
            status: Some(NodeStatus {
                role: server.role.as_str(),
                version: server.version,
                lag_records: server.lag_records,
                disk_percent: server.disk_percent,
                problem: server.problem,
            }),
        }
    }
}

/// List the servers of the log
#[utoipa::path(
    method(get, head),
    path = "/v1/servers",
    tag = "log",
    responses(
        (status = 200, description = "All servers", body = Servers, content_type = "application/json"),
        (status = 400, description = "The query has a parameter, but none are supported"),
    ),
)]
pub(super) async fn servers(context: Context, request: Request) -> Result<Response, Problem> {
    Query::of(&request, &[])?;
    let app = &context.app;
    let mut seen_by = None;
    let mut problems = Vec::new();
    let servers = match app.logs.cluster() {
        Some(cluster) => {
            seen_by = Some(cluster.seen_by);
            problems = cluster.problems;
            cluster.servers.into_iter().map(LogServer::from).collect()
        }
        // The cluster's servers aren't known yet.
        None if app.logs.is_replicated() => Vec::new(),
        None => vec![LogServer {
            id: "standalone".to_owned(),
            http_address: app.addresses.http.clone(),
            grpc_address: app.addresses.grpc.clone(),
            is_leader: true,
            status: None,
        }],
    };
    Ok(document(&Servers { servers, seen_by, problems })?)
}
