//! `append --server`: appends to a log or a topic of a server.

use std::cell::RefCell;
use std::io::Write;

use super::args::AppendArgs;
use super::inputs::Input;
use super::log_notes::LogNotes;
use super::pipeline::{AppendOutcome, Target, append_all};
use super::placement::Placement;
use super::schema_check::SchemaCheck;
use super::sink::{Part, Sink, Stored, TopicSink};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::system::blocking_client::BlockingClient;
use crate::cli::target;
use crate::client::{LogStatus, TopicProducer, TopicProducerConfig};
use crate::error::StableCode;
use crate::log::{DEFAULT_MAX_RECORD_BYTES, LogError, LogName, Offset, TimeRules};
use crate::records::partitioner::KeyCheck;
use crate::service::Batch;

/// The size limit of a batch. A server takes messages of 4 MiB or more, whatever its records may have; half of that
/// leaves space for the encoding.
const MAX_BATCH_BYTES: u64 = 2 << 20;

const RAISE_LIMIT: &str = "if it is meant to fit, raise --max-record-bytes of the server, or of the named log if that has its own";

const ASSUMED_LIMIT: &str =
    "this is the default limit: only clients that may read can see the server's own";

/// Appends all inputs to a log or a topic of the server.
pub(super) fn append(
    address: &str,
    args: AppendArgs,
    inputs: Vec<Input>,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<AppendOutcome> {
    let name = args.topic.clone().unwrap_or_else(|| context.log.clone());
    let (server, status) = args.server.connect(address, &name, false, &[])?;
    // For a topic that doesn't exist, this has the better message.
    let topic = args.topic.is_some().then(|| ServerTopic::new(&server, &name)).transpose()?;
    let status = match status {
        Ok(status) => Some(status),
        // A client that may append but not read can't ask for the server's limit, so the default is assumed.
        Err(error) if error.stable_code() == StableCode::PermissionDenied => None,
        Err(error) => return Err(Failure::from(&error).into()),
    };

    let newest_us = status.as_ref().and_then(|status| status.ends.last_timestamp_us);
    LogNotes::new(context, false).check_time(newest_us);
    let max_record_bytes =
        status.as_ref().map_or(DEFAULT_MAX_RECORD_BYTES, |it| it.max_record_bytes);
    let mut target = Target {
        sink: &ServerLog { server: &server, name: &name, newest_us },
        placement: None,
        next_offset: None,
        max_record_bytes,
        max_batch_bytes: MAX_BATCH_BYTES,
        raise_limit: if status.is_some() { RAISE_LIMIT } else { ASSUMED_LIMIT },
        pipe: None,
    };
    if let Some(topic) = &topic {
        let requires_keys = topic.producer.borrow().partition(0).1.settings.compact;
        target.sink = topic;
        target.placement = Some(Placement::new(&name, topic, requires_keys, &args, context)?);
    } else if let Some(status) = &status {
        check_ready(status, args.expect_offset)?;
        target.next_offset = Some(status.append_offset);
    }

    // A client that may not read isn't checked, so that the server logs no further denial.
    let logs = match &topic {
        _ if status.is_none() || context.quiet => Vec::new(),
        Some(topic) => topic.producer.borrow().logs().cloned().collect(),
        None => Vec::from_iter(server.call(server.client.describe_log(&name)).ok()),
    };
    let reader = target::Target::Server(server.clone());
    let checked = SchemaCheck::new(target.sink, &reader, &logs, context);
    append_all(args, inputs, Target { sink: &checked, ..target }, context, out)
}

/// Fails before any input is read if the server would reject every record.
fn check_ready(status: &LogStatus, expected: Option<u64>) -> Result<(), Failure> {
    if let Some((code, message)) = &status.refusal {
        let failure = Failure::new(StableCode::named(code), message.clone());
        return Err(failure.hint("records can still be read; don't stop the server before you have looked at its log, which says what to do"));
    }
    let next = status.append_offset;
    match expected.map(Offset) {
        Some(expected) if expected != next => {
            Err(Failure::from(&LogError::OffsetMismatch { expected, next }))
        }
        _ => Ok(()),
    }
}

/// The log of a client.
struct ServerLog<'a> {
    server: &'a BlockingClient,
    name: &'a LogName,
    newest_us: Option<u64>,
}

impl Sink for ServerLog<'_> {
    fn append(
        &self,
        parts: &[Part<'_>],
        expected_offset: Option<Offset>,
    ) -> Vec<Result<Stored, Failure>> {
        let append = |(_, records): &Part<'_>| {
            let batch = Batch { records: records.to_vec(), expected_offset };
            self.server.call(self.server.client.append_counting_expired(batch))
        };
        parts.iter().map(append).collect()
    }

    fn newest_time(&self, _: u32) -> Option<u64> {
        self.newest_us
    }

    fn time_rules(&self) -> TimeRules {
        let topic = self.name.topic_name();
        let describe = || self.server.call(self.server.client.describe_log(&topic)).ok();
        let first = (!topic.is_default()).then(describe).flatten();
        first.map(|log| log.definition.time_rules()).unwrap_or_default()
    }
}

/// A topic of the server.
struct ServerTopic<'a> {
    server: &'a BlockingClient,
    producer: RefCell<TopicProducer>,
}

impl<'a> ServerTopic<'a> {
    fn new(server: &'a BlockingClient, topic: &LogName) -> Result<ServerTopic<'a>, Failure> {
        let producer =
            server.call(server.client.topic_producer(topic, TopicProducerConfig::default()))?;
        Ok(ServerTopic { server, producer: RefCell::new(producer) })
    }
}

impl Sink for ServerTopic<'_> {
    fn append(&self, parts: &[Part<'_>], _: Option<Offset>) -> Vec<Result<Stored, Failure>> {
        let outcomes = self.server.block_on(self.producer.borrow().append_parts(parts));
        outcomes.into_iter().map(|outcome| outcome.map_err(|error| Failure::from(&error))).collect()
    }

    fn newest_time(&self, partition: u32) -> Option<u64> {
        let producer = self.producer.borrow();
        let (client, log) = producer.partition(partition);
        let newest = || self.server.call(client.info(&[])).ok()?.ends.last_timestamp_us;
        (log.lowest < log.append_offset).then(newest).flatten()
    }

    fn time_rules(&self) -> TimeRules {
        self.producer.borrow().partition(0).1.definition.time_rules()
    }
}

impl TopicSink for ServerTopic<'_> {
    fn n_partitions(&self) -> Result<u32, Failure> {
        self.server.call(self.producer.borrow_mut().refresh())
    }

    fn read_newest_keys(&self, check: &mut KeyCheck<'_>) -> Result<(), Failure> {
        self.server.call(self.producer.borrow().read_newest_keys(check))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::{Durability, Ends};

    #[test]
    fn a_rejection_or_another_end_fails_before_any_input_is_read() {
        let log = |refusal: Option<&str>| LogStatus {
            lowest: Offset(0),
            next: Offset(90),
            append_offset: Offset(99),
            committed: Offset(90),
            ends: Ends::default(),
            n_segments: 1,
            size_bytes: 0,
            durability: Durability::Fsync,
            max_record_bytes: 1,
            refusal: refusal.map(|code| (code.to_owned(), String::new())),
            offsets_at: Vec::new(),
            n_damaged: 0,
            first_lost: None,
            end_of_span: None,
            end_of_search: None,
        };
        let rejected = |refusal, expected| {
            check_ready(&log(refusal), Some(expected)).err().map(|failure| failure.code.to_string())
        };
        assert_eq!(rejected(None, 99), None);
        assert_eq!(rejected(None, 100).as_deref(), Some("offset_mismatch"));
        assert_eq!(rejected(Some("damaged"), 99).as_deref(), Some("damaged"));
    }
}
