//! The signal to stop. It is passed to everything that has to stop, and never global.

use std::time::{Duration, Instant};
use std::{io, process};

use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

/// Signals within this time count as one: `timeout` sends its signal to the command, and again to its process group.
const TOGETHER: Duration = Duration::from_millis(250);

/// Tells its holder when to stop. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Shutdown(watch::Receiver<bool>);

/// Requests the shutdown of all holders of its [`Shutdown`]. Dropping the last trigger does so, too.
#[derive(Clone, Debug)]
pub struct ShutdownTrigger(watch::Sender<bool>);

/// Creates a shutdown and its trigger.
#[must_use]
pub fn shutdown() -> (ShutdownTrigger, Shutdown) {
    let (trigger, shutdown) = watch::channel(false);
    (ShutdownTrigger(trigger), Shutdown(shutdown))
}

impl ShutdownTrigger {
    /// Requests the shutdown.
    pub fn request(&self) {
        self.0.send_replace(true);
    }
}

impl Shutdown {
    /// Waits until the shutdown is requested.
    pub async fn requested(&mut self) {
        // An error means that the last trigger was dropped, which requests the shutdown, too.
        let _ = self.0.wait_for(|requested| *requested).await;
    }

    /// Whether the shutdown was requested.
    #[must_use]
    pub fn is_requested(&self) -> bool {
        *self.0.borrow() || self.0.has_changed().is_err()
    }
}

/// Requests a shutdown at the first SIGINT or SIGTERM. At the second, it calls `before_exit`, and ends the process.
/// Signals within 250 ms count as one. Has to be called within a Tokio runtime.
pub(crate) fn watch_signals(trigger: ShutdownTrigger, before_exit: fn()) -> io::Result<()> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::spawn(async move {
        let mut next = async || {
            tokio::select! {
                _ = interrupt.recv() => ("SIGINT", 130),
                _ = terminate.recv() => ("SIGTERM", 143),
            }
        };
        let (name, _) = next().await;
        tracing::info!("{name}: finishing open requests; a second signal stops the server at once");
        trigger.request();
        let first = Instant::now();
        let (name, code) = loop {
            let later = next().await;
            if first.elapsed() >= TOGETHER {
                break later;
            }
        };
        tracing::warn!("{name}: stopped at once; acknowledged records are safe");
        before_exit();
        process::exit(code);
    });
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_request_reaches_every_holder_and_stays() {
        let (trigger, mut shutdown) = shutdown();
        let late = shutdown.clone();
        assert!(!shutdown.is_requested());
        trigger.request();
        shutdown.requested().await;
        assert!(shutdown.is_requested() && late.is_requested());
        drop(trigger);
        assert!(late.is_requested());
    }

    #[tokio::test]
    async fn a_lost_trigger_requests_the_shutdown() {
        let (trigger, mut shutdown) = shutdown();
        drop(trigger);
        shutdown.requested().await;
        assert!(shutdown.is_requested());
    }
}
