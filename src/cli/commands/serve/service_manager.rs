//! Tells the service manager that started the server how it is doing, by the protocol of sd_notify(3): datagrams with
//! `NAME=value` lines to the socket that `NOTIFY_SOCKET` names. Without that variable, nothing is sent.
//!
//! Nothing here fails or waits for long. If the manager doesn't listen, there is a warning, and the log is served.

use std::convert::Infallible;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{env, fmt, io, process};

use rustix::time::{ClockId, clock_gettime};
use tokio::time::{MissedTickBehavior, interval};

use crate::log::RecoveryProgress;
use crate::platform;
use crate::service::ProgressNote;

/// How often the progress of recovery is reported.
const RECOVERY_PERIOD: Duration = Duration::from_millis(500);

/// How much more time the manager is asked to allow whenever recovery has made progress. Reading counts as progress.
/// The repair after it, at most a segment that is written again and synced, has to be done in this time.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(120);

/// How long a message waits while the manager's socket is full.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Sends messages to the service manager, if there is one. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(super) struct Notifier(Option<Arc<Manager>>);

#[derive(Debug)]
struct Manager {
    socket: UnixDatagram,
    address: SocketAddr,
    /// How often the manager expects a heartbeat.
    watchdog: Option<Duration>,
    /// Whether the manager was notified that the server is ready.
    is_ready: AtomicBool,
}

impl Notifier {
    /// The notifier for the manager that the environment names, if any.
    pub(super) fn from_env() -> Notifier {
        let Some(name) = env::var_os("NOTIFY_SOCKET") else { return Notifier::default() };
        match Manager::new(&name, watchdog_from_env()) {
            Ok(manager) => Notifier(Some(Arc::new(manager))),
            Err(error) => {
                tracing::warn!(%error, "can't notify the service manager: NOTIFY_SOCKET is {name:?}");
                Notifier::default()
            }
        }
    }

    /// Reports that the server is ready from now on.
    pub(super) fn ready(&self) {
        if let Some(manager) = &self.0 {
            manager.is_ready.store(true, Ordering::Relaxed);
        }
        self.send(|| Ok("READY=1".into()));
    }

    /// Sets the line that `systemctl status` shows.
    pub(super) fn status(&self, status: impl fmt::Display) {
        self.send(|| Ok(format!("STATUS={status}")));
    }

    /// Asks for more time to start or stop, counted from now. This can only lengthen the manager's time limit.
    pub(super) fn extend_timeout(&self, by: Duration) {
        self.send(|| Ok(format!("EXTEND_TIMEOUT_USEC={}", by.as_micros())));
    }

    /// Reports that files are being read again, until [`reloaded`](Notifier::reloaded) is called. To the manager, both
    /// messages mean that the server is ready, so they are sent only if that is so.
    pub(super) fn reloading(&self) {
        if !self.is_ready() {
            return;
        }
        self.send(|| {
            let now = Duration::try_from(clock_gettime(ClockId::Monotonic));
            let now = now.map_err(io::Error::other)?;
            Ok(format!("RELOADING=1\nMONOTONIC_USEC={}", now.as_micros()))
        });
    }

    pub(super) fn reloaded(&self) {
        if self.is_ready() {
            self.ready();
        }
    }

    fn is_ready(&self) -> bool {
        self.0.as_ref().is_some_and(|manager| manager.is_ready.load(Ordering::Relaxed))
    }

    /// Reports the progress of recovery, and asks for more time whenever there is some. A server that waits for its
    /// cluster may wait as long as the others take. Never returns.
    pub(super) async fn recovery(&self, progress: &ProgressNote) -> Infallible {
        self.status("opening the log");
        let mut last = RecoveryProgress::default();
        let mut ticks = interval(RECOVERY_PERIOD);
        loop {
            ticks.tick().await;
            if let Some(reason) = progress.reason_to_wait() {
                self.status(format_args!("waiting for the cluster: {reason}"));
                self.extend_timeout(RECOVERY_TIMEOUT);
                continue;
            }
            let progress = progress.get();
            if progress != last {
                let RecoveryProgress { n_examined, n_segments, position, store_bytes } = progress;
                self.status(format_args!(
                    "recovering the log: {n_examined} of {n_segments} segments, \
                     {position} of {store_bytes} bytes of the next"
                ));
                self.extend_timeout(RECOVERY_TIMEOUT);
                last = progress;
            }
        }
    }

    pub(super) fn stopping(&self) {
        self.send(|| Ok("STOPPING=1\nSTATUS=stopping".into()));
    }

    /// Sends a heartbeat twice in each period of the watchdog. As this is a task, it also proves that the runtime
    /// still gets to its tasks, such as those of requests. Returns only if there is no watchdog.
    pub(super) async fn watchdog(self) {
        let Some(period) = self.0.as_ref().and_then(|manager| manager.watchdog) else { return };
        let mut ticks = interval(period / 2);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            self.send(|| Ok("WATCHDOG=1".into()));
        }
    }

    fn send(&self, message: impl FnOnce() -> io::Result<String>) {
        let Some(manager) = &self.0 else { return };
        if let Err(error) = message().and_then(|message| manager.send(&message)) {
            let address = &manager.address;
            tracing::warn!(%error, ?address, "can't notify the service manager");
        }
    }
}

impl Manager {
    fn new(name: &OsStr, watchdog: Option<Duration>) -> io::Result<Manager> {
        let address = match name.as_bytes() {
            [b'@', name @ ..] => platform::abstract_address(name)?,
            [b'/', ..] => SocketAddr::from_pathname(name)?,
            _ => return Err(io::Error::other("it is neither an absolute path nor @name")),
        };
        let socket = UnixDatagram::unbound()?;
        // Wait for a manager that is busy for a moment, because READY is sent only once.
        socket.set_write_timeout(Some(TIMEOUT))?;
        Ok(Manager { socket, address, watchdog, is_ready: AtomicBool::new(false) })
    }

    fn send(&self, message: &str) -> io::Result<()> {
        self.socket.send_to_addr(message.as_bytes(), &self.address).map(drop)
    }
}

/// The period of the watchdog, if the manager watches this process.
fn watchdog_from_env() -> Option<Duration> {
    let number = |name| env::var(name).ok()?.parse::<u64>().ok();
    let is_for_another = env::var_os("WATCHDOG_PID").is_some()
        && number("WATCHDOG_PID") != Some(u64::from(process::id()));
    let period = number("WATCHDOG_USEC").filter(|&period| period > 1 && !is_for_another);
    period.map(Duration::from_micros)
}

#[cfg(all(test, target_os = "linux"))]
mod tests;
