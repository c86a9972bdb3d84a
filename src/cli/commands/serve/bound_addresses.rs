//! The addresses that a server listens on, and their announcement.

use std::fmt;
use std::io::{self, Write};
use std::path::Path;
use std::time::Duration;

use serde::Serialize;
use serde_json::json;
use tokio::net::TcpListener;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::embedding::ReadyAddresses;
use super::listen_args::Ports;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::{Failure, failed};
use crate::cli::reporting::output::print_json;
use crate::cli::reporting::streams::{flush_stderr, is_stdout_full};
use crate::cli::system::running_server::RunningServer;
use crate::service::health::HealthState;

const STDOUT_RETRY: Duration = Duration::from_millis(100);

/// The addresses, with the ports that the system chose for port 0.
#[derive(Serialize)]
pub(super) struct BoundAddresses {
    http: String,
    grpc: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    external_grpc: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    kafka: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    external_kafka: Option<String>,
    #[serde(rename = "health")]
    probes: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    peers: Option<String>,
    /// The URL of the schema registry.
    #[serde(skip_serializing_if = "Option::is_none")]
    registry: Option<String>,
}

impl BoundAddresses {
    pub(super) fn of(ports: &Ports, health_state: &HealthState) -> Result<BoundAddresses, Failure> {
        let address = |listener: Option<&TcpListener>| {
            let address = listener.map(TcpListener::local_addr).transpose();
            let address = address.map_err(|error| failed("find out the port", &error));
            address.map(|address| address.map(|address| address.to_string()))
        };
        let http = address(ports.clients.http.as_ref())?.unwrap_or_default();
        let scheme = if health_state.tls.is_some() { "https" } else { "http" };
        Ok(BoundAddresses {
            registry: health_state.has_registry.then(|| format!("{scheme}://{http}")),
            http,
            grpc: address(ports.clients.grpc.as_ref())?.unwrap_or_default(),
            external_grpc: address(ports.external_grpc.as_ref())?,
            kafka: address(ports.kafka.first().map(|(listener, _)| listener))?,
            external_kafka: address(ports.kafka.get(1).map(|(listener, _)| listener))?,
            probes: address(ports.probes.as_ref())?,
            peers: address(ports.peers.as_ref())?,
        })
    }

    pub(super) fn for_clients(&self) -> ReadyAddresses {
        ReadyAddresses {
            grpc: self.grpc.clone(),
            kafka: self.kafka.clone().unwrap_or_default(),
            registry: self.registry.clone(),
        }
    }

    /// Lets commands on the server's directory find its address. Only a hint depends on that, so it may fail.
    pub(super) fn publish(&self, dir: &Path, is_protected: bool) {
        let Ok(grpc) = self.grpc.parse() else { return };
        if let Err(error) = (RunningServer { grpc, is_protected }).publish(dir) {
            tracing::debug!(%error, "commands on the directory can't find this server's address");
        }
    }

    /// Prints that the server is ready, and its addresses. Clients don't depend on that line, so the server goes on if
    /// standard output is closed, or is a file on a full disk.
    pub(super) async fn announce(&self, context: &Context, out: &mut impl Write) {
        // Whoever has read this line also finds the warnings of the start.
        let _ = spawn_blocking(flush_stderr).await;
        // A write that blocks would keep a signal from stopping the server.
        while is_stdout_full() {
            sleep(STDOUT_RETRY).await;
        }

        let dir = context.dir.display();
        let printed = if context.is_json() {
            let mut ready = json!(self);
            ready["dir"] = dir.to_string().into();
            print_json(out, &ready)
        } else {
            writeln!(out, "serving {dir}: {self}").and_then(|()| out.flush())
        };

        if let Err(error) = printed
            && error.kind() != io::ErrorKind::BrokenPipe
        {
            tracing::warn!(%error, "can't write to standard output; serving {dir}: {self}");
        }
    }
}

impl fmt::Display for BoundAddresses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "http on {}, grpc on {}", self.http, self.grpc)?;
        let others = [
            ("external grpc", &self.external_grpc),
            ("kafka", &self.kafka),
            ("external kafka", &self.external_kafka),
            ("health", &self.probes),
            ("peers", &self.peers),
            ("registry", &self.registry),
        ];
        for (name, address) in others {
            address.iter().try_for_each(|address| write!(f, ", {name} on {address}"))?;
        }
        Ok(())
    }
}
