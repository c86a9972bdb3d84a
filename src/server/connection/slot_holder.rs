//! Evicts a connection when another one waits for its slot.
//!
//! An HTTP connection is evicted in two ways: its next response says `Connection: close`, or it is closed while it is
//! idle. The second has a race: a client that sends a request at that very moment doesn't know whether the server has
//! processed it. So a connection has to be idle for a while, and the other one has to wait for a while, since a client
//! that opens more connections is likely to use its idle ones just then. A gRPC connection can end between any two
//! calls: GOAWAY tells its client which calls were processed.

use std::sync::Arc;
use std::time::Duration;

use hyper::body::Body;
use hyper::header::{CONNECTION, HeaderValue};
use hyper::{Response, Version};
use tokio::time::{Instant, sleep, sleep_until};

use super::connection_slots::{ConnectionSlot, ConnectionSlots};
use super::open_calls::OpenCalls;
use crate::locks::Mutex;

/// How long an HTTP connection has to be idle before it is evicted. Node's `fetch` reuses a connection for 4 s, and a
/// busy client may need some time before its first request.
const MIN_HTTP_IDLE: Duration = Duration::from_secs(5);

/// How long a connection has to be queued before an idle HTTP connection from its address is evicted.
const MIN_WAIT: Duration = Duration::from_secs(2);

/// The minimum age at which a gRPC connection is evicted.
const MIN_GRPC_AGE: Duration = Duration::from_secs(2);

/// The minimum age for evicting a gRPC connection that has had no call yet.
const MIN_UNUSED_GRPC_AGE: Duration = Duration::from_secs(5);

/// The longest response that fits into the socket buffers, however slowly its client reads.
const MAX_SHORT_RESPONSE_BYTES: u64 = 16 << 10;

/// The slots of one connection, and its open requests.
#[derive(Debug)]
pub(crate) struct SlotHolder {
    address_slots: Arc<ConnectionSlots>,
    all_slots: Arc<ConnectionSlots>,
    /// One of `address_slots` and one of `all_slots`. A plain mutex: nothing awaits while it is locked.
    held: Mutex<[ConnectionSlot; 2]>,
    began: Instant,
    pub(crate) requests: OpenCalls,
}

impl SlotHolder {
    /// A connection with a slot of its address, and one of all connections.
    pub(crate) fn new(address_slot: ConnectionSlot, all_slot: ConnectionSlot) -> Arc<SlotHolder> {
        Arc::new(SlotHolder {
            address_slots: Arc::clone(&address_slot.slots),
            all_slots: Arc::clone(&all_slot.slots),
            held: Mutex::new([address_slot, all_slot]),
            began: Instant::now(),
            requests: OpenCalls::new(),
        })
    }

    /// Adds `Connection: close` to an HTTP response if another connection waits for a slot.
    pub(crate) fn close_if_needed<B: Body>(&self, version: Version, response: &mut Response<B>) {
        // A response of unknown length may never end, and a long one lasts as long as its client reads slowly. Then
        // another connection has to end, too.
        let n_bytes = response.body().size_hint().exact();
        let ends_soon = n_bytes.is_some_and(|n_bytes| n_bytes <= MAX_SHORT_RESPONSE_BYTES);
        let is_last = if ends_soon { self.try_give_up() } else { self.has_demand() };
        if is_last {
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
            if version == Version::HTTP_10 {
                // Otherwise hyper adds `keep-alive` for such a client, which then uses a connection that is closing.
                *response.version_mut() = version;
            }
        }
    }

    /// Waits until this HTTP connection has to be closed while it is idle.
    pub(crate) async fn http_end(&self) {
        loop {
            self.demand().await;
            self.requests.idle_for(MIN_HTTP_IDLE).await;
            let missing = self.missing_wait();
            if !missing.is_zero() {
                sleep(missing).await;
            } else if self.try_give_up() {
                return;
            }
        }
    }

    /// Waits until this gRPC connection has to end, at a moment when no call is open.
    pub(crate) async fn grpc_end(&self) {
        loop {
            self.demand().await;
            sleep_until(self.began + self.min_grpc_age()).await;
            self.requests.none_open().await;
            if self.try_give_up() {
                return;
            }
        }
    }

    /// Cancels the eviction: the client keeps using this connection, so another one has to end.
    pub(crate) fn keep_slots(&self) {
        let mut held = self.held.lock();
        held.iter_mut().for_each(ConnectionSlot::keep);
    }

    fn min_grpc_age(&self) -> Duration {
        if self.requests.has_ended_one() { MIN_GRPC_AGE } else { MIN_UNUSED_GRPC_AGE }
    }

    async fn demand(&self) {
        tokio::select! { () = self.address_slots.demand() => {} () = self.all_slots.demand() => {} }
    }

    /// How much longer the other connection has to wait before an idle one ends for it. That is no time if all
    /// connections are in use: only one waits for those at a time, and the next ones would wait for the sum.
    fn missing_wait(&self) -> Duration {
        if self.all_slots.has_demand() {
            return Duration::ZERO;
        }
        MIN_WAIT.saturating_sub(self.address_slots.demand_age())
    }

    fn has_demand(&self) -> bool {
        self.address_slots.has_demand() || self.all_slots.has_demand()
    }

    fn try_give_up(&self) -> bool {
        let mut held = self.held.lock();
        held.iter_mut().any(ConnectionSlot::try_give_up)
    }
}

#[cfg(test)]
mod tests {
    use super::super::connection_slots::SlotClaim;
    use super::*;

    fn slot(slots: &Arc<ConnectionSlots>) -> ConnectionSlot {
        match slots.claim() {
            SlotClaim::Slot(slot) => slot,
            claim => panic!("{claim:?}"),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_that_was_idle_for_long_does_not_end_just_when_others_come() {
        let address_slots = ConnectionSlots::new(1, 1);
        let all_slots = ConnectionSlots::new(2, 1);
        let holder = SlotHolder::new(slot(&address_slots), slot(&all_slots));
        tokio::time::advance(10 * MIN_HTTP_IDLE).await;
        let _waiting = address_slots.claim();
        let came = Instant::now();
        holder.http_end().await;
        assert_eq!(came.elapsed(), MIN_WAIT);
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_that_is_used_again_and_again_does_not_end_in_a_pause() {
        let address_slots = ConnectionSlots::new(1, 1);
        let all_slots = ConnectionSlots::new(2, 1);
        let holder = SlotHolder::new(slot(&address_slots), slot(&all_slots));
        let _waiting = address_slots.claim();
        let requests = async {
            for _ in 0..9 {
                sleep(MIN_HTTP_IDLE - Duration::from_millis(100)).await;
                drop(holder.requests.begin());
            }
            Instant::now()
        };
        let (last, ()) = tokio::join!(requests, holder.http_end());
        assert!(last.elapsed() >= MIN_HTTP_IDLE, "{:?}", last.elapsed());
    }

    #[tokio::test(start_paused = true)]
    async fn idle_connections_end_at_once_if_all_slots_are_in_use() {
        let address_slots = ConnectionSlots::new(2, 1);
        let all_slots = ConnectionSlots::new(1, 1);
        let holder = SlotHolder::new(slot(&address_slots), slot(&all_slots));
        tokio::time::advance(MIN_HTTP_IDLE).await;
        let _waiting = all_slots.claim();
        let came = Instant::now();
        holder.http_end().await;
        assert_eq!(came.elapsed(), Duration::ZERO);
    }
}
