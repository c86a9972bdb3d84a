//! Serves clients until a signal comes, and stops in the order that hurts them least: a leader hands over first, so
//! that the cluster never waits for this server's slow clients.

use std::time::Duration;

use tokio::task::{JoinError, JoinHandle};
use tokio::time::sleep;

use super::log_opener::Opened;
use super::service_manager::Notifier;
use crate::server::{self, Listeners, Server, Shutdown, ShutdownTrigger};

/// The time to hand over, and to sync and close the log, which the service manager is asked to allow beyond the
/// grace period.
const CLOSING: Duration = Duration::from_secs(60);

/// How long a server goes on serving after it has transferred its leadership. Kafka's clients use only the leader: they
/// get an error, and then ask which node leads now.
const REDIRECT_TIME: Duration = Duration::from_secs(1);

/// A server that accepts clients.
pub(super) struct Serving {
    task: JoinHandle<()>,
    /// Closes the listeners, and begins the grace period.
    drain: ShutdownTrigger,
    has_kafka: bool,
}

impl Serving {
    pub(super) fn start(server: Server, listeners: Listeners, has_kafka: bool) -> Serving {
        let (drain, draining) = server::shutdown();
        Serving { task: tokio::spawn(server.run(listeners, draining)), drain, has_kafka }
    }

    /// Waits for the `shutdown`, notifies the service manager, and returns when the last request is finished.
    pub(super) async fn stop(
        mut self,
        mut shutdown: Shutdown,
        logs: Option<&Opened>,
        notifier: &Notifier,
        grace: Duration,
    ) -> Result<(), JoinError> {
        let early = tokio::select! {
            biased;
            () = shutdown.requested() => None,
            ended = &mut self.task => Some(ended),
        };
        notifier.stopping();
        notifier.extend_timeout(grace.saturating_add(CLOSING));
        if let Some(ended) = early {
            return ended;
        }
        if let Some(logs) = logs
            && logs.hand_over().await
            && self.has_kafka
        {
            sleep(REDIRECT_TIME).await;
        }
        self.drain.request();
        self.task.await
    }
}
