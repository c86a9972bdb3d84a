//! The floor of the servers: axum and tonic, which respond to proglog's clients and store nothing. It is this program,
//! started again, so that it has a process of its own as the others do.

use std::path::Path;
use std::process::Command;

use tokio::net::TcpListener;
use tokio::runtime::Runtime;

use super::process::Servers;
use super::responses;

/// The argument that makes this program an echo. The addresses for HTTP and gRPC follow it.
pub(crate) const FLAG: &str = "--echo";

pub(super) async fn start(dir: &Path, n_servers: usize) -> Servers {
    let mut servers = Servers::with_ports(n_servers).await;
    for ports in servers.ports.clone() {
        let mut command = Command::new(std::env::current_exe().expect("this program"));
        command.args([FLAG, &ports.http.to_string(), &ports.clients.to_string()]);
        assert!(servers.run(&mut command, dir), "the echo can't be started");
    }
    servers.wait().await;
    servers
}

/// Serves until the process is killed.
pub(crate) fn serve(http: &str, grpc: &str) {
    Runtime::new().expect("a runtime").block_on(async {
        // The port of gRPC comes last, since `start` waits for that one.
        tokio::spawn(responses::http(TcpListener::bind(http).await.expect("a port")));
        responses::grpc(TcpListener::bind(grpc).await.expect("a port")).await;
    });
}
