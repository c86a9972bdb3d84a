//! Flags for the addresses of a server: where it listens, and where clients are told to reach it.

use clap::Args;
use tokio::net::TcpListener;

use super::address::{ListenAddress, parse_advertised};
use super::binder::Binder;
use super::interface::{Exposure, Interface};
use crate::cli::reporting::failure::Failure;
use crate::server::kafka::Endpoint;
use crate::server::{Listeners, Server, reachable};

/// The addresses.
#[derive(Args, Clone, Debug)]
pub(super) struct ListenArgs {
    /// Where HTTP listens; port 0 takes any free one
    #[arg(long, env = "PROGLOG_HTTP_ADDR", value_name = "HOST:PORT")]
    #[arg(default_value = "127.0.0.1:8080", value_parser = ListenAddress::parse)]
    pub(super) http_addr: ListenAddress,

    /// Where gRPC listens; port 0 takes any free one
    #[arg(long, env = "PROGLOG_GRPC_ADDR", value_name = "HOST:PORT")]
    #[arg(default_value = "127.0.0.1:8400", value_parser = ListenAddress::parse)]
    grpc_addr: ListenAddress,

    /// A second gRPC port, whose clients are told the addresses of --advertise-external-grpc
    #[arg(long, env = "PROGLOG_EXTERNAL_GRPC_ADDR", value_name = "HOST:PORT")]
    #[arg(value_parser = ListenAddress::parse, requires = "advertise_external_grpc")]
    #[arg(help_heading = "Addresses for clients behind NAT or a load balancer")]
    external_grpc_addr: Option<ListenAddress>,

    /// An extra port for probes and /metrics, which anyone can read without TLS or a login
    // The port serves no records. Its probes are served until the log is closed.
    #[arg(long, env = "PROGLOG_HEALTH_ADDR", value_name = "HOST:PORT")]
    #[arg(value_parser = ListenAddress::parse)]
    health_addr: Option<ListenAddress>,

    /// Where clients reach HTTP [default: --http-addr, with this machine's name for 0.0.0.0]
    #[arg(long, env = "PROGLOG_ADVERTISE_HTTP", value_name = "HOST:PORT")]
    #[arg(value_parser = parse_advertised)]
    #[arg(help_heading = "Addresses for clients behind NAT or a load balancer")]
    advertise_http: Option<String>,

    /// Where clients reach gRPC [default: --grpc-addr, with this machine's name for 0.0.0.0]
    #[arg(long, env = "PROGLOG_ADVERTISE_GRPC", value_name = "HOST:PORT")]
    #[arg(value_parser = parse_advertised)]
    #[arg(help_heading = "Addresses for clients behind NAT or a load balancer")]
    advertise_grpc: Option<String>,

    /// Where clients reach --external-grpc-addr, such as log-0.example.com:8400
    #[arg(long, env = "PROGLOG_ADVERTISE_EXTERNAL_GRPC", value_name = "HOST:PORT")]
    #[arg(value_parser = parse_advertised, requires = "external_grpc_addr")]
    #[arg(help_heading = "Addresses for clients behind NAT or a load balancer")]
    advertise_external_grpc: Option<String>,

    /// Don't serve the console, which shows the logs in a browser at /console
    #[arg(long)]
    no_console: bool,
}

/// Where clients reach a server, as `HOST:PORT`.
pub(super) struct Advertised {
    pub(super) http: Option<String>,
    pub(super) grpc: Option<String>,
    pub(super) external_grpc: Option<String>,
}

/// Addresses that were looked up and may be listened on.
pub(super) struct Interfaces<'a> {
    http: Interface<'a>,
    grpc: Interface<'a>,
    external_grpc: Option<Interface<'a>>,
    health: Option<Interface<'a>>,
}

/// Everything that `serve` listens on.
pub(super) struct Ports {
    pub(super) clients: Listeners,
    /// The listener of `--external-grpc-addr`.
    pub(super) external_grpc: Option<TcpListener>,
    /// The listeners of `--kafka-addr` and `--external-kafka-addr`.
    pub(super) kafka: Vec<(TcpListener, Endpoint)>,
    /// The listener of `--health-addr`.
    pub(super) probes: Option<TcpListener>,
    /// The listener of `--peer-addr`.
    pub(super) peers: Option<TcpListener>,
}

impl ListenArgs {
    /// Looks the addresses up, and rejects those that `exposure` forbids.
    pub(super) fn look_up(&self, exposure: Exposure) -> Result<Interfaces<'_>, Failure> {
        let health = |address| Interface::new("--health-addr", address, Exposure::OnlyHealth);
        let external = |address| Interface::new("--external-grpc-addr", address, exposure);
        Ok(Interfaces {
            http: Interface::new("--http-addr", &self.http_addr, exposure)?,
            grpc: Interface::new("--grpc-addr", &self.grpc_addr, exposure)?,
            external_grpc: self.external_grpc_addr.as_ref().map(external).transpose()?,
            health: self.health_addr.as_ref().map(health).transpose()?,
        })
    }

    /// The addresses in the flags `--advertise-…`.
    pub(super) fn advertised_by_flags(&self) -> impl Iterator<Item = &String> {
        [&self.advertise_http, &self.advertise_grpc, &self.advertise_external_grpc]
            .into_iter()
            .flatten()
    }

    pub(super) fn advertised(&self, ports: &Ports) -> Advertised {
        let bound = |listener: &Option<TcpListener>| {
            listener.as_ref().and_then(|listener| listener.local_addr().ok()).map(reachable)
        };
        Advertised {
            http: self.advertise_http.clone().or_else(|| bound(&ports.clients.http)),
            grpc: self.advertise_grpc.clone().or_else(|| bound(&ports.clients.grpc)),
            external_grpc: self.advertise_external_grpc.clone(),
        }
    }

    /// Has the server tell clients the addresses that were given for that, and serve the console unless it is off.
    /// `external_grpc` is the listener for clients outside.
    pub(super) fn advertise(
        &self,
        mut server: Server,
        external_grpc: Option<TcpListener>,
    ) -> Server {
        if let Some(address) = &self.advertise_http {
            server = server.advertise_http(address);
        }
        if let Some(address) = &self.advertise_grpc {
            server = server.advertise_grpc(address);
        }
        if let (Some(listener), Some(address)) = (external_grpc, &self.advertise_external_grpc) {
            server = server.with_external_grpc(listener, address);
        }
        server.with_console(!self.no_console)
    }
}

impl Interfaces<'_> {
    /// How many of them take connections from clients, not counting the health port.
    pub(super) fn n_for_clients(&self) -> usize {
        2 + usize::from(self.external_grpc.is_some())
    }

    pub(super) fn bind(&self, binder: &mut Binder<'_>) -> Result<Ports, Failure> {
        let clients = Listeners {
            http: Some(binder.bind(&self.http)?),
            grpc: Some(binder.bind(&self.grpc)?),
        };
        let external_grpc = self.external_grpc.as_ref().map(|it| binder.bind(it)).transpose()?;
        let probes = self.health.as_ref().map(Interface::bind).transpose()?;
        Ok(Ports { clients, external_grpc, kafka: Vec::new(), probes, peers: None })
    }
}
