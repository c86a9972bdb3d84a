//! The methods of `log.v1.Log`.

use std::sync::Arc;

use futures_util::StreamExt;
use prost::Message;
use tonic::metadata::MetadataValue;
use tonic::{Request, Response, Status, Streaming};

use super::batch;
use super::batch_stream::BatchStream;
use super::consume::{self, LogSource, Records};
use super::long_calls::LongCall;
use super::messages::MessageLimits;
use super::produce::{self, Acknowledgements, AppendTarget};
use super::response_memory::ResponseMemory;
use super::status::{status, with_code, with_record_number};
use super::target;
use crate::error::StableCode;
use crate::log::LogName;
use crate::server::Shutdown;
use crate::server::addresses::GrpcEndpoint;
use crate::server::admission::Admission;
use crate::server::limits::byte_budget::ByteBudget;
use crate::server::limits::filter_budget::FilterBudget;
use crate::server::limits::record_check::check_records;
use crate::server::limits::timestamps::TimestampLimit;
use crate::service::{
    self, Append, Batch, LogHandle, LogRegistry, Offset, Producer, Queued, Receipt, Record,
    ServerInfo, ServerRole, ServiceError, SubmitError,
};
use crate::wire::{ALLOW_UNCONFIRMED, v1};

/// The metadata key that marks a response whose offsets may be stale.
const UNCONFIRMED: &str = "proglog-unconfirmed";

/// The most times that one call may look up.
const MAX_TIMES: usize = 1000;

/// Implements the methods, over the logs of a server.
#[derive(Debug)]
pub(super) struct LogService {
    pub(super) logs: Arc<LogRegistry>,
    pub(super) admission: Admission,
    pub(super) filter_budget: FilterBudget,
    pub(super) buffer_budget: ByteBudget,
    pub(super) limits: Arc<MessageLimits>,
    pub(super) timestamps: TimestampLimit,
    pub(super) endpoint: GrpcEndpoint,
    pub(super) shutdown: Shutdown,
}

impl LogService {
    /// Appends the records of one request. Also returns the number of those that retention may remove at once.
    async fn append(
        &self,
        (name, log): (&LogName, &LogHandle),
        mut batch: Batch,
        producer: Option<Producer>,
    ) -> Result<(Receipt, u64), Status> {
        let max_record_bytes = log.info().max_record_bytes;
        let checked = check_records(&mut batch.records, max_record_bytes, self.timestamps.of(log));
        let append = Append::new(service::Records::Separate(batch), producer);
        // The memory for the request's message is reserved already.
        let n_bytes = append.size.memory_bytes - append.size.content_bytes;
        let submitted =
            self.limits.submit(n_bytes, self.logs.submit(name, log, append, checked)).await;
        let Queued { pending, n_expired } = submitted.map_err(|error| match error {
            SubmitError::Invalid(record) => {
                with_record_number(status(&record.error), record.number)
            }
            SubmitError::Service(error) => status(&error),
        })?;
        Ok((pending.receipt().await?, n_expired))
    }

    fn source<T>(&self, log: LogHandle, request: &Request<T>) -> Result<LogSource, Status> {
        Ok(LogSource {
            log,
            memory: ResponseMemory::of(request)?,
            buffer_budget: self.buffer_budget.clone(),
            shutdown: self.shutdown.clone(),
        })
    }
}

#[tonic::async_trait]
impl v1::log_server::Log for LogService {
    type ProduceStreamStream = Acknowledgements;
    type ConsumeStreamStream = Records<v1::ConsumeResponse>;
    type ConsumeBatchStream = Records<v1::ConsumeBatchResponse>;

    async fn produce(
        &self,
        request: Request<v1::ProduceRequest>,
    ) -> Result<Response<v1::ProduceResponse>, Status> {
        let log = target::log(&self.logs, &request).await?;
        let producer = target::producer(&request, None)?;
        let name = target::name(&request);
        let batch = batch::of_one(request.into_inner())?;
        let (receipt, _) = self.append((&name, &log), batch, producer).await?;
        let offset = receipt.appended.first_offset;
        Ok(with_summary(Some(offset), v1::ProduceResponse { offset: offset.0 }))
    }

    async fn produce_batch(
        &self,
        request: Request<v1::ProduceBatchRequest>,
    ) -> Result<Response<v1::ProduceBatchResponse>, Status> {
        let log = target::log(&self.logs, &request).await?;
        let producer = target::producer(&request, request.get_ref().producer.as_ref())?;
        let name = target::name(&request);
        let batch = batch::of_many(request.into_inner())?;
        let (receipt, n_expired) = self.append((&name, &log), batch, producer).await?;
        let Receipt { appended, is_duplicate } = receipt;
        let response = v1::ProduceBatchResponse {
            duplicate: is_duplicate,
            n_expired,
            first_offset: appended.first_offset.0,
            last_offset: appended.last_offset.0,
            durability: v1::Durability::from(appended.durability).into(),
        };
        Ok(with_summary(Some(appended.first_offset), response))
    }

    async fn produce_stream(
        &self,
        request: Request<Streaming<v1::ProduceRequest>>,
    ) -> Result<Response<Acknowledgements>, Status> {
        let long = LongCall::of(&request)?;
        target::expect_no_key(&request)?;
        let log = target::log(&self.logs, &request).await?;
        let target = AppendTarget {
            log,
            name: target::name(&request),
            logs: Arc::clone(&self.logs),
            limits: Arc::clone(&self.limits),
        };
        let batches = BatchStream::new(request.into_inner(), target.log.clone(), self.timestamps);
        let acknowledged = produce::stream(target, batches, self.shutdown.clone());
        let acknowledged = acknowledged.enumerate().map(|(n_before, acknowledgement)| {
            acknowledgement.map_err(|status| with_record_number(status, n_before as u64 + 1))
        });
        Ok(Response::new(Box::pin(long.track(acknowledged))))
    }

    async fn consume(
        &self,
        request: Request<v1::ConsumeRequest>,
    ) -> Result<Response<v1::ConsumeResponse>, Status> {
        let log = target::log(&self.logs, &request).await?;
        let memory = ResponseMemory::of(&request)?;
        let offset = Offset(request.into_inner().offset);
        let record = memory.read(|| log.read(offset), Record::memory_bytes).await?;
        Ok(with_summary(Some(offset), v1::ConsumeResponse { record: Some(record.into()) }))
    }

    async fn consume_stream(
        &self,
        request: Request<v1::ConsumeRequest>,
    ) -> Result<Response<Records<v1::ConsumeResponse>>, Status> {
        let log = target::log(&self.logs, &request).await?;
        let source = self.source(log, &request)?;
        let long = LongCall::of(&request)?;
        let from = Offset(request.into_inner().offset);
        Ok(Response::new(Box::pin(long.track(consume::one_by_one(source, from)))))
    }

    async fn consume_batch(
        &self,
        request: Request<v1::ConsumeBatchRequest>,
    ) -> Result<Response<Records<v1::ConsumeBatchResponse>>, Status> {
        let log = target::log(&self.logs, &request).await?;
        let source = self.source(log, &request)?;
        let long = request.get_ref().follow.then(|| LongCall::of(&request)).transpose()?;
        let filter = consume::filter_of(request.get_ref())?;
        let filter_memory = self.filter_budget.reserve(filter.as_ref())?;
        let records = consume::in_batches(source, request.get_ref(), filter, filter_memory).await?;
        Ok(Response::new(match long {
            Some(long) => Box::pin(long.track(records)),
            None => records,
        }))
    }

    async fn get_servers(
        &self,
        _: Request<v1::GetServersRequest>,
    ) -> Result<Response<v1::GetServersResponse>, Status> {
        let response = match self.logs.cluster() {
            Some(cluster) => {
                let server = |server| server_of_cluster(server, &self.endpoint);
                let servers = cluster.servers.into_iter().filter_map(server).collect();
                v1::GetServersResponse { servers, cluster_id: cluster.id }
            }
            // A client that gets an empty list retries. One that is told of a single node might stay with it.
            None if self.logs.is_replicated() => v1::GetServersResponse::default(),
            None => v1::GetServersResponse {
                servers: vec![v1::Server {
                    id: "standalone".to_owned(),
                    rpc_addr: self.endpoint.address().to_owned(),
                    is_leader: true,
                }],
                cluster_id: 0,
            },
        };
        Ok(with_summary(None, response))
    }

    async fn get_log(
        &self,
        request: Request<v1::GetLogRequest>,
    ) -> Result<Response<v1::GetLogResponse>, Status> {
        let log = target::log(&self.logs, &request).await?;
        let allowed = request.metadata().get(ALLOW_UNCONFIRMED);
        let is_unconfirmed =
            allowed.is_some_and(|value| value == "true") && self.logs.is_replicated();
        let times = request.into_inner().timestamps_us;
        if times.len() > MAX_TIMES {
            let message =
                format!("the request has {} times, over the limit of {MAX_TIMES}", times.len());
            let hint = "ask about fewer at a time";
            return Err(with_code(&StableCode::TooManyTimes, &message, hint));
        }
        if !is_unconfirmed {
            log.latest_info().await?;
        }
        let mut response = with_summary(None, describe(&log, &times).await?);
        if is_unconfirmed {
            response.metadata_mut().insert(UNCONFIRMED, MetadataValue::from_static("true"));
        }
        Ok(response)
    }
}

/// A node as `GetServers` lists it. One that clients of this endpoint can't reach is left out.
fn server_of_cluster(server: ServerInfo, endpoint: &GrpcEndpoint) -> Option<v1::Server> {
    let address = match endpoint {
        GrpcEndpoint::Internal(_) => server.grpc_address,
        GrpcEndpoint::External(_) => server.external_grpc_address,
    };
    let is_leader = server.role == ServerRole::Leader;
    Some(v1::Server { id: server.name, rpc_addr: address?, is_leader })
}

/// The summary of a unary response for the request log.
#[derive(Clone, Copy, Debug)]
pub(super) struct ResponseSummary {
    /// The offset that the request is about.
    pub(super) offset: Option<u64>,
    /// The length of the message, before compression.
    pub(super) bytes: usize,
}

fn with_summary<T: Message>(offset: Option<Offset>, message: T) -> Response<T> {
    let mut response = Response::new(message);
    if tracing::enabled!(tracing::Level::INFO) {
        let offset = offset.map(|offset| offset.0);
        let bytes = response.get_ref().encoded_len();
        response.extensions_mut().insert(ResponseSummary { offset, bytes });
    }
    response
}

async fn describe(
    log: &LogHandle,
    timestamps_us: &[u64],
) -> Result<v1::GetLogResponse, ServiceError> {
    let mut offsets_at = Vec::with_capacity(timestamps_us.len());
    let mut ends_at = Vec::with_capacity(timestamps_us.len());
    for &timestamp_us in timestamps_us {
        let found = log.offset_at_time(timestamp_us).await?;
        offsets_at.push(found.0);
        ends_at.push(service::end_of_span(log, found, timestamp_us).await?.0);
    }
    // Many callers need no end of a search, and the others can do without it, so a failure only leaves it out.
    let end_of_search = match ends_at.last().zip(timestamps_us.last()) {
        Some((&end, &until_us)) => {
            service::end_of_search(log, Offset(end), until_us).await.ok().map(|end| end.0)
        }
        None => None,
    };

    let details = log.details().await?;
    // Read last, so that none of the offsets above is past the end that it reports.
    let (info, end) = log.info_and_end();

    Ok(v1::GetLogResponse {
        lowest_offset: info.lowest.0,
        next_offset: info.next.0,
        append_offset: Some(end.0),
        first_lost_offset: log.first_lost().map(|offset| offset.0),
        committed_offset: info.committed.0,
        first_timestamp_us: details.ends.first_timestamp_us,
        last_timestamp_us: details.ends.last_timestamp_us,
        n_segments: details.n_segments,
        size_bytes: details.size_bytes,
        durability: v1::Durability::from(info.durability).into(),
        max_record_bytes: info.max_record_bytes,
        refusal: info.refusal.map(|refusal| v1::Refusal {
            code: refusal.code.to_string(),
            message: refusal.to_string(),
        }),
        offsets_at,
        ends_at,
        end_of_search,
        checksums: v1::Checksums::from(details.ends.checksums).into(),
        n_damaged: details.n_damaged,
        log_id: log.id.to_string(),
    })
}
