//! `POST /v1/topics/{topic}/records`: appends the records of a body to the partitions of a topic.
//!
//! All records are assigned to their partitions and checked before any is submitted. So only a fault of the server, such
//! as a full disk or a failover, makes some partitions store their records and others not.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::slice;

use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use clap::ValueEnum;
use hyper::StatusCode;
use serde::Serialize;
use utoipa::ToSchema;

use super::super::app::App;
use super::super::body::UnreadBody;
use super::super::context::Context;
use super::super::document::document;
use super::super::problem::Problem;
use super::super::producer;
use super::super::query::Query;
use super::super::request_error::RequestError;
use super::append_body::{BodyFormat, EXPIRED};
use crate::error::StableCode;
use crate::log::{LogEntry, LogError, count_partitions};
use crate::records::TopicRecord;
use crate::records::partitioner::{KeyCheck, PartitionChoice, Partitioner, Router};
use crate::server::limits::record_check::{InvalidRecord, check_records};
use crate::service::{
    Append, Batch, LogHandle, NewRecord, Producer, Receipt, Records, ScanLimits, ServiceError,
    SubmitError,
};

const KNOWN: &[&str] = &["partition", "partitioner", "timestamp", "split"];

/// The most bytes that the check of the partitioner reads in one partition, unless its first record is larger.
const KEY_CHECK_BYTES: usize = 64 << 10;

/// The response to an append to a topic.
#[derive(Serialize, ToSchema)]
pub(in crate::server::http) struct TopicAppended {
    /// The number of records.
    records: u64,
    /// The partitions that have got records, in ascending order.
    partitions: Vec<PartitionAppended>,
    /// Present if records are older than the retention, which may remove them at once; or if most of the topic's
    /// newest keys contradict the partitioner.
    #[serde(skip_serializing_if = "Option::is_none")]
    warning: Option<String>,
}

/// The records of a request that one partition has stored.
#[derive(Serialize, ToSchema)]
pub(in crate::server::http) struct PartitionAppended {
    partition: u32,
    /// The number of records.
    records: u64,
    first_offset: u64,
    last_offset: u64,
    /// The failure that the records survive: `fsync` a power loss, `os` only a crash of the server.
    durability: &'static str,
    /// Present and true if an earlier attempt has appended the records, at these offsets.
    #[serde(skip_serializing_if = "Option::is_none")]
    duplicate: Option<bool>,
}

/// Append records to a topic
///
/// The body is that of `POST /v1/records`. A record goes to the partition in its field `partition`, or else to that of
/// its key. The records without either all go to one partition, which changes from request to request. Each partition
/// stores all of its records or none, but the request isn't atomic across partitions. If one fails, the problem lists
/// the others in `partitions`.
#[utoipa::path(
    post,
    path = "/v1/topics/{topic}/records",
    tag = "topics",
    params(
        ("topic" = String, Path, description = "The topic's name"),
        ("partition" = Option<String>, Query, description = "The partition of all records; or `key`, to ignore their field `partition`"),
        ("partitioner" = Option<String>, Query, description = "`murmur2` as in Java's client, `crc32` as in librdkafka, or `fnv1a` as in sarama; without it, murmur2 is used, and the request fails if the topic's newest keys fit only another"),
        ("timestamp" = Option<String>, Query, description = "`now`: the records get the time of the append, whatever their own times are"),
        ("split" = Option<String>, Query, description = "`json`: each JSON object of the body becomes a raw record; `lines`: each line does"),
        ("Idempotency-Key" = Option<String>, Header, description = "1 to 255 bytes; a retry with the same key appends only what is missing"),
        ("X-Proglog-Key" = Option<String>, Header, description = "The key of a raw record"),
        ("X-Proglog-Header-NAME" = Option<String>, Header, description = "A header of a raw record; NAME is its name, which the record has in lower case"),
    ),
    request_body(
        content(
            (crate::server::http::schemas::RawBytes = "application/octet-stream"),
            (crate::server::http::schemas::JsonRecord = "application/x-ndjson"),
            (crate::server::http::schemas::NewRecords = "application/json"),
        ),
    ),
    responses(
        (status = 201, description = "All partitions have stored their records", body = TopicAppended, content_type = "application/json"),
        (status = 400, description = "The body, a record, a parameter or a header is invalid"),
        (status = 404, description = "There is no such topic or partition"),
        (status = 409, description = "The topic's newest keys fit only another partitioner"),
        (status = 413, description = "The body or a record is too large"),
        (status = 422, description = "The idempotency key was used for other records"),
        (status = 503, description = "The server is too busy (with Retry-After), or a partition accepts no appends"),
        (status = 507, description = "The disk is full or nearly full"),
    ),
)]
pub(super) async fn append_to_topic(
    context: Context,
    request: Request,
) -> Result<Response, Box<Problem>> {
    let app = &*context.app;
    let parsed = parse(&request, &context);
    let body = UnreadBody::from(request);
    let (options, format) = match parsed {
        Ok(parsed) => parsed,
        Err(problem) => return Err(app.bodies.reject(body, problem).await),
    };
    let fail = format.failure();
    let (records, mut memory) =
        format.read(body, &app.bodies).await.map_err(|error| fail(error.into()))?;
    // The records move into a list for each partition.
    let reserved = app.bodies.reserve(&mut memory, records.len() * size_of::<NewRecord>());
    reserved.map_err(|error| fail(error.into()))?;
    let placed = split(&context, records, &options).await.map_err(fail)?;
    let appended = submit(app, placed, options.producer).await.map_err(fail)?;
    Ok((StatusCode::CREATED, document(&appended).map_err(|error| fail(error.into()))?)
        .into_response())
}

/// The options of an append, from its query and headers.
struct Options {
    choice: Option<PartitionChoice>,
    partitioner: Option<Partitioner>,
    forgets_times: bool,
    producer: Option<Producer>,
}

fn parse(request: &Request, context: &Context) -> Result<(Options, BodyFormat), Box<Problem>> {
    let producer = producer::key_for_topic(request.headers(), &context.caller)?;
    let partitioner = |text: &str| {
        Partitioner::from_str(text, false)
            .map_err(|_| format!("`{text}` isn't murmur2, crc32 or fnv1a"))
    };
    let is_now = |text: &str| match text {
        "now" | "input" => Ok(text == "now"),
        _ => Err(format!("`{text}` is neither now nor input")),
    };
    let of_query = || -> Result<_, RequestError> {
        let query = Query::of(request, KNOWN)?;
        let options = Options {
            choice: query.get("partition", PartitionChoice::parse)?,
            partitioner: query.get("partitioner", partitioner)?,
            forgets_times: query.get("timestamp", is_now)?.unwrap_or(false),
            producer,
        };
        Ok((options, BodyFormat::of(request, &query)?))
    };
    of_query().map_err(|error| Box::new(error.into()))
}

/// The records for one partition.
struct PartitionRecords {
    entry: LogEntry,
    log: LogHandle,
    max_record_bytes: u64,
    records: Vec<NewRecord>,
    /// The number of the first invalid record in the request, and its problem.
    rejection: Option<(u64, Box<Problem>)>,
}

/// The records of a request by partition, and what the check of the partitioner has to say.
struct Placed {
    parts: BTreeMap<u32, PartitionRecords>,
    warning: Option<String>,
}

/// Assigns the records to their partitions, and checks them.
async fn split(
    context: &Context,
    mut records: Vec<TopicRecord>,
    options: &Options,
) -> Result<Placed, Problem> {
    let app = &*context.app;
    let catalog = app.logs.set()?.current_catalog().await?;
    let mut logs = catalog.topic(context.name())?;
    logs.truncate(count_partitions(logs.iter().map(|log| &log.name)) as usize);
    let mut router =
        Router::new(context.name(), logs.len(), options.partitioner.unwrap_or_default())?;
    // A retry has to send its records without a key where the first attempt has sent them.
    router.batch_number = options.producer.map_or(router.batch_number, |key| key.hash_of_id());

    for record in &mut records {
        options.choice.inspect(|choice| choice.apply_to(record));
        if options.forgets_times {
            record.record.forget_times();
        }
    }

    let mut warning = None;
    if options.partitioner.is_none() && records.iter().any(TopicRecord::is_placed_by_key) {
        // The budget limits how many reads run at a time, and so the memory of the records that they hold.
        warning =
            app.response_budget.read(None, || check_keys(app, &logs, &router), |_| 0).await?.0;
    }

    let n_records = records.len();
    let mut parts = BTreeMap::new();
    for (mut record, number) in records.into_iter().zip(1..) {
        let invalid = |error| Problem::of_record(InvalidRecord { number, error }, n_records);
        let partition =
            router.partition_of(&record).map_err(|error| invalid(LogError::from(error).into()))?;
        let part = match parts.entry(partition) {
            Entry::Occupied(part) => part.into_mut(),
            Entry::Vacant(place) => {
                place.insert(PartitionRecords::new(app, logs[partition as usize]).await?)
            }
        };

        let checked = if part.entry.settings.compact && record.record.key.is_none() {
            Err(ServiceError::from(LogError::KeyRequired { record: number }).into())
        } else {
            let timestamps = app.timestamps.of(&part.log);
            check_records(slice::from_mut(&mut record.record), part.max_record_bytes, timestamps)
                .map_err(|rejected| invalid(rejected.error))
        };
        if let Err(problem) = checked {
            part.rejection.get_or_insert_with(|| (number, Box::new(problem)));
        }
        part.records.push(record.record);
    }

    if parts.is_empty() {
        return Err(ServiceError::from(LogError::EmptyBatch).into());
    }
    Ok(Placed { parts, warning })
}

impl PartitionRecords {
    async fn new(app: &App, entry: &LogEntry) -> Result<PartitionRecords, ServiceError> {
        let log = app.logs.get(&entry.name, Some(entry.id)).await?;
        let max_record_bytes = log.info().max_record_bytes;
        let entry = entry.clone();
        Ok(PartitionRecords { entry, log, max_record_bytes, records: Vec::new(), rejection: None })
    }
}

/// Fails if the topic's newest keys fit only another partitioner. A partition that can't be read is left out, since
/// that is no reason to reject records for the others.
async fn check_keys(
    app: &App,
    logs: &[&LogEntry],
    router: &Router,
) -> Result<Option<String>, ServiceError> {
    let mut check = KeyCheck::new(router);
    for (partition, entry) in (0..).zip(logs) {
        if check.is_done() {
            break;
        }
        let Ok(log) = app.logs.get(&entry.name, Some(entry.id)).await else { continue };
        // An append never waits for the bucket.
        let local = log.first_readable()..log.info().next;
        let Some(offsets) = check.offsets_to_read(local) else { continue };
        let max_records = offsets.end.since(offsets.start) as usize;
        let limits = ScanLimits {
            end: Some(offsets.end),
            max_records,
            max_bytes: KEY_CHECK_BYTES,
            skips_corrupt: true,
        };
        for record in log.scan(offsets.start, limits).await.unwrap_or_default().records {
            check.note(partition, record.key.as_deref());
        }
    }
    Ok(check.finish().map_err(LogError::from)?)
}

/// Submits the parts, and then waits for all of them. After a part that isn't accepted no further one is submitted,
/// since each would wait as long for a busy server.
async fn submit(
    app: &App,
    placed: Placed,
    producer: Option<Producer>,
) -> Result<TopicAppended, Problem> {
    let mut n_expired = 0;
    let mut in_flight = Vec::new();
    let mut failed = Vec::new();

    // Invalid parts come first: each rejects the whole request, unless an earlier attempt has stored it.
    let mut parts = Vec::from_iter(placed.parts);
    parts.sort_by_key(|(_, part)| part.rejection.as_ref().map_or(u64::MAX, |(number, _)| *number));
    for (partition, PartitionRecords { entry, log, records, rejection, .. }) in parts {
        let is_invalid = rejection.is_some();
        let checked = rejection.map_or(Ok(()), |(_, problem)| Err(problem));
        let append =
            Append::new(Records::Separate(Batch { records, expected_offset: None }), producer);
        match app.logs.submit(&entry.name, &log, append, checked).await {
            Ok(queued) => {
                in_flight.push((partition, queued.pending));
                n_expired += queued.n_expired;
            }
            Err(SubmitError::Invalid(problem)) => return Err(*problem),
            Err(SubmitError::Service(error)) if is_invalid => return Err(error.into()),
            Err(SubmitError::Service(error)) => {
                failed.push((partition, error));
                break;
            }
        }
    }

    let mut partitions = Vec::new();
    for (partition, pending) in in_flight {
        match pending.receipt().await {
            Ok(receipt) => partitions.push(PartitionAppended::new(partition, receipt)),
            Err(error) => failed.push((partition, error)),
        }
    }
    partitions.sort_by_key(|appended| appended.partition);

    // The status has to be that of an unknown outcome if there is any, so those come first.
    failed.sort_by_key(|(partition, error)| (!may_have_stored(error), *partition));
    let unknown =
        failed.iter().filter(|(_, error)| may_have_stored(error)).map(|it| it.0).collect();
    if let Some((partition, error)) = failed.into_iter().next() {
        return Err(Problem::of_partition(error, partition, &partitions, unknown));
    }

    let records = partitions.iter().map(|partition| partition.records).sum();
    let expired = (n_expired > 0).then(|| EXPIRED.to_owned());
    let warnings = expired.into_iter().chain(placed.warning);
    let warning = warnings.reduce(|first, second| format!("{first}; {second}"));
    Ok(TopicAppended { records, partitions, warning })
}

/// Whether a batch may be in its log despite this error.
const fn may_have_stored(error: &ServiceError) -> bool {
    matches!(error.code, StableCode::AnswerLost | StableCode::Io | StableCode::DiskFull)
}

impl PartitionAppended {
    fn new(partition: u32, Receipt { appended, is_duplicate }: Receipt) -> PartitionAppended {
        PartitionAppended {
            partition,
            records: appended.last_offset.next().since(appended.first_offset),
            first_offset: appended.first_offset.0,
            last_offset: appended.last_offset.0,
            durability: appended.durability.as_str(),
            duplicate: is_duplicate.then_some(true),
        }
    }
}
