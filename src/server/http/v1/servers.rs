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
    /// One, unless the log is replicated.
    servers: Vec<LogServer>,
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
}

impl From<ServerInfo> for LogServer {
    fn from(server: ServerInfo) -> LogServer {
        LogServer {
            is_leader: server.role == ServerRole::Leader,
            id: server.name,
            http_address: server.http_address,
            grpc_address: server.grpc_address,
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
pub(super) async fn servers(
    Context { app, .. }: Context,
    request: Request,
) -> Result<Response, Problem> {
    Query::of(&request, &[])?;
    let servers = match app.logs.cluster() {
        Some(cluster) => cluster.servers.into_iter().map(LogServer::from).collect(),
        // They aren't known yet.
        None if app.logs.is_replicated() => Vec::new(),
        None => vec![LogServer {
            id: "standalone".to_owned(),
            http_address: app.addresses.http.clone(),
            grpc_address: app.addresses.grpc.clone(),
            is_leader: true,
        }],
    };
    Ok(document(&Servers { servers })?)
}
