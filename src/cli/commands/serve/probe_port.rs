//! The port of `--health-addr`. It serves probes from before the log is opened until it is closed.

use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use crate::server::{self, Server, Shutdown, ShutdownTrigger};

/// The port, while it is open. Dropping it closes it, too.
pub(super) struct ProbePort {
    end: ShutdownTrigger,
    serving: JoinHandle<()>,
}

impl ProbePort {
    /// Starts serving on `listener`. `/readyz` fails once `shutdown` is requested.
    pub(super) fn start(server: Server, listener: TcpListener, shutdown: Shutdown) -> ProbePort {
        let (trigger, end) = server::shutdown();
        let serving = tokio::spawn(server.run_probes(listener, shutdown, end));
        ProbePort { end: trigger, serving }
    }

    /// Closes the port once the probes in flight have finished.
    pub(super) async fn close(self) {
        self.end.request();
        if let Err(error) = self.serving.await {
            tracing::warn!(%error, "the port for probes ended early");
        }
    }
}
