//! A client that retries a request on new connections, at one server after the other, until it has a final response.

use std::io;
use std::time::Duration;

use super::Workload;
use super::requests::{self, Request};
use crate::kafka::{Outcome, Response, code};
use crate::random::Random;

/// Stands for an error code if the workload was ended before a request had its response.
pub(super) const OVER: i16 = i16::MIN;

pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(30);

/// The errors after which Kafka's clients retry.
pub(crate) const RETRIABLE: [i16; 9] = [
    code::UNKNOWN_TOPIC_OR_PARTITION,
    LEADER_NOT_AVAILABLE,
    code::NOT_LEADER_OR_FOLLOWER,
    code::REQUEST_TIMED_OUT,
    COORDINATOR_LOAD_IN_PROGRESS,
    code::COORDINATOR_NOT_AVAILABLE,
    code::NOT_COORDINATOR,
    NOT_CONTROLLER,
    KAFKA_STORAGE_ERROR,
];
const LEADER_NOT_AVAILABLE: i16 = 5;
const COORDINATOR_LOAD_IN_PROGRESS: i16 = 14;
const NOT_CONTROLLER: i16 = 41;
const KAFKA_STORAGE_ERROR: i16 = 56;

/// The way to the servers, and the clock: real ones or simulated ones.
pub(crate) trait Network: Clone {
    type Connection;

    /// How long a client waits for a connection or a response.
    const TIMEOUT: Duration = Duration::from_secs(3);

    /// How long a client waits before it tries the next server.
    const RETRY_PAUSE: Duration = RETRY_PAUSE;

    /// Connects to the server with this number, modulo the number of servers.
    async fn connect(&self, server: usize) -> io::Result<Self::Connection>;

    /// Sends a request with its length, and returns the response without its length.
    async fn exchange(connection: &mut Self::Connection, frame: &[u8]) -> io::Result<Vec<u8>>;

    async fn sleep(time: Duration);

    /// Waits between two transactions, appends or reads. This may take longer than `time`.
    async fn pause(time: Duration) {
        Self::sleep(time).await;
    }
}

pub(super) struct Client<'a, N: Network> {
    network: N,
    pub(super) workload: &'a Workload,
    server: usize,
    pub(super) connection: Option<N::Connection>,
    /// If set, the client outlives the workload, and gives up after this many failures.
    pub(super) retries_left: Option<u32>,
}

impl<'a, N: Network> Client<'a, N> {
    pub(super) const fn new(network: N, workload: &'a Workload) -> Client<'a, N> {
        Client { network, workload, server: 0, connection: None, retries_left: None }
    }

    /// Returns another client, which takes over the connection of this one.
    pub(super) fn split_off(&mut self) -> Client<'a, N> {
        Client { network: self.network.clone(), connection: self.connection.take(), ..*self }
    }

    /// Sends a request once. Returns `None` if its outcome is unknown.
    pub(super) async fn try_call<T>(&mut self, request: &Request<T>) -> Option<Outcome<T>> {
        let response = self.exchange(&request.frame).await.ok();
        let outcome = response.map(|bytes| (request.parse)(Response(bytes.into()).skip(4)));
        let outcome = outcome.filter(|it| !matches!(it, Err(code) if RETRIABLE.contains(code)));
        if outcome.is_none() {
            self.connection = None;
            self.server += 1;
        }
        outcome
    }

    async fn exchange(&mut self, frame: &[u8]) -> io::Result<Vec<u8>> {
        if let Some(connection) = &mut self.connection {
            return N::exchange(connection, frame).await;
        }
        // Real clients wait for this response too, so a server sees their connections in order.
        let mut connection = self.network.connect(self.server).await?;
        N::exchange(&mut connection, &requests::api_versions().frame).await?;
        N::exchange(self.connection.insert(connection), frame).await
    }

    pub(super) async fn call<T>(&mut self, request: &Request<T>) -> Outcome<T> {
        while self.retries_left.map_or(!self.workload.is_over(), |left| left > 0) {
            if let Some(outcome) = self.try_call(request).await {
                return outcome;
            }
            self.retries_left = self.retries_left.map(|left| left - 1);
            N::sleep(N::RETRY_PAUSE).await;
        }
        Err(OVER)
    }

    pub(super) async fn pause(&self, random: &mut Random) {
        N::pause(Duration::from_millis(random.within(0..=self.workload.plan.max_pause_ms))).await;
    }

    /// Reports an error that no server may give to `who`.
    pub(super) fn report_error(&self, who: &str, code: i16) {
        if code != OVER {
            self.workload.ledger().report(format!("WRONG: {who} got the error code {code}"));
        }
    }
}
