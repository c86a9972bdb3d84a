//! A gRPC service with an in-memory log. Tests choose what happens to each call.
//!
//! Its log forgets a producer as soon as it has stored a batch, so it rejects the retry that a real log would recognize.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use futures_util::{Stream, StreamExt, stream};
use proglog::testing::log::{LogId, LogName};
use proglog::testing::wire::v1;
use proglog::testing::wire::v1::log_server::{Log, LogServer};
use tokio::net::TcpListener;
use tokio::sync::Notify;
use tonic::body::Body;
use tonic::codegen::http;
use tonic::server::Grpc;
use tonic::transport::server::TcpIncoming;
use tonic::{Request, Response, Status, Streaming};
use tonic_prost::ProstCodec;
use tower::{ServiceExt, service_fn};

type Responses<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// What happens to an append.
#[derive(Clone, Debug)]
pub(crate) enum Fate {
    /// It is appended and acknowledged.
    Done,
    /// It is appended, but the response is lost.
    DoneUnheard,
    /// It is appended, and no response is ever sent.
    DoneSilently,
    /// It is appended, and acknowledged when the test says so.
    DoneLate,
    /// It is lost before it arrives.
    Lost,
    /// It is rejected with this status.
    Rejected(Box<Status>),
    /// It isn't appended, and no response is ever sent.
    Ignored,
}

/// A fake server. Its state is shared by all clones.
#[derive(Clone, Default)]
pub(crate) struct Fake {
    pub(crate) fates: Arc<Mutex<Vec<Fate>>>,
    pub(crate) records: Arc<Mutex<Vec<v1::Record>>>,
    /// Counts the appends that have met a fate.
    pub(crate) n_appends: Arc<Mutex<u64>>,
    /// The producer and the sequence of each stored batch.
    pub(crate) stored: Arc<Mutex<Vec<Option<v1::Producer>>>>,
    /// Notified after an append with [`Fate::DoneSilently`] or [`Fate::DoneLate`].
    pub(crate) unheard: Arc<Notify>,
    /// Sends the response to an append with [`Fate::DoneLate`], once notified.
    pub(crate) late: Arc<Notify>,
    /// Notified when a single record is read.
    pub(crate) read: Arc<Notify>,
    /// Notified when a stream that follows the log is opened.
    pub(crate) followed: Arc<Notify>,
    /// Ends streams that follow the log, once notified.
    pub(crate) cut: Arc<Notify>,
    /// Whether they end because this server has failed, instead of the connection.
    pub(crate) has_failed: Arc<AtomicBool>,
    /// The code with which `GetLog` says that appends are rejected.
    pub(crate) refusal: Option<&'static str>,
}

impl Fake {
    pub(crate) fn with(fates: impl IntoIterator<Item = Fate>) -> Fake {
        let mut fates: Vec<Fate> = fates.into_iter().collect();
        fates.reverse();
        Fake { fates: Arc::new(Mutex::new(fates)), ..Fake::default() }
    }

    pub(crate) async fn serve(&self) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address");
        let fake = self.clone();
        let service = service_fn(move |request| fake.clone().respond(request));
        let serving = tonic::transport::Server::builder()
            .serve_with_incoming(service, TcpIncoming::from(listener));
        tokio::spawn(serving);
        address
    }

    /// Serves `Log`, and the two methods of `Logs` that an append needs.
    pub(crate) async fn respond(
        self,
        request: http::Request<Body>,
    ) -> Result<http::Response<Body>, Infallible> {
        Ok(match request.uri().path() {
            "/log.v1.Logs/ListLogs" => {
                let list = service_fn(move |_: Request<v1::ListLogsRequest>| self.clone().list());
                Grpc::new(ProstCodec::default()).unary(list, request).await
            }
            "/log.v1.Logs/ProduceBatch" => {
                let produce = service_fn(move |request| self.clone().meet_fate(request));
                Grpc::new(ProstCodec::default()).unary(produce, request).await
            }
            _ => LogServer::new(self).oneshot(request).await?,
        })
    }

    async fn list(self) -> Result<Response<v1::ListLogsResponse>, Status> {
        let log = v1::LogSummary {
            name: LogName::default().to_string(),
            log_id: LogId::default().to_string(),
            ..Default::default()
        };
        Ok(Response::new(v1::ListLogsResponse { logs: vec![log], ..Default::default() }))
    }

    async fn meet_fate(
        self,
        request: Request<v1::ProduceBatchRequest>,
    ) -> Result<Response<v1::ProduceBatchResponse>, Status> {
        if self.stored.lock().expect("no panic").contains(&request.get_ref().producer) {
            return Err(rejection(tonic::Code::FailedPrecondition, "PRODUCER_UNKNOWN", &[]));
        }
        *self.n_appends.lock().expect("no panic") += 1;
        let fate = self.fates.lock().expect("no panic").pop().unwrap_or(Fate::Done);
        match fate {
            Fate::Done => self.append(request.into_inner()).map(Response::new),
            Fate::DoneUnheard => {
                self.append(request.into_inner())?;
                Err(Status::unavailable("the connection broke"))
            }
            Fate::DoneSilently => {
                self.append(request.into_inner())?;
                self.unheard.notify_one();
                std::future::pending().await
            }
            Fate::DoneLate => {
                let response = self.append(request.into_inner())?;
                self.unheard.notify_one();
                self.late.notified().await;
                Ok(Response::new(response))
            }
            Fate::Lost => Err(Status::unavailable("the connection broke")),
            Fate::Rejected(status) => Err(*status),
            Fate::Ignored => std::future::pending().await,
        }
    }

    pub(crate) fn values(&self) -> Vec<String> {
        let records = self.records.lock().expect("no panic");
        records.iter().map(|record| String::from_utf8_lossy(&record.value).into()).collect()
    }

    pub(crate) fn n_appends(&self) -> u64 {
        *self.n_appends.lock().expect("no panic")
    }

    fn append(&self, request: v1::ProduceBatchRequest) -> Result<v1::ProduceBatchResponse, Status> {
        let mut records = self.records.lock().expect("no panic");
        let next = records.len() as u64;
        if let Some(expected) = request.expected_offset.filter(|expected| *expected != next) {
            return Err(rejection(
                tonic::Code::FailedPrecondition,
                "OFFSET_MISMATCH",
                &[("expected", expected), ("next", next)],
            ));
        }
        self.stored.lock().expect("no panic").push(request.producer);
        for record in request.records {
            let offset = records.len() as u64;
            records.push(v1::Record { offset, ..record });
        }
        let durability = v1::Durability::Fsync.into();
        let last_offset = records.len() as u64 - 1;
        Ok(v1::ProduceBatchResponse {
            first_offset: next,
            last_offset,
            durability,
            ..Default::default()
        })
    }
}

/// Returns a status as the real server builds it.
pub(crate) fn rejection(code: tonic::Code, reason: &str, numbers: &[(&str, u64)]) -> Status {
    use tonic_types::{ErrorDetails, StatusExt};
    let numbers = numbers.iter().map(|(name, number)| ((*name).to_owned(), number.to_string()));
    let mut details = ErrorDetails::with_error_info(
        reason,
        "proglog",
        numbers.collect::<std::collections::HashMap<_, _>>(),
    );
    if matches!(reason, "BUSY" | "CLOSED" | "NO_LEADER") {
        details.set_retry_info(Some(std::time::Duration::from_millis(1)));
    }
    Status::with_error_details(code, "no", details)
}

#[tonic::async_trait]
impl Log for Fake {
    type ProduceStreamStream = Responses<v1::ProduceResponse>;
    type ConsumeStreamStream = Responses<v1::ConsumeResponse>;
    type ConsumeBatchStream = Responses<v1::ConsumeBatchResponse>;

    async fn produce_batch(
        &self,
        _: Request<v1::ProduceBatchRequest>,
    ) -> Result<Response<v1::ProduceBatchResponse>, Status> {
        Err(Status::unimplemented("produce_batch"))
    }

    async fn consume_batch(
        &self,
        request: Request<v1::ConsumeBatchRequest>,
    ) -> Result<Response<Self::ConsumeBatchStream>, Status> {
        let request = request.into_inner();
        let records = self.records.lock().expect("no panic").clone();
        let end = request.end_offset.unwrap_or(u64::MAX).min(records.len() as u64);
        let records = records[request.offset as usize..end as usize].to_vec();
        let message =
            v1::ConsumeBatchResponse { records, missing: Vec::new(), ..Default::default() };
        let messages = stream::iter((!message.records.is_empty()).then_some(Ok(message)));
        if !request.follow {
            return Ok(Response::new(Box::pin(messages)));
        }
        self.followed.notify_one();
        let cut = Arc::clone(&self.cut);
        let has_failed = Arc::clone(&self.has_failed);
        let broken = stream::once(async move {
            cut.notified().await;
            match has_failed.load(Ordering::Relaxed) {
                true => Err(rejection(tonic::Code::Unavailable, "TAKES_NO_PART", &[])),
                false => Err(Status::unavailable("the connection broke")),
            }
        });
        Ok(Response::new(Box::pin(messages.chain(broken))))
    }

    async fn get_log(
        &self,
        _: Request<v1::GetLogRequest>,
    ) -> Result<Response<v1::GetLogResponse>, Status> {
        let next_offset = self.records.lock().expect("no panic").len() as u64;
        let durability = v1::Durability::Fsync.into();
        let refusal =
            self.refusal.map(|code| v1::Refusal { code: code.into(), message: "no".into() });
        Ok(Response::new(v1::GetLogResponse {
            next_offset,
            durability,
            refusal,
            ..Default::default()
        }))
    }

    async fn consume(
        &self,
        request: Request<v1::ConsumeRequest>,
    ) -> Result<Response<v1::ConsumeResponse>, Status> {
        let offset = request.into_inner().offset as usize;
        let record = self.records.lock().expect("no panic").get(offset).cloned();
        let Some(record) = record else { return std::future::pending().await };
        self.read.notify_one();
        Ok(Response::new(v1::ConsumeResponse { record: Some(record) }))
    }

    async fn produce(
        &self,
        _: Request<v1::ProduceRequest>,
    ) -> Result<Response<v1::ProduceResponse>, Status> {
        Err(Status::unimplemented("produce"))
    }

    async fn produce_stream(
        &self,
        _: Request<Streaming<v1::ProduceRequest>>,
    ) -> Result<Response<Self::ProduceStreamStream>, Status> {
        Err(Status::unimplemented("produce_stream"))
    }

    async fn consume_stream(
        &self,
        _: Request<v1::ConsumeRequest>,
    ) -> Result<Response<Self::ConsumeStreamStream>, Status> {
        Err(Status::unimplemented("consume_stream"))
    }

    async fn get_servers(
        &self,
        _: Request<v1::GetServersRequest>,
    ) -> Result<Response<v1::GetServersResponse>, Status> {
        Err(Status::unimplemented("get_servers"))
    }
}
