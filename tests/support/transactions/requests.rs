//! The requests of the workload, as values that can be retried and delayed. Each topic has one partition.

use std::collections::BTreeMap;

use super::Plan;
use super::ledger::Output;
use crate::kafka::{self, Batch, Fields, Outcome, Record, Response, TRANSACTIONAL, api, code};

pub(crate) const GROUP: &str = "workers";

const TIMEOUT_MS: i32 = 30_000;
const MAX_FETCH_BYTES: i32 = 16 << 10;

/// The size from which a server stores an uncompressed batch as it came.
const UNCOMPRESSED_BATCH_BYTES: usize = 64 << 10;

pub(crate) fn input_of(worker: usize) -> String {
    format!("input{worker}")
}

/// A request with its length, and the parser of its response.
pub(crate) struct Request<T> {
    pub(crate) frame: Vec<u8>,
    pub(crate) parse: fn(&mut Response) -> Outcome<T>,
}

pub(crate) fn request<T>(
    (api, version): (i16, i16),
    body: &Fields,
    parse: fn(&mut Response) -> Outcome<T>,
) -> Request<T> {
    Request { frame: Fields::default().bytes(&kafka::request(api, version, body)).0, parse }
}

fn outcome(response: &mut Response) -> Outcome<()> {
    response.skip_throttle_time().outcome()
}

fn outcome_of_partition(response: &mut Response) -> Outcome<()> {
    response.skip_throttle_time().skip_partition().outcome()
}

pub(super) fn api_versions() -> Request<()> {
    request((api::API_VERSIONS, 0), &Fields::default(), Response::outcome)
}

/// Creates a topic with small segments, unless it exists.
pub(super) fn create_topic(topic: &str, plan: Plan) -> Request<()> {
    let has_large_batches = topic == Output::Results.topic() && plan.has_uncompressed_batches();
    let limit = match topic == Output::Totals.topic() {
        true => vec![("cleanup.policy", "compact"), ("max.compaction.lag.ms", "1000")],
        false => vec![("retention.bytes", if has_large_batches { "262144" } else { "65536" })],
    };
    create_topic_with(topic, &[limit, vec![("segment.bytes", "8192")]].concat())
}

/// Creates a topic with these settings, unless it exists.
pub(crate) fn create_topic_with(topic: &str, configs: &[(&str, &str)]) -> Request<()> {
    let head = Fields::default().i32(1).string(topic).i32(1).i16(-1).i32(0);
    let topics = head.array(configs, |out, (name, value)| out.string(name).string(value));
    request((api::CREATE_TOPICS, 4), &topics.i32(TIMEOUT_MS).i8(0), |response| {
        response.skip_throttle_time().skip(4).string();
        response.outcome().or_else(|it| (it == code::TOPIC_ALREADY_EXISTS).then_some(()).ok_or(it))
    })
}

pub(super) fn record(key: &str, value: &str) -> Record {
    Record { key: Some(key.into()), ..Record::of(value.as_bytes()) }
}

pub(crate) fn produce(id: Option<&str>, topic: &str, batch: &Batch) -> Request<u64> {
    let head = Fields::default().nullable_string(id).i16(-1).i32(TIMEOUT_MS);
    request((api::PRODUCE, 8), &head.partition(topic, 0).bytes(&batch.encode()), |response| {
        response.skip_partition().outcome().map(|()| response.i64().cast_unsigned())
    })
}

/// A batch that the server stores as it came, so that the logs mix both kinds of frames. It is padded to the least size
/// for that, and is one raw block of zstd, which needs no encoder.
fn storable(records: &[Record]) -> Batch {
    let mut records =
        Vec::from_iter(records.iter().map(|it| Record { timestamp: 1, ..it.clone() }));
    records[0].headers.push(("padding".to_owned(), Some(vec![b'.'; 420])));
    let plain = Batch::of(&records);
    let n_bytes = plain.records.len() as u32;
    let last_raw_block = (n_bytes << 3 | 1).to_le_bytes();
    let frame = [
        &b"\x28\xB5\x2F\xFD\xA0"[..],
        &n_bytes.to_le_bytes(),
        &last_raw_block[..3],
        &plain.records,
    ];
    Batch { attributes: 4, records: frame.concat(), ..plain }
}

/// Like [`storable`], without compression.
fn storable_uncompressed(records: &[Record]) -> Batch {
    let padding =
        ("padding".to_owned(), Some(vec![b'.'; UNCOMPRESSED_BATCH_BYTES / records.len()]));
    let padded =
        |it: &Record| Record { timestamp: 1, headers: vec![padding.clone()], ..it.clone() };
    Batch::of(&Vec::from_iter(records.iter().map(padded)))
}

/// The response has the offset of the first record.
pub(super) fn append(topic: &str, records: &[Record]) -> Request<u64> {
    produce(None, topic, &Batch::of(records))
}

/// The response to a fetch.
pub(super) struct Fetched {
    pub(super) lowest: u64,
    pub(super) stable: u64,
    /// Where a consumer continues; 0 if there was no batch.
    pub(super) next: u64,
    pub(super) values: BTreeMap<u64, String>,
}

pub(super) fn fetch(topic: &str, offset: u64, is_read_committed: bool) -> Request<Fetched> {
    let limits = Fields::default().i32(-1).i32(0).i32(1).i32(MAX_FETCH_BYTES);
    let no_session = limits.i8(is_read_committed.into()).i32(0).i32(-1);
    let wanted = no_session.partition(topic, 0).i32(-1).i64(offset.cast_signed()).i64(-1);
    request((api::FETCH, 11), &wanted.i32(MAX_FETCH_BYTES).i32(0).string(""), |response| {
        outcome(response)?;
        let _session = response.i32();
        read_partition(response)
    })
}

/// What a consumer knows about its fetch session. With the epoch 0, its next fetch starts a new one.
#[derive(Clone, Copy, Default)]
pub(super) struct Session {
    pub(super) id: i32,
    pub(super) epoch: i32,
    /// The offset of its last fetch.
    pub(super) offset: u64,
}

/// Like [`fetch`], with room for a whole uncompressed batch. The response has the id of the session, and leaves out a
/// partition that has no news.
pub(super) fn fetch_in(
    session: Session,
    topic: &str,
    offset: u64,
    is_read_committed: bool,
) -> Request<(i32, Option<Fetched>)> {
    let max_bytes = 2 * UNCOMPRESSED_BATCH_BYTES as i32;
    let limits = Fields::default().i32(-1).i32(0).i32(1).i32(max_bytes);
    let head = limits.i8(is_read_committed.into()).i32(session.id).i32(session.epoch);
    let wanted = if session.epoch > 0 && session.offset == offset {
        head.i32(0)
    } else {
        head.partition(topic, 0).i32(-1).i64(offset.cast_signed()).i64(-1).i32(max_bytes)
    };
    request((api::FETCH, 11), &wanted.i32(0).string(""), |response| {
        outcome(response)?;
        let id = response.i32();
        let has_partition = response.0[..4] != [0; 4];
        Ok((id, has_partition.then(|| read_partition(response)).transpose()?))
    })
}

fn read_partition(response: &mut Response) -> Outcome<Fetched> {
    response.skip_partition().outcome()?;
    let [_end, stable, lowest] = [(); 3].map(|()| response.i64().cast_unsigned());
    let batches = response.skip(4 + 4).bytes();
    let value = |(offset, record): (i64, Record)| {
        let value = String::from_utf8_lossy(&record.value.unwrap_or_default()).into_owned();
        (offset.cast_unsigned(), value)
    };
    let values = kafka::decode(&batches).into_iter().map(value).collect();
    Ok(Fetched { lowest, stable, next: end_of(batches), values })
}

/// The offset after the last batch, which may be a marker without records.
fn end_of(batches: Vec<u8>) -> u64 {
    let mut rest = Response(batches.into());
    let mut end = 0;
    while !rest.0.is_empty() {
        let base_offset = rest.i64();
        let last_delta = Response(rest.bytes().into()).skip(4 + 1 + 4 + 2).i32();
        end = base_offset + i64::from(last_delta) + 1;
    }
    end.cast_unsigned()
}

/// `timestamp` is `EARLIEST` or `LATEST`. The latter gives the end, and not the stable offset.
pub(crate) fn list_offset(topic: &str, timestamp: i64) -> Request<u64> {
    let body = Fields::default().i32(-1).i8(0).partition(topic, 0).i32(-1).i64(timestamp);
    request((api::LIST_OFFSETS, 5), &body, |response| {
        outcome_of_partition(response).map(|()| response.skip(8).i64().cast_unsigned())
    })
}

/// The group's offset in a worker's input, or 0 if it has none.
pub(super) fn fetch_offset(worker: usize, requires_stable: bool) -> Request<u64> {
    let topics = Fields::default().i8(0).compact(GROUP).i8(2).compact(&input_of(worker));
    let body = topics.i8(2).i32(0).raw(&[0, requires_stable.into(), 0]);
    request((api::OFFSET_FETCH, 7), &body, |response| {
        // After an error of the group, the list of topics is empty.
        if response.skip(1 + 4).0[0] == 1 {
            return response.skip(1).outcome().map(|()| 0);
        }
        let name_bytes = usize::from(response.skip(1).0[0]);
        let offset = response.skip(name_bytes + 1 + 4).i64();
        let metadata_bytes = usize::from(response.skip(4).0[0]).max(1);
        response.skip(metadata_bytes).outcome().map(|()| offset.max(0).cast_unsigned())
    })
}

/// One instance of a worker's producer.
#[derive(Clone, Debug, Default)]
pub(super) struct Producer {
    pub(super) worker: usize,
    /// The producer id and the epoch.
    pub(super) epoch: (i64, i16),
    /// The next sequence in each output.
    pub(super) sequences: [i32; 2],
    /// Its newest transaction, and the offset to which that moves the group.
    pub(super) transaction: u64,
    pub(super) next_offset: u64,
}

impl Producer {
    pub(super) fn of(worker: usize) -> Producer {
        Producer { worker, ..Producer::default() }
    }

    fn id(&self) -> String {
        format!("worker{}", self.worker)
    }

    fn claim(&self) -> Fields {
        Fields::default().string(&self.id()).i64(self.epoch.0).i16(self.epoch.1)
    }

    pub(super) fn init(&self, timeout_ms: i32) -> Request<(i64, i16)> {
        let body = Fields::default().string(&self.id()).i32(timeout_ms);
        request((api::INIT_PRODUCER_ID, 1), &body, |response| {
            outcome(response).map(|()| (response.i64(), response.i16()))
        })
    }

    pub(super) fn add(&self, output: Output) -> Request<()> {
        let body = self.claim().partition(output.topic(), 0);
        request((api::ADD_PARTITIONS_TO_TXN, 2), &body, outcome_of_partition)
    }

    /// Uses up the records' sequences. The response has the offset of the first record.
    pub(super) fn produce(
        &mut self,
        output: Output,
        records: &[Record],
        plan: Plan,
    ) -> Request<u64> {
        let producer = (self.epoch.0, self.epoch.1, self.sequences[output as usize]);
        let is_uncompressed = output == Output::Results && plan.has_uncompressed_batches();
        let batch = match producer.2 {
            sequence if is_uncompressed && sequence % 24 == 2 => storable_uncompressed(records),
            sequence if !is_uncompressed && sequence % 3 == 1 => storable(records),
            _ => Batch::of(records),
        };
        let batch = Batch { attributes: TRANSACTIONAL | batch.attributes, producer, ..batch };
        self.sequences[output as usize] += batch.n_records;
        produce(Some(&self.id()), output.topic(), &batch)
    }

    pub(super) fn add_offsets(&self) -> Request<()> {
        request((api::ADD_OFFSETS_TO_TXN, 2), &self.claim().string(GROUP), outcome)
    }

    pub(super) fn commit_offset(&self) -> Request<()> {
        let ids = Fields::default().string(&self.id()).string(GROUP);
        let input = ids.i64(self.epoch.0).i16(self.epoch.1).partition(&input_of(self.worker), 0);
        let body = input.i64(self.next_offset.cast_signed()).i32(-1).string("");
        request((api::TXN_OFFSET_COMMIT, 2), &body, outcome_of_partition)
    }

    pub(super) fn end(&self, is_commit: bool) -> Request<()> {
        request((api::END_TXN, 2), &self.claim().i8(is_commit.into()), outcome)
    }
}
