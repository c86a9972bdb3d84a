//! The client: unary calls with deadlines and retries.

use std::future::Future;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{sleep_until, timeout};
use tonic::metadata::MetadataValue;
use tonic::{Response, Status};

use super::attempt::AttemptFailure;
use super::backoff::Backoff;
use super::connection::Connection;
use super::servers::Servers;
use super::status::reject_unconfirmed;
use super::wrong_port::{self, WrongPort};
use super::{ClientConfig, ClientError, LogStatus, Refusal, RetryConfig};
use crate::locks::Mutex;
use crate::log::producers::SEQUENCE_MODULUS;
use crate::log::{LogId, LogName, LogSummary};
use crate::service::{Appended, Offset, Record};
use crate::wire::{ALLOW_UNCONFIRMED, v1};

/// A client of a server, or of a cluster. Cheap to clone; all clones share the connection.
///
/// Any node of a cluster serves any call, so the client keeps one connection, and fails over when its node is down or
/// unavailable. It discovers the other nodes, so one reachable address is enough. With a token but without TLS,
/// discovery is off.
///
/// A connection carries as many concurrent calls as the server allows, by default 1,024. For more, create another
/// client.
#[derive(Clone, Debug)]
pub struct Client {
    pub(super) shared: Arc<SharedClient>,
}

#[derive(Clone, Debug)]
pub(super) struct SharedClient {
    pub(super) address: String,
    pub(super) config: ClientConfig,
    pub(super) log: Arc<Binding>,
    servers: Arc<Servers>,
}

impl Client {
    /// Connects to a server at `host:port`, or to the first one of several that responds, as in `a:8400,b:8400,c:8400`.
    /// If the connection breaks later, the next call reconnects. Logs a warning with `tracing` if the servers belong to
    /// different clusters.
    ///
    /// # Errors
    /// [`ClientError::BadAddress`], [`ClientError::InsecureToken`], and [`ClientError::Unavailable`] if no server can
    /// be reached now.
    pub async fn connect(address: &str, config: ClientConfig) -> Result<Client, ClientError> {
        let client = Client::lazy(address, config)?;
        client.connection().await.map_err(|failed| client.error(failed))?;
        Ok(client)
    }

    /// Creates a client that connects with its first call.
    ///
    /// # Errors
    /// [`ClientError::BadAddress`] and [`ClientError::InsecureToken`].
    pub(crate) fn lazy(address: &str, config: ClientConfig) -> Result<Client, ClientError> {
        let servers = Arc::new(Servers::new(address, &config)?);
        let address = address.to_owned();
        Ok(Client {
            shared: Arc::new(SharedClient { address, config, log: Arc::default(), servers }),
        })
    }

    /// Returns a client of another log that shares this connection. The name of a topic means its partition 0.
    ///
    /// The new client binds to the log that has the name at its first call. If that log is deleted and created again,
    /// calls fail with `log_replaced`; call this again for the new one.
    #[must_use]
    pub fn log(&self, name: &LogName) -> Client {
        let log = Arc::new(Binding { name: name.clone(), ..Binding::default() });
        Client { shared: Arc::new(SharedClient { log, ..SharedClient::clone(&self.shared) }) }
    }

    /// Like [`Client::log`], for the log with this id.
    pub(crate) fn log_with_id(&self, name: &LogName, id: LogId) -> Client {
        let client = self.log(name);
        client.shared.log.id.get_or_init(|| id);
        client
    }

    /// Returns a client for calls that don't depend on this one's log.
    pub(super) fn unbound(&self) -> Client {
        self.log(&LogName::default())
    }

    /// Returns a client that shares this connection, with another retry policy.
    pub(crate) fn with_retry(&self, retry: RetryConfig) -> Client {
        let mut shared = SharedClient::clone(&self.shared);
        shared.config.retry = retry;
        Client { shared: Arc::new(shared) }
    }

    /// Returns a client that shares this connection, and waits this long for a response.
    pub(super) fn with_call_timeout(&self, timeout: Duration) -> Client {
        let mut shared = SharedClient::clone(&self.shared);
        shared.config.call_timeout = timeout;
        Client { shared: Arc::new(shared) }
    }

    /// Returns a client of this log for each known node of the cluster. They don't retry.
    pub(super) fn each_node(&self) -> impl Iterator<Item = Client> {
        self.shared.servers.each_node().into_iter().map(|servers| {
            let mut shared =
                SharedClient { servers: Arc::new(servers), ..SharedClient::clone(&self.shared) };
            shared.config.retry.total = Duration::ZERO;
            Client { shared: Arc::new(shared) }
        })
    }

    /// Returns the address that the client was given, or the list of them.
    #[must_use]
    pub(crate) fn address(&self) -> &str {
        &self.shared.address
    }

    /// The first of the listed addresses that responds to Kafka's protocol or to HTTP/1.
    pub(crate) async fn find_wrong_port(&self) -> Option<WrongPort> {
        wrong_port::find(self.address(), self.shared.config.tls.as_ref()).await
    }

    /// Returns the address of the server that gets the next call, if one can be reached.
    pub(crate) async fn server(&self) -> Option<String> {
        let connection = self.connection().await.ok()?;
        connection.server.authority().map(ToString::to_string)
    }

    /// Reads the record at `offset`.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the code `offset_out_of_range`, `aborted`, `corrupt` or `lost`; or a timeout.
    pub async fn read(&self, offset: Offset) -> Result<Record, ClientError> {
        let request = v1::ConsumeRequest { offset: offset.0 };
        let call = |connection: Connection| connection.consume(request);
        let response = self.call_with_retries(call).await?;
        Ok(Record::from(response.record.ok_or_else(|| self.unexpected("it has no record"))?))
    }

    /// Returns the status of the log, and for each of `timestamps_us` (Unix microseconds) the first offset at or after
    /// it. The offsets are linearizable: they cover everything that was acknowledged before the call, and that no open
    /// transaction holds back.
    ///
    /// # Errors
    /// No response in time, a cluster without a leader, or the server failed to read its log.
    pub async fn info(&self, timestamps_us: &[u64]) -> Result<LogStatus, ClientError> {
        let request = v1::GetLogRequest { timestamps_us: timestamps_us.to_vec() };
        let call = |connection: Connection| {
            let response = connection.get_log(request.clone());
            async { response.await.and_then(reject_unconfirmed) }
        };
        let response = self.call_with_retries(call).await?;
        if response.offsets_at.len() != timestamps_us.len() {
            return Err(self.unexpected("it doesn't have an offset for each time"));
        }
        Ok(LogStatus::from(response))
    }

    /// Returns the offset that the next append will get, which is the one for [`Batch::expected_offset`]. It is beyond
    /// [`LogStatus::next`] while an open transaction holds back records.
    ///
    /// [`Batch::expected_offset`]: crate::service::Batch::expected_offset
    ///
    /// # Errors
    /// The errors of [`Client::info`].
    pub async fn append_offset(&self) -> Result<Offset, ClientError> {
        Ok(self.info(&[]).await?.append_offset)
    }

    /// For diagnostics: returns the status as one node sees it, also without a leader. In a cluster the offsets may be
    /// stale, so don't act on them.
    ///
    /// # Errors
    /// No response in time, or the server failed to read its log.
    pub(crate) async fn unconfirmed_info(&self) -> Result<LogStatus, ClientError> {
        let call = |connection: Connection| {
            let mut request = tonic::Request::new(v1::GetLogRequest::default());
            request.metadata_mut().insert(ALLOW_UNCONFIRMED, MetadataValue::from_static("true"));
            connection.get_log(request)
        };
        self.call_with_retries(call).await.map(LogStatus::from)
    }

    /// Retries a call until it succeeds, fails permanently, or the retry deadline passes.
    pub(super) async fn call_with_retries<T, F: Future<Output = Result<Response<T>, Status>>>(
        &self,
        call: impl Fn(Connection) -> F,
    ) -> Result<T, ClientError> {
        let mut backoff = Backoff::new(&self.shared.config.retry);
        let mut may_be_done = false;
        loop {
            let failed = match self.attempt(&call).await {
                Ok(response) => return Ok(response),
                Err(AttemptFailure::Rejected(refusal)) if may_be_done && refusal.is_conflict() => {
                    return Err(ClientError::after_lost_response(&refusal.message));
                }
                Err(failed) => failed,
            };
            may_be_done |= failed.is_indeterminate();
            self.back_off(&mut backoff, failed).await?;
        }
    }

    /// Like [`Client::call_with_retries`], for a change that must not be repeated: an attempt that may have made it is
    /// the last one.
    pub(super) async fn change_once<T, F: Future<Output = Result<Response<T>, Status>>>(
        &self,
        call: impl Fn(Connection) -> F,
    ) -> Result<T, ClientError> {
        let mut backoff = Backoff::new(&self.shared.config.retry);
        loop {
            match self.attempt(&call).await {
                Ok(response) => return Ok(response),
                Err(failed) if failed.is_indeterminate() => return Err(self.error(failed)),
                Err(failed) => self.back_off(&mut backoff, failed).await?,
            }
        }
    }

    /// Like [`Client::call_with_retries`], for a change. `None` if a response was lost, and a retry gets a rejection
    /// which shows that the change `is_done`.
    pub(super) async fn change<T, F: Future<Output = Result<Response<T>, Status>>>(
        &self,
        call: impl Fn(Connection) -> F,
        is_done: impl Fn(&Refusal) -> bool,
    ) -> Result<Option<T>, ClientError> {
        let mut backoff = Backoff::new(&self.shared.config.retry);
        let mut may_be_done = false;
        loop {
            let failed = match self.attempt(&call).await {
                Ok(response) => return Ok(Some(response)),
                Err(AttemptFailure::Rejected(refusal)) if may_be_done && is_done(&refusal) => {
                    return Ok(None);
                }
                Err(AttemptFailure::Rejected(refusal)) if may_be_done && refusal.is_conflict() => {
                    return Err(ClientError::after_lost_response(&refusal.message));
                }
                Err(failed) => failed,
            };
            may_be_done |= failed.is_indeterminate()
                && (self.shared.log.id.get().is_some() || self.shared.log.name.is_default());
            self.back_off(&mut backoff, failed).await?;
        }
    }

    /// Sleeps until the next retry. Returns the error instead if the retry deadline has passed, or if the failure is
    /// permanent and failover can't help.
    pub(super) async fn back_off(
        &self,
        backoff: &mut Backoff,
        failed: AttemptFailure,
    ) -> Result<(), ClientError> {
        let may_retry = failed.is_retryable()
            || (failed.should_fail_over() && self.shared.servers.has_alternatives());
        let next = if may_retry { backoff.next_attempt(failed.retry_after()) } else { None };
        let Some(next) = next else { return Err(self.error(failed)) };
        tracing::debug!(address = self.address(), ?failed, "retrying");
        sleep_until(next).await;
        Ok(())
    }

    /// Makes one attempt at a call, within its deadline.
    pub(super) async fn attempt<T, F: Future<Output = Result<Response<T>, Status>>>(
        &self,
        call: impl Fn(Connection) -> F,
    ) -> Result<T, AttemptFailure> {
        let connection = self.connection().await?;
        match self.attempt_on(&connection, &call).await {
            Err(failed) if failed.needs_another_connection() => {
                self.attempt_on(&self.connection().await?, &call).await
            }
            response => response,
        }
    }

    /// Makes one attempt over this connection.
    pub(super) async fn attempt_on<T, F: Future<Output = Result<Response<T>, Status>>>(
        &self,
        connection: &Connection,
        call: impl Fn(Connection) -> F,
    ) -> Result<T, AttemptFailure> {
        let Binding { name, id, .. } = &*self.shared.log;
        if !name.is_default() && id.get().is_none() {
            Box::pin(self.look_up(connection)).await?;
        }
        let named = id.get().filter(|_| !name.is_default()).map(|id| (name.clone(), *id));
        let response = call(Connection { named, ..connection.clone() });
        self.await_response(connection, self.call_timeout(), response)
            .await
            .map(Response::into_inner)
    }

    /// Asks for the id and the append offset of the log. Any permission on it will do.
    pub(super) async fn look_up(&self, connection: &Connection) -> Result<(), AttemptFailure> {
        let request =
            v1::ListLogsRequest { only: self.shared.log.name.to_string(), ..Default::default() };
        let listed = async { connection.logs.clone().list_logs(request).await };
        let listed = self.await_response(connection, self.call_timeout(), listed).await?;
        let log = listed.into_inner().logs.pop().and_then(v1::LogSummary::parse);
        let log = log.ok_or_else(|| AttemptFailure::Protocol("it has no log".to_owned()))?;
        self.shared.log.bind(&log);
        Ok(())
    }

    /// Waits for a response on this connection. After a failure, the next call may fail over.
    pub(super) async fn await_response<T>(
        &self,
        connection: &Connection,
        within: Duration,
        response: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, AttemptFailure> {
        let failed = match timeout(within, response).await {
            Ok(Ok(response)) => {
                self.shared.servers.discover_if_due(connection);
                return Ok(response);
            }
            Ok(Err(status)) => AttemptFailure::of(&status),
            Err(_) => AttemptFailure::TimedOut(within),
        };
        self.shared.servers.fail_over(connection, &failed).await;
        Err(failed)
    }

    /// Returns the connection for the next call.
    pub(super) async fn connection(&self) -> Result<Connection, AttemptFailure> {
        self.shared.servers.connection().await.map_err(AttemptFailure::Unsent)
    }

    pub(super) fn call_timeout(&self) -> Duration {
        self.shared.config.call_timeout
    }

    pub(super) fn error(&self, failed: AttemptFailure) -> ClientError {
        failed.into_error(self.address())
    }

    /// The error for a response that breaks the protocol.
    pub(super) fn unexpected(&self, reason: impl Into<String>) -> ClientError {
        self.error(AttemptFailure::Protocol(reason.into()))
    }
}

// A client's state for one log: the id that it is bound to, a recent append offset, and its idle producers.

/// The log of a client, and of its clones.
#[derive(Debug, Default)]
pub(super) struct Binding {
    pub(super) name: LogName,
    /// The id that the name had when it was first looked up.
    pub(super) id: OnceLock<LogId>,
    state: Mutex<BindingState>,
}

#[derive(Debug, Default)]
struct BindingState {
    is_looked_up: bool,
    /// An append offset that the log has had.
    next: Offset,
    /// The id and the next sequence of each producer whose last batch was acknowledged.
    idle: Vec<(Bytes, u32)>,
}

impl Binding {
    /// Whether a lookup has given the offset that a producer needs.
    pub(super) fn is_looked_up(&self) -> bool {
        self.state.lock().is_looked_up
    }

    /// Notes the result of a lookup.
    pub(super) fn bind(&self, log: &LogSummary) {
        let mut state = self.state.lock();
        state.is_looked_up = true;
        if *self.id.get_or_init(|| log.id) == log.id {
            state.next = log.append_offset;
        }
    }

    /// A producer for one batch. Nobody else uses it until [`Binding::acknowledged`] returns it, so after a call that
    /// fails or is dropped, its sequence is never used for other records.
    pub(super) fn take_producer(&self) -> v1::Producer {
        let mut state = self.state.lock();
        let idle = state.idle.pop();
        producer(idle.unwrap_or_else(|| (random_id(), 0)), state.next)
    }

    /// A new producer, for a batch whose first one the log has forgotten.
    pub(super) fn new_producer(&self, next: Option<Offset>) -> v1::Producer {
        let mut state = self.state.lock();
        state.next = next.unwrap_or(state.next);
        producer((random_id(), 0), state.next)
    }

    pub(super) fn acknowledged(&self, producer: v1::Producer, appended: &Appended) {
        let mut state = self.state.lock();
        state.next = appended.last_offset.next();
        let sequence = u64::from(producer.sequence) + state.next.since(appended.first_offset);
        state.idle.push((producer.id, (sequence % SEQUENCE_MODULUS) as u32));
    }
}

fn producer((id, sequence): (Bytes, u32), not_before: Offset) -> v1::Producer {
    v1::Producer { id, epoch: 0, sequence, not_before: Some(not_before.0) }
}

fn random_id() -> Bytes {
    let mut id = vec![0; 16];
    getrandom::fill(&mut id).expect("the operating system has random numbers");
    id.into()
}
