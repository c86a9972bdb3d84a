//! Serves one connection. Kafka's protocol demands that responses come in the order of the requests.
//!
//! Each request goes through these steps:
//!
//! 1. [`FrameReader`] reads its bytes. The request is decoded, and memory is reserved for its elements.
//! 2. A produce request hands its batches to their logs, and joins the queue `in_flight`. The connection reads the next
//!    request without waiting for the sync, so that consecutive batches can share one sync.
//! 3. When the oldest request in that queue is complete, its response is sent. Later requests wait in the queue even if
//!    they are complete already, which keeps the responses in order.
//! 4. Any other request first waits until the queue is empty, and is then served alone. No further request is served
//!    until its response is sent, even if it is a fetch that waits for records.
//!
//! Reading ahead has one danger. If a batch fails with a transient error, the client retries it, and the batches that
//! it has sent in the meantime could be stored ahead of the retry. After such an error the connection therefore reads
//! no more requests. It sends the responses that are still due and closes, and the client sends the remaining batches
//! again on a new connection. [`Unacknowledged`] keeps the order of an idempotent producer's batches that were read
//! already. If a batch arrives while the node isn't the leader, the connection stays open, and all its later batches
//! are rejected instead.

use std::collections::VecDeque;
use std::future::pending;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, BufWriter};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::api;
use super::api::fetch::MAX_WAIT;
use super::api::produce::{self, Accepted};
use super::awaited_offsets::AwaitedOffsets;
use super::broker::{Broker, Opened, method_name};
use super::call::{Call, KafkaClientInfo};
use super::client_codecs::ClientCodecs;
use super::fetch_session::FetchSession;
use super::frames::{BUFFER_BYTES, Frame, FrameReader, write_response};
use super::login::{Busy, Login, Reply, write_reply};
use super::unacknowledged::Unacknowledged;
use super::watched::Watched;
use crate::server::Shutdown;
use crate::server::connection::open_calls::OpenCall;
use crate::server::connection::slot_holder::SlotHolder;
use crate::server::limits::byte_budget::{ByteBudget, Reservation};
use crate::server::limits::response_budget::ResponseReservation;
use crate::server::rejection_log::RejectedRequest;
use crate::service::health::ProducedTopics;
use crate::wire::kafka::api_key::ApiKey;
use crate::wire::kafka::error_code::{self as code, Failure};
use crate::wire::kafka::reader::{Malformed, Reader};
use crate::wire::kafka::request::{Header, Other, Request, Software};
use crate::wire::kafka::writer::Writer;

/// The most produce requests of a connection that wait for their sync.
const MAX_IN_FLIGHT: usize = 256;

/// A Kafka connection may be idle for this many times `--idle-timeout`. Clients keep idle connections for up to nine
/// minutes, which is nine times the default of that flag.
const IDLE_FACTOR: u32 = 10;

/// The delay before a login is rejected. Clients retry at once, so without it they would do so in a busy loop.
const REJECTION_DELAY: Duration = Duration::from_secs(1);

/// How long the server waits for the client to close its end. Closing a socket that has unread requests resets the
/// connection, which would discard the last responses.
const LINGER: Duration = Duration::from_secs(1);

/// Why a connection ends.
enum End {
    /// The client has gone, or will connect again. Nothing is logged.
    Quiet,
    /// The client has broken a rule or exceeded a limit. The reason is logged as a warning.
    Violation(String),
}

impl From<io::Error> for End {
    fn from(error: io::Error) -> End {
        match error.kind() {
            io::ErrorKind::InvalidData => End::Violation(error.to_string()),
            _ => End::Quiet,
        }
    }
}

/// What a request holds from when it is decoded until its response is sent.
struct Open {
    /// `None` if the request's API isn't offered.
    api: Option<ApiKey>,
    started: Instant,
    element_memory: Reservation,
    /// The memory for the response, if the handler has reserved it. Otherwise it is reserved when the response is sent.
    response_memory: ResponseReservation,
    _held: (OpenCall, Reservation),
}

struct InFlight {
    open: Open,
    request: Accepted,
    /// False for `acks=0`. Closing the connection is then the only way to report an error.
    wants_response: bool,
}

struct KafkaConnection<'a, S> {
    stream: BufWriter<S>,
    frames: FrameReader<'a>,
    in_flight: VecDeque<InFlight>,
    unacknowledged: Arc<Unacknowledged>,
    produced: ProducedTopics<'a>,
    watched: Watched,
    fetch_session: FetchSession,
    awaited_offsets: AwaitedOffsets,
    login: Login<'a>,
    broker: &'a Broker,
    client: &'a KafkaClientInfo,
    opened: Opened,
    slots: &'a SlotHolder,
    shutdown: Shutdown,
    /// The header of the last request.
    header: Header,
    /// True once no more requests are to be read. The usual cause is that the client will retry a batch, which the
    /// batches that it has sent since then must not overtake.
    is_ending: bool,
    /// Whether a batch was rejected because this node wasn't the leader. No later one is appended then.
    is_redirected: bool,
    /// The cluster protocol whose API versions were offered to this client. `None` until it sends ApiVersions.
    offered_protocol: Option<u32>,
    codecs: ClientCodecs,
    is_kafka_python: bool,
    forgets_brokers: bool,
    /// Whether this is Java's client, and it has sent only requests that any node serves.
    is_java_lookup: bool,
}

/// Serves until the client closes the connection, a timeout expires, the server stops, or it becomes the leader (see
/// `fencing`). Appends in flight are acknowledged first.
pub(in crate::server) async fn serve<S: AsyncRead + AsyncWrite + Unpin>(
    stream: S,
    broker: &Broker,
    client: &KafkaClientInfo,
    slots: &SlotHolder,
    shutdown: Shutdown,
) {
    let opened = broker.open_connection();
    let mut connection = KafkaConnection {
        stream: BufWriter::new(stream),
        frames: FrameReader::new(&broker.request_budget, broker.config.body_read_timeout),
        in_flight: VecDeque::new(),
        unacknowledged: Arc::default(),
        produced: broker.logs.health_state.producers.connect(opened.number, client.address),
        watched: Watched::default(),
        fetch_session: FetchSession::default(),
        awaited_offsets: AwaitedOffsets::default(),
        login: Login::new(&broker.admission, client, broker.config.header_read_timeout),
        header: Header::default(),
        is_ending: false,
        is_redirected: false,
        offered_protocol: None,
        codecs: ClientCodecs::default(),
        is_kafka_python: false,
        forgets_brokers: false,
        is_java_lookup: false,
        opened,
        broker,
        client,
        slots,
        shutdown,
    };

    if let End::Violation(reason) = connection.run().await {
        broker.rejections.warn_of_connection(client.address, &connection.header.client_id, &reason);
    }
    let is_drained = connection.drain().await.is_ok();
    if connection.is_ending || connection.shutdown.is_requested() {
        connection.produced.expect_retry();
    }
    if is_drained && connection.stream.shutdown().await.is_ok() {
        let _ =
            timeout(LINGER, tokio::io::copy(&mut connection.stream, &mut tokio::io::sink())).await;
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> KafkaConnection<'_, S> {
    async fn run(&mut self) -> End {
        let slots = self.slots;
        let broker = self.broker;
        let mut shutdown = self.shutdown.clone();
        let idle_timeout = self.broker.config.idle_timeout.saturating_mul(IDLE_FACTOR);
        let mut expired = pin!(sleep_until(self.login.deadline));
        // `FuturesUnordered` gives this future a waker of its own, so that it isn't polled again for each request.
        let mut ending = FuturesUnordered::from_iter([async {
            tokio::select! {
                () = shutdown.requested() => {}
                () = slots.requests.idle_for(idle_timeout) => {}
                () = slots.http_end() => {}
            }
        }]);
        let mut newer_term = FuturesUnordered::from_iter([broker.newer_term(self.opened)]);
        let max_bytes = self.broker.config.max_body_bytes as usize;

        while !self.is_ending {
            let is_logged_in = self.login.caller.is_some();
            if expired.deadline() != self.login.deadline {
                expired.as_mut().reset(self.login.deadline);
            }
            let has_room = self.in_flight.len() < MAX_IN_FLIGHT;
            let step = tokio::select! {
                biased;
                response = first_response(&mut self.in_flight) => self.acknowledge(response).await,
                frame = self.frames.next(&mut self.stream, max_bytes, is_logged_in), if has_room => match frame {
                    Ok(Some(frame)) => self.serve(frame).await,
                    Ok(None) => Err(End::Quiet),
                    Err(error) => Err(error.into()),
                },
                _ = ending.next() => Err(End::Quiet),
                _ = newer_term.next() => self.end_unless_spared().map(|()| {
                    newer_term.push(broker.newer_term(Opened { term: broker.coordinating_term(), ..self.opened }));
                }),
                () = &mut expired => Err(End::Quiet),
                () = self.login.revoked() => Err(End::Quiet),
                () = self.awaited_offsets.overdue(self.broker) => Err(End::Quiet),
            };
            if let Err(end) = step {
                return end;
            }
        }
        End::Quiet
    }

    /// Ends a connection from before this leader's term, unless Java's client only looks things up on it.
    ///
    /// That client asks for metadata on an open connection if it has one, and otherwise waits for the node that it is
    /// connecting to. If that is a former leader which hangs, its records expire. The check of the term in `fencing`
    /// still applies to a spared connection, and Java's client repeats the request that it rejects.
    fn end_unless_spared(&self) -> Result<(), End> {
        // A client learns of newer APIs only on a new connection.
        let knows_all_apis = self.offered_protocol == Some(self.broker.offered_protocol());
        if self.is_java_lookup && knows_all_apis { Ok(()) } else { Err(End::Quiet) }
    }

    /// Sends the response to the oldest produce request, and then to the following ones as far as they are complete.
    async fn acknowledge(&mut self, response: Writer) -> Result<(), End> {
        let mut next = Some(response);
        while let Some((response, InFlight { open, wants_response, .. })) =
            next.and_then(|response| Some((response, self.in_flight.pop_front()?)))
        {
            // With `acks=0`, a failure closes the connection. Storage errors are exempt, because closing it for one
            // damaged log would lose the batches for healthy logs. A transient storage error still ends the connection,
            // through `causes_retry`.
            let has_failed = !matches!(response.main_error, code::NONE | code::KAFKA_STORAGE_ERROR);
            self.is_ending |= response.causes_retry;
            self.finish(open, response, wants_response).await?;
            if has_failed && !wants_response {
                return Err(End::Quiet);
            }
            next = first_response(&mut self.in_flight).now_or_never();
        }
        Ok(self.stream.flush().await?)
    }

    /// Acknowledges all produce requests in flight.
    async fn drain(&mut self) -> Result<(), End> {
        while !self.in_flight.is_empty() {
            let response = first_response(&mut self.in_flight).await;
            self.acknowledge(response).await?;
        }
        Ok(())
    }

    /// Records a request's metrics and rejections, and sends its response if `is_sent` is true and no newer connection
    /// has overtaken this one. The response counts towards a memory budget while it is being written.
    async fn finish(&mut self, mut open: Open, response: Writer, is_sent: bool) -> io::Result<()> {
        let is_overtaken = response.main_error == code::NETWORK_EXCEPTION;
        self.is_ending |= is_overtaken;
        let is_sent = is_sent && !is_overtaken;
        if is_sent && open.response_memory.is_empty() {
            let n_bytes = response.n_bytes().saturating_sub(open.element_memory.n_bytes());
            let Ok(memory) = self.broker.response_budget.try_reserve(None, n_bytes) else {
                // The client would take the next response for the one that is dropped here, so none may be sent.
                self.in_flight.clear();
                let reason = "the response is too large for the memory that is left, \
                              because clients haven't read earlier responses";
                return Err(io::Error::new(io::ErrorKind::InvalidData, reason));
            };
            open.response_memory = memory;
        }
        let metrics = self.broker.metrics(open.api);
        metrics.answered(response.main_error.name);
        metrics.took(open.started.elapsed());
        self.log_rejections(open.api, &response);
        if is_sent { write_response(&mut self.stream, response).await } else { Ok(()) }
    }

    fn log_rejections(&self, api: Option<ApiKey>, response: &Writer) {
        for (resource, failure) in &response.rejections {
            let subject = self.login.caller.as_ref().map(|caller| caller.name());
            self.broker.rejections.warn_of_request(&RejectedRequest {
                client: self.client.address,
                client_id: &self.header.client_id,
                subject: subject.filter(|name| !name.is_empty()),
                method: method_name(api),
                code: failure.code.name,
                resource,
                reason: failure.message.as_deref().unwrap_or_default(),
            });
        }
    }

    /// Whether the connection has to end instead of serving another request.
    fn has_to_close(&self, now: Instant) -> bool {
        // A node of an older version has appeared since the client asked for the API versions. Closing the connection
        // makes the client ask again.
        let has_stale_versions =
            self.offered_protocol.is_some_and(|offered| offered > self.broker.offered_protocol());
        self.shutdown.is_requested()
            || now >= self.login.deadline
            || self.login.is_revoked()
            || has_stale_versions
    }

    async fn serve(&mut self, (bytes, mut reservation): Frame) -> Result<(), End> {
        let started = Instant::now();
        if self.has_to_close(started) {
            return Err(End::Quiet);
        }

        if self.login.expects_bare_message() {
            return self.authenticate_bare(&bytes).await;
        }

        let (DecodedRequest { request, .. }, mut element_memory) = self.admit(bytes).await?;
        let api = self.header.api();
        self.is_java_lookup &= is_lookup(&request);
        // These requests may wait for a whole rebalance, so they release their reservations. The data that they leave
        // in the group counts towards the group's memory limit instead.
        if matches!(api, Some(ApiKey::JoinGroup | ApiKey::SyncGroup)) {
            reservation = Reservation::default();
            element_memory = Reservation::default();
        }
        let mut open = Open {
            api,
            started,
            element_memory,
            response_memory: ResponseReservation::default(),
            _held: (self.slots.requests.begin(), reservation),
        };
        let mut out = self.header.response();

        if api != Some(ApiKey::Produce) {
            self.drain().await?;
        }
        let mut is_last = false;
        match request {
            Request::ApiVersions(software) => self.offer_versions(&software, &mut out),
            // Some clients take a connection that closes later in a login for a wrong password, and give up for good.
            Request::SaslHandshake { .. } if self.broker.awaits_stored_access() => {
                return Err(unavailable(self.broker, &self.header));
            }
            Request::SaslHandshake { mechanism } => self.login.handshake(&mechanism, &mut out),
            Request::SaslAuthenticate(message) => {
                let reply = self.authenticate(&message).await?;
                is_last = reply.is_err();
                write_reply(reply, &mut out);
            }
            Request::Produce(request) => {
                // Once the batches are submitted, they have a deadline.
                let _wait = self.broker.begin_wait();
                let wants_response = request.acks != 0;
                let call =
                    call(self.broker, (self.client, self.opened), &self.login, &self.header)?;
                let request = produce::submit(
                    &Call { is_kafka_python: self.is_kafka_python, ..call },
                    request,
                    &self.unacknowledged,
                    &mut self.produced,
                    &mut self.is_redirected,
                    out,
                )
                .await;
                self.is_ending |= !request.may_continue;
                self.in_flight.push_back(InFlight { open, request, wants_response });
                return Ok(());
            }
            Request::Unsupported(response) => {
                self.login.caller.as_ref().ok_or_else(no_login)?;
                out = response;
            }
            Request::Other(request) => {
                open.response_memory = Box::pin(self.respond(request, &mut out)).await?
            }
        }

        self.finish(open, out, true).await?;
        self.stream.flush().await?;
        if is_last { Err(End::Quiet) } else { Ok(()) }
    }

    /// Responds to ApiVersions, and notes what follows from the name of the client's library.
    fn offer_versions(&mut self, software: &Software, out: &mut Writer) {
        if self.broker.topics.compresses_fetches {
            self.codecs = ClientCodecs::of(&software.name);
        }
        self.is_kafka_python = software.name == "kafka-python";
        self.forgets_brokers = software.forgets_brokers();
        self.is_java_lookup = software.is_java();
        let protocol = *self.offered_protocol.insert(self.broker.offered_protocol());
        api::versions(self.header.version, software, protocol, &self.broker.admission, out);
    }

    /// Decodes a request, and reserves memory for its elements. If the request has to wait for that memory, the decoded
    /// form is dropped during the wait, and the bytes are decoded again afterwards.
    async fn admit(&mut self, bytes: Bytes) -> Result<(DecodedRequest, Reservation), End> {
        let decoded =
            DecodedRequest::of(bytes.clone(), &mut self.header).map_err(End::Violation)?;
        let api = self.header.api();
        let element_bytes = decoded.element_bytes;
        let budget = match api {
            Some(ApiKey::Fetch) => &self.broker.fetch_budget,
            _ => &self.broker.element_budget,
        };
        if let Ok(memory) = budget.try_reserve(element_bytes) {
            return Ok((decoded.limit_wait(budget, Duration::ZERO), memory));
        }
        drop(decoded);
        let started = Instant::now();
        // This connection's produce requests may hold the memory, and release it only when they are acknowledged.
        self.drain().await?;
        let memory = tokio::select! {
            memory = budget.reserve(element_bytes) => memory,
            // A producer with `acks=0` may close the connection right after sending, and its batches still count.
            () = self.frames.closed(&mut self.stream), if api != Some(ApiKey::Produce) => return Err(End::Quiet),
            () = self.shutdown.requested() => return Err(End::Quiet),
            () = self.login.revoked() => return Err(End::Quiet),
        };
        let decoded = DecodedRequest::of(bytes, &mut self.header).map_err(End::Violation)?;
        Ok((decoded.limit_wait(budget, started.elapsed()), memory))
    }

    /// Serves a request other than Produce, ApiVersions and those of SASL. A request that may wait for long is
    /// abandoned if the client disconnects, the server stops or the login ends. Others run to completion.
    async fn respond(
        &mut self,
        request: Other,
        out: &mut Writer,
    ) -> Result<ResponseReservation, End> {
        let may_wait = matches!(
            request,
            Other::Fetch(_) | Other::ListOffsets(_) | Other::JoinGroup(..) | Other::SyncGroup(..)
        );
        // On a node that is cut off from its cluster, these requests would wait for a leader that the node can't find.
        // Closing the connection makes the client ask another node. A fetch isn't among them, because it notices the
        // change itself and responds with an error.
        let needs_leader = matches!(
            request,
            Other::Metadata { .. }
                | Other::ListOffsets(_)
                | Other::OffsetFetch(_)
                | Other::DescribeGroups(_)
                | Other::ConsumerGroupDescribe(_)
        );
        let announced = match &request {
            Other::AddOffsetsToTxn(claim, group) if self.forgets_brokers => {
                Some((claim.id.clone(), group.clone()))
            }
            _ => None,
        };

        let call = call(self.broker, (self.client, self.opened), &self.login, &self.header)?;
        let call = Call { codecs: self.codecs, forgets_brokers: self.forgets_brokers, ..call };
        let mut node = call.set.backend.watch_state();
        // Whatever error FindCoordinator returns, the client would keep asking this node, so the connection is closed.
        self.is_ending |=
            matches!(request, Other::FindCoordinator { .. }) && node.current().is_cut_off;
        let memory = tokio::select! {
            biased;
            responded = api::respond(&call, request, &mut self.watched, &mut self.fetch_session, out) => responded.ok_or_else(|| unavailable(self.broker, &self.header)),
            () = node.cut_off(), if needs_leader => Err(unavailable(self.broker, &self.header)),
            () = self.frames.closed(&mut self.stream), if may_wait => Err(End::Quiet),
            () = self.shutdown.requested(), if may_wait => Err(End::Quiet),
            () = sleep_until(self.login.deadline), if may_wait && self.broker.admission.is_guarded() => Err(End::Quiet),
            () = self.login.revoked(), if may_wait => Err(End::Quiet),
        }?;
        if call.caller.lacked_trust() {
            return Err(unavailable(self.broker, &self.header));
        }

        if let Some((transactional_id, group)) = announced
            && out.main_error == code::NONE
        {
            self.awaited_offsets.begin(self.broker, transactional_id, group);
        }
        Ok(memory)
    }

    /// Passes a SASL message to the login. If the server is too busy to check it, the connection is closed, so that the
    /// client tries again.
    async fn authenticate(&mut self, message: &[u8]) -> Result<Result<Reply, Failure>, End> {
        if message.len() > BUFFER_BYTES {
            return Err(End::Violation(format!(
                "a SASL message has more than {BUFFER_BYTES} bytes"
            )));
        }
        let reply = Box::pin(self.login.authenticate(message)).await;
        if !matches!(reply, Ok(Ok(_))) {
            sleep(REJECTION_DELAY).await;
        }
        reply.map_err(|Busy(reason)| End::Violation(reason))
    }

    /// Serves a SASL message that came as raw bytes. The reply has the same form, and a failure is reported by closing
    /// the connection.
    async fn authenticate_bare(&mut self, message: &[u8]) -> Result<(), End> {
        let reply = self.authenticate(message).await?.map_err(|_| End::Quiet)?;
        self.stream.write_all(&Writer::bare().bytes(reply.message.as_bytes()).bytes).await?;
        Ok(self.stream.flush().await?)
    }
}

/// Builds the context of a request. This fails while the server is still opening its logs, which closes the connection
/// and makes the client connect again, perhaps to another node.
fn call<'a>(
    broker: &'a Broker,
    (client, connection): (&'a KafkaClientInfo, Opened),
    login: &'a Login<'_>,
    header: &'a Header,
) -> Result<Call<'a>, End> {
    let caller = login.caller.as_ref().ok_or_else(no_login)?;
    let set = broker.logs.set().map_err(|_| unavailable(broker, header))?;
    Ok(Call {
        broker,
        set,
        client,
        connection,
        caller,
        client_id: &header.client_id,
        codecs: ClientCodecs::default(),
        is_kafka_python: false,
        forgets_brokers: false,
        confirmed: <_>::default(),
    })
}

/// Whether a request belongs to a login, or is one that a client sends to whichever node it is connected to.
const fn is_lookup(request: &Request) -> bool {
    match request {
        Request::Other(Other::InitProducerId(request)) => request.transactional_id.is_none(),
        Request::Other(Other::Metadata { .. } | Other::FindCoordinator { .. })
        | Request::SaslHandshake { .. }
        | Request::SaslAuthenticate(_) => true,
        _ => false,
    }
}

fn no_login() -> End {
    End::Violation("the client hasn't logged in: it needs SASL with a password or a token".into())
}

/// Counts a request that the server can't serve at present. Its connection is closed without a response.
fn unavailable(broker: &Broker, header: &Header) -> End {
    broker.metrics(header.api()).answered(code::BROKER_NOT_AVAILABLE.name);
    End::Quiet
}

/// Waits for the response to the oldest produce request. Never returns if no request is in flight.
async fn first_response(in_flight: &mut VecDeque<InFlight>) -> Writer {
    match in_flight.front_mut() {
        Some(first) => first.request.response.as_mut().await,
        None => pending().await,
    }
}

/// The estimated memory that one element of an array takes while its request is served, including its part of the
/// response. A response that is longer reserves the difference when it is sent.
const ELEMENT_BYTES: usize = 768;

/// This many elements need no reservation, so that heartbeats and small fetches never wait for memory.
const N_FREE_ELEMENTS: usize = 64;

/// The longest wait of a fetch while memory is short. Without any wait, idle consumers would poll in a busy loop.
const SHORT_WAIT: Duration = Duration::from_millis(100);

/// Decodes a request, and estimates the memory that serving it takes.
///
/// The length of a request says little about that memory. For example, a partition takes a few bytes in a fetch
/// request, but hundreds while the fetch waits for records.
pub(super) struct DecodedRequest {
    pub(super) request: Request,
    /// The memory that the request must reserve for its decoded elements.
    pub(super) element_bytes: usize,
}

impl DecodedRequest {
    /// Decodes a request. `header` is set even if the body is malformed, and the error says what is wrong.
    pub(super) fn of(bytes: Bytes, header: &mut Header) -> Result<DecodedRequest, String> {
        let mut reader = Reader::new(bytes);
        *header = Header::decode(&mut reader)
            .map_err(|Malformed(reason)| format!("a request is malformed: {reason}"))?;
        let Header { api_key, version, .. } = *header;
        let request = Request::decode(header, &mut reader).map_err(|Malformed(reason)| {
            format!("a request for API {api_key} in version {version} can't be decoded: {reason}")
        })?;
        let element_bytes = reader.n_elements().saturating_sub(N_FREE_ELEMENTS) * ELEMENT_BYTES;
        Ok(DecodedRequest { request, element_bytes })
    }

    /// Shortens the long poll of a fetch that has reserved its memory from `budget`. Other requests are unchanged.
    ///
    /// Once more than half of the budget is reserved, a fetch that needs memory may wait only for [`SHORT_WAIT`]. Long
    /// polls thus hold at most half of the budget, and the other fetches take turns with the rest.
    ///
    /// `waited` is how long the fetch has waited for memory, and is subtracted from its long poll. Otherwise each
    /// queued fetch would add a full wait to the delay of those behind it.
    fn limit_wait(mut self, budget: &ByteBudget, waited: Duration) -> DecodedRequest {
        if let Request::Other(Other::Fetch(fetch)) = &mut self.request {
            let is_short = self.element_bytes > 0 && budget.reserved_bytes() > budget.free_bytes();
            let max_wait = if is_short { SHORT_WAIT } else { MAX_WAIT };
            let waited_ms = i32::try_from(waited.as_millis()).unwrap_or(i32::MAX);
            fetch.max_wait_ms =
                fetch.max_wait_ms.min(max_wait.as_millis() as i32).saturating_sub(waited_ms);
        }
        self
    }
}

#[cfg(test)]
mod tests;
