//! Accepts connections, limits their number, and drains them at shutdown.
//!
//! There are two limits: one in total, and one per client address. A connection over a limit is queued until another
//! one closes, and idle connections are evicted for it. Each address has its own queue, so it delays nobody else; by
//! default, it leaves a quarter of all connections to other addresses.

use std::collections::HashMap;
use std::future::poll_fn;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::task::Poll;
use std::time::Duration;

use futures_util::FutureExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::connection_slots::{ConnectionSlot, ConnectionSlots, SlotClaim};
use super::slot_holder::SlotHolder;
use crate::platform::has_hung_up;
use crate::server::limits::warnings::LimitWarnings;
use crate::server::{ServerConfig, Shutdown};
use crate::service::health::Waits;
use crate::telemetry::ConnectionMetrics;

/// How often the server checks whether the client of a waiting connection is still there.
const HANG_UP_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// How long a shutdown waits for aborted connections. One whose request is being checked against a custom ACL can't be
/// interrupted, and thousands of names may take minutes.
const ABORT_TIMEOUT: Duration = Duration::from_secs(1);

/// The backoff after `accept` fails for lack of file descriptors or memory.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(500);

// Why connections wait, as the cluster's status says it. A client at the limit of its own address delays nobody else,
// so its wait is no problem of the server.
const AT_TOTAL_LIMIT: &str = "all connections are in use: raise --max-connections";
const CANNOT_ACCEPT: &str = "it can't accept connections: see its log, and its limit of open files";

/// Accepts the connections of one interface.
#[derive(Clone, Debug)]
pub(crate) struct AcceptLoop {
    pub(crate) protocol: &'static str,
    pub(crate) config: Arc<ServerConfig>,
    pub(crate) metrics: ConnectionMetrics,
    pub(crate) waits: Arc<Waits>,
    pub(crate) shutdown: Shutdown,
}

/// What a connection is served with, whatever its protocol.
pub(crate) struct ConnectionContext {
    pub(crate) slots: Arc<SlotHolder>,
    pub(crate) config: Arc<ServerConfig>,
    pub(crate) shutdown: Shutdown,
}

impl AcceptLoop {
    /// Serves each connection with `serve`. Returns after a shutdown, when all connections have ended.
    pub(crate) async fn run<F, S>(
        mut self,
        listeners: Vec<TcpListener>,
        mut warnings: LimitWarnings,
        serve: S,
    ) where
        F: Future<Output = ()> + Send + 'static,
        S: Fn(TcpStream, ConnectionContext) -> F + Clone + Send + 'static,
    {
        let config = Arc::clone(&self.config);
        // Only the connection that was accepted last can wait here, so the queue has one place.
        let all_slots = ConnectionSlots::new(config.max_connections, 1);
        let mut address_slots =
            AddressSlots::new(config.max_connections_per_address, config.max_waiting());
        let mut connections = JoinSet::new();
        let mut arrivals =
            Arrivals { listeners, waits: Arc::clone(&self.waits), may_have_waited: false };

        while let Some((stream, address)) =
            self.until_shutdown(&mut connections, arrivals.next()).await
        {
            let claim = all_slots.claim();
            if !matches!(claim, SlotClaim::Slot(_)) {
                self.metrics.delayed.inc();
                warnings.all_wait(self.protocol, &self.config);
                arrivals.may_have_waited = true;
            }
            let wait = self.waits.begin(AT_TOTAL_LIMIT);
            let slot = self.until_shutdown(&mut connections, claim.slot()).await;
            drop(wait);
            let Some(all_slot) = slot else { break };

            if arrivals.may_have_waited && has_hung_up(&stream) {
                continue;
            }
            let claim = address_slots.of(address.ip()).claim();
            self.report(&claim, address, &mut warnings);
            if matches!(claim, SlotClaim::Rejected) {
                continue;
            }

            let accept_loop = self.clone();
            let serve = serve.clone();
            connections.spawn(async move {
                let open = accept_loop.metrics.connected();
                if let Some(address_slot) = accept_loop.slot_of_address(claim, &stream).await {
                    let slots = SlotHolder::new(address_slot, all_slot);
                    let AcceptLoop { config, shutdown, .. } = accept_loop;
                    serve(stream, ConnectionContext { slots, config, shutdown }).await;
                }
                drop(open);
            });
        }

        drop(arrivals);
        drain(connections, config.grace).await;
    }

    /// Waits for `next`, and reaps connections that end meanwhile. `None` once a shutdown is requested.
    async fn until_shutdown<T>(
        &mut self,
        connections: &mut JoinSet<()>,
        next: impl Future<Output = T>,
    ) -> Option<T> {
        let mut next = pin!(next);
        loop {
            tokio::select! {
                () = self.shutdown.requested() => return None,
                Some(_) = connections.join_next() => {}
                next = &mut next => return Some(next),
            }
        }
    }

    /// Counts and logs a connection that has to wait or is rejected.
    fn report(&self, claim: &SlotClaim, address: SocketAddr, warnings: &mut LimitWarnings) {
        let address = address.ip().to_canonical();
        match claim {
            SlotClaim::Slot(_) => {}
            SlotClaim::Queued(_) => {
                self.metrics.delayed.inc();
                warnings.address_waits(self.protocol, address, &self.config);
            }
            SlotClaim::Rejected => {
                self.metrics.rejected.inc();
                warnings.address_closed(self.protocol, address, &self.config);
            }
        }
    }

    /// Waits for a slot of the client's address. `None` if the client disconnects or the server stops first.
    ///
    /// A client that has timed out may already have sent its request, and will retry it on another connection. Serving
    /// both would append twice.
    async fn slot_of_address(
        &self,
        claim: SlotClaim,
        stream: &TcpStream,
    ) -> Option<ConnectionSlot> {
        let ticket = match claim {
            SlotClaim::Slot(slot) => return Some(slot),
            SlotClaim::Queued(ticket) => ticket,
            SlotClaim::Rejected => return None,
        };
        let mut shutdown = self.shutdown.clone();
        tokio::select! {
            slot = ticket.slot() => (!has_hung_up(stream)).then_some(slot),
            () = hang_up(stream) => None,
            () = shutdown.requested() => None,
        }
    }
}

/// New connections, in the order in which they came.
struct Arrivals {
    listeners: Vec<TcpListener>,
    waits: Arc<Waits>,
    /// Whether the next connection may have waited in the listen backlog while the one before it waited for a slot. Its
    /// client may have timed out since, as in [`AcceptLoop::slot_of_address`].
    may_have_waited: bool,
}

impl Arrivals {
    async fn next(&mut self) -> (TcpStream, SocketAddr) {
        // The listeners take turns, so that a busy one doesn't starve another.
        self.listeners.rotate_left(1);
        let mut next = pin!(accept(&self.listeners, &self.waits));
        if let Some(next) = next.as_mut().now_or_never() {
            return next;
        }
        // The listen backlog is empty.
        self.may_have_waited = false;
        next.await
    }
}

/// Waits until the client has closed its end.
async fn hang_up(stream: &TcpStream) {
    while !has_hung_up(stream) {
        sleep(HANG_UP_CHECK_INTERVAL).await;
    }
}

/// Accepts the next connection. Errors are logged, and don't end the loop.
async fn accept(listeners: &[TcpListener], waits: &Arc<Waits>) -> (TcpStream, SocketAddr) {
    let mut failing = None;
    loop {
        let accepted = poll_fn(|context| {
            let mut polls = listeners.iter().map(|listener| listener.poll_accept(context));
            let polled = polls.find(Poll::is_ready).unwrap_or(Poll::Pending);
            if polled.is_pending() {
                // No connection is waiting any more.
                failing = None;
            }
            polled
        });

        match accepted.await {
            Ok((stream, address)) => {
                if let Err(error) = stream.set_nodelay(true) {
                    tracing::debug!(%error, "can't set TCP_NODELAY: small responses may be delayed");
                }
                return (stream, address);
            }
            Err(error) if is_connection_error(&error) => {
                tracing::debug!(%error, "a client closed its connection before it was accepted");
            }
            Err(error) => {
                tracing::warn!(
                    %error,
                    "can't accept connections; retrying shortly (too many open files? see `ulimit -n`)"
                );
                failing.get_or_insert_with(|| waits.begin(CANNOT_ACCEPT));
                sleep(ACCEPT_BACKOFF).await;
            }
        }
    }
}

/// Whether an error of `accept` concerns one connection only. Any other error, such as too many open files, would recur
/// at once, so it needs a backoff.
fn is_connection_error(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::ConnectionAborted
            | io::ErrorKind::ConnectionReset
            | io::ErrorKind::ConnectionRefused
            | io::ErrorKind::Interrupted
    )
}

/// Waits for the connections to end, and closes those that are left after the grace period.
async fn drain(mut connections: JoinSet<()>, grace: Duration) {
    let all = async { while connections.join_next().await.is_some() {} };
    if timeout(grace, all).await.is_err() {
        let n_connections = connections.len();
        tracing::warn!(
            n_connections,
            ?grace,
            "the grace period is over: closing the connections that are left"
        );
        let _ = timeout(ABORT_TIMEOUT, connections.shutdown()).await;
    }
}

/// The slots of each address that has a connection.
#[derive(Debug)]
pub(crate) struct AddressSlots {
    /// Kept alive by the connections from the address.
    slots: HashMap<IpAddr, Weak<ConnectionSlots>>,
    n_slots: usize,
    max_queued: usize,
}

impl AddressSlots {
    /// Gives each address `n_slots` concurrent connections, and a queue of `max_queued`.
    pub(crate) fn new(n_slots: usize, max_queued: usize) -> AddressSlots {
        AddressSlots { slots: HashMap::new(), n_slots, max_queued }
    }

    pub(crate) fn of(&mut self, address: IpAddr) -> Arc<ConnectionSlots> {
        let address = network(address);
        if let Some(slots) = self.slots.get(&address).and_then(Weak::upgrade) {
            return slots;
        }
        self.slots.retain(|_, slots| slots.strong_count() > 0);
        let slots = ConnectionSlots::new(self.n_slots, self.max_queued);
        self.slots.insert(address, Arc::downgrade(&slots));
        slots
    }
}

/// Maps an IPv6 address to its /64 prefix, since a client usually owns all of it.
fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => {
            let [a, b, c, d, ..] = address.segments();
            IpAddr::from([a, b, c, d, 0, 0, 0, 0])
        }
        address @ IpAddr::V4(_) => address,
    }
}

#[cfg(test)]
mod tests {
    use super::super::connection_slots::{ConnectionSlot, SlotClaim};
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_connection_that_cannot_be_interrupted_does_not_hold_up_a_shutdown() {
        let (started, has_started) = tokio::sync::oneshot::channel();
        let (_release, released) = std::sync::mpsc::channel::<()>();
        let mut connections = JoinSet::new();
        connections.spawn(async move {
            let _ = started.send(());
            let _ = tokio::task::block_in_place(|| released.recv());
        });
        has_started.await.expect("started");
        let drained = timeout(Duration::from_secs(30), drain(connections, Duration::ZERO));
        drained.await.expect("the shutdown ends");
    }

    #[test]
    fn only_errors_of_one_client_need_no_pause() {
        assert!(is_connection_error(&io::ErrorKind::ConnectionAborted.into()));
        let too_many_open_files = io::Error::from_raw_os_error(24);
        assert!(!is_connection_error(&too_many_open_files));
    }

    fn take(slots: &mut AddressSlots, address: &str) -> Option<ConnectionSlot> {
        match slots.of(address.parse().expect(address)).claim() {
            SlotClaim::Slot(slot) => Some(slot),
            _ => None,
        }
    }

    #[test]
    fn each_address_has_its_own_slots() {
        let mut slots = AddressSlots::new(2, 0);
        let first = take(&mut slots, "192.0.2.1").expect("a slot");
        // The same address, IPv4-mapped.
        let _second = take(&mut slots, "::ffff:192.0.2.1").expect("a slot");
        assert!(take(&mut slots, "192.0.2.1").is_none());
        assert!(take(&mut slots, "192.0.2.2").is_some());
        drop(first);
        assert!(take(&mut slots, "192.0.2.1").is_some());
    }

    #[test]
    fn a_network_of_ipv6_is_one_client() {
        let mut slots = AddressSlots::new(1, 0);
        let _first = take(&mut slots, "2001:db8::1").expect("a slot");
        assert!(take(&mut slots, "2001:db8::ffff:1:2").is_none());
        assert!(take(&mut slots, "2001:db8:0:1::1").is_some());
    }

    #[test]
    fn addresses_that_are_gone_are_forgotten() {
        let mut slots = AddressSlots::new(1, 0);
        for host in 0..10 {
            drop(take(&mut slots, &format!("192.0.2.{host}")));
        }
        assert_eq!(slots.slots.len(), 1);
    }
}
