//! Kafka's protocol: a log is a topic with one partition, and a cursor the offset of a group without members.

use std::collections::VecDeque;
use std::time::Instant;

use proglog::log::{CursorUpdate, LogSettings};

use super::{
    Ack, Coded, Conditions, Cursor, Feature, Interface, Sender, Summary, Tail, Target, Topics,
    from_numbers, lacking, to_numbers,
};
use crate::kafka::{Batch, Commit, Connection, EARLIEST, LATEST, Member, Outcome, Record, code};

/// Kafka's names of the settings, in the order of [`to_numbers`].
const CONFIGS: [&str; 4] =
    ["retention.ms", "retention.bytes", "segment.bytes", "max.message.bytes"];

/// The longest wait that a server grants.
const MAX_WAIT_MS: i32 = 30_000;

/// Topics are managed at any broker. As in Kafka, only the leader serves records and groups.
pub(crate) struct Kafka {
    broker: String,
    leader: String,
    /// Whether records may be evicted.
    has_bucket: bool,
}

fn coded<T>(outcome: Outcome<T>) -> Coded<T> {
    outcome.map_err(|code| code.to_string())
}

fn offset_and_value((offset, record): (i64, Record)) -> (u64, Vec<u8>) {
    (offset.cast_unsigned(), record.value.expect("a value"))
}

impl Kafka {
    pub(crate) fn new(broker: &str, leader: &str, has_bucket: bool) -> Kafka {
        Kafka { broker: broker.to_owned(), leader: leader.to_owned(), has_bucket }
    }

    /// Fetches without waiting for new records. Only a long poll gets those that have to be downloaded.
    fn fetch(
        &self,
        leader: &mut Connection,
        log: &Target,
        offset: i64,
    ) -> Coded<Vec<(i64, Record)>> {
        let may_be_evicted =
            self.has_bucket && offset < coded(leader.offset_at(&log.name, LATEST))?;
        leader.send_fetch(&log.name, offset, if may_be_evicted { MAX_WAIT_MS } else { 0 });
        coded(leader.fetched())
    }

    fn broker(&self) -> Connection {
        Connection::to(&self.broker)
    }

    fn leader(&self) -> Connection {
        Connection::to(&self.leader)
    }

    fn commit(&self, log: &Target, group: &str, offset: i64, metadata: String) -> Coded<()> {
        let commit = Commit { metadata, ..Commit::new(&log.name, 0, offset) };
        coded(self.leader().commit(&Member::outside(group), commit))
    }
}

impl Interface for Kafka {
    fn lacks(&self) -> &'static [(Feature, &'static str)] {
        &[
            (Feature::ExpectedOffsets, "Produce has no expected offset"),
            (Feature::SingleReads, "a fetch at the next offset is empty"),
            (Feature::CoarseTruncation, "DeleteRecords is exact; see tests/program/broker"),
            (Feature::Paging, "Metadata has all topics"),
            (Feature::ChangingSettings, "AlterConfigs isn't offered"),
            (Feature::LogIds, "the versions that are offered have no topic ids"),
            (Feature::CheckedCursors, "as in Kafka, a commit may have any offset"),
            (Feature::AtomicCursors, "each partition of a commit has its own error"),
            (Feature::SettingHolds, "a commit has no hold"),
            (
                Feature::Groups,
                "the rules use it for their consumers; see tests/program/broker and tests/system/kafka",
            ),
            (Feature::RetryExtensions, "Kafka has only numbered batches"),
            (Feature::CheckedFirstSequences, "as in Kafka, an unknown producer may start anywhere"),
            (
                Feature::CheckedRecordLimits,
                "the limit is accepted and capped; see tests/program/broker",
            ),
        ]
    }

    fn spelling(&self, stable_code: &str) -> String {
        let number = match stable_code {
            "offset_out_of_range" => code::OFFSET_OUT_OF_RANGE,
            "empty_batch" | "bad_producer" | "key_required" => code::INVALID_RECORD,
            "record_too_large" => code::MESSAGE_TOO_LARGE,
            "no_such_log" | "no_such_topic" => code::UNKNOWN_TOPIC_OR_PARTITION,
            "log_exists" | "topic_exists" => code::TOPIC_ALREADY_EXISTS,
            "bad_log_name" | "bad_topic_name" => code::INVALID_TOPIC_EXCEPTION,
            "bad_log_settings" => code::INVALID_CONFIG,
            "bad_partitions" | "topic_has_hole" => code::INVALID_PARTITIONS,
            "too_many_logs" | "too_many_partitions" => code::POLICY_VIOLATION,
            "bad_cursor" => code::INVALID_GROUP_ID,
            "sequence_reused" | "sequence_out_of_order" => code::OUT_OF_ORDER_SEQUENCE_NUMBER,
            "producer_fenced" => code::INVALID_PRODUCER_EPOCH,
            "producer_unknown" => code::UNKNOWN_PRODUCER_ID,
            _ => return stable_code.to_owned(),
        };
        number.to_string()
    }

    /// The header that says that the producer has sent no timestamp.
    fn overhead_bytes(&self) -> usize {
        31
    }

    fn append(&self, log: &Target, values: &[&[u8]], conditions: Conditions) -> Coded<Ack> {
        let mut batch = Batch::of(&Vec::from_iter(values.iter().map(|value| Record::of(value))));
        if let Some(Sender::Producer { id, epoch, sequence }) = conditions.sender {
            batch.producer = (id.cast_signed(), epoch.cast_signed(), sequence.cast_signed());
        }
        let first = coded(self.leader().produce(&log.name, &batch.encode()))?.cast_unsigned();
        Ok(Ack { offsets: (first, first + values.len() as u64 - 1), is_duplicate: false })
    }

    fn read(&self, log: &Target, offset: u64) -> Coded<Vec<u8>> {
        let records = self.fetch(&mut self.leader(), log, offset.cast_signed())?;
        let first = records.into_iter().next().unwrap_or_else(|| lacking(Feature::SingleReads));
        let (found, value) = offset_and_value(first);
        assert_eq!(found, offset);
        Ok(value)
    }

    fn range(&self, log: &Target, from: u64, to: u64) -> Coded<Vec<(u64, Vec<u8>)>> {
        let mut leader = self.leader();
        let mut records = Vec::new();
        let mut position = from.cast_signed();
        while position < to.cast_signed() {
            let fetched = self.fetch(&mut leader, log, position)?;
            let Some((last, _)) = fetched.last() else { break };
            position = last + 1;
            records.extend(fetched.into_iter().map(offset_and_value));
        }
        records.retain(|(offset, _)| *offset < to);
        Ok(records)
    }

    /// As a consumer does, this sends the next fetch as soon as it has a response.
    fn tail(&self, log: &Target, from: u64) -> Tail<'_> {
        let topic = log.name.clone();
        let mut leader = self.leader();
        let mut position = from.cast_signed();
        let mut received = VecDeque::new();
        leader.send_fetch(&topic, position, MAX_WAIT_MS);
        Box::new(move || {
            while received.is_empty() {
                let begun = Instant::now();
                received.extend(coded(leader.fetched())?);
                let waited_ms = begun.elapsed().as_millis() as i32;
                assert!(waited_ms < MAX_WAIT_MS - 1000, "nothing has woken the fetch");
                position += received.len() as i64;
                leader.send_fetch(&topic, position, MAX_WAIT_MS);
            }
            Ok(offset_and_value(received.pop_front().expect("a record")).1)
        })
    }

    fn bounds(&self, log: &Target) -> Coded<(u64, u64)> {
        let mut leader = self.leader();
        let mut offset_at = |time| coded(leader.offset_at(&log.name, time)).map(i64::cast_unsigned);
        Ok((offset_at(EARLIEST)?, offset_at(LATEST)?))
    }

    fn truncate(&self, log: &Target, before: u64) -> Coded<u64> {
        coded(self.leader().delete_records(&log.name, before.cast_signed())).map(i64::cast_unsigned)
    }

    fn create(&self, name: &str, settings: LogSettings) -> Coded<Summary> {
        self.create_topic(name, 1, settings)?;
        self.describe(name)
    }

    fn describe(&self, name: &str) -> Coded<Summary> {
        let configs = coded(self.broker().own_configs(name))?;
        let numbers = CONFIGS.map(|config| Some(configs.get(config)?.parse().expect("a number")));
        let bounds = self.bounds(&Target::named(name))?;
        let settings = from_numbers(numbers);
        Ok(Summary { name: name.to_owned(), id: String::new(), settings, bounds })
    }

    fn list(&self) -> Vec<String> {
        self.broker().topics()
    }

    fn delete(&self, log: &Target) -> Coded<()> {
        coded(self.broker().delete_topic(&log.name))
    }

    fn topics(&self) -> &dyn Topics {
        self
    }

    /// Finds the offsets and computes the lag, as Kafka's own tools do.
    fn cursors(&self, log: &Target, only: Option<&str>) -> Coded<Vec<Cursor>> {
        let mut leader = self.leader();
        let next = coded(leader.offset_at(&log.name, LATEST))?.cast_unsigned();
        let groups = match only {
            Some(name) => vec![name.to_owned()],
            None => coded(leader.groups())?,
        };
        let mut cursors = Vec::new();
        for name in groups {
            let Commit { offset, metadata, .. } = coded(leader.committed(&name, &log.name, 0))?;
            if let Ok(offset) = u64::try_from(offset) {
                cursors.push(Cursor {
                    name,
                    offset,
                    lag: next - offset,
                    note: metadata,
                    hold: false,
                });
            }
        }
        if only.is_some() && cursors.is_empty() {
            Err("no_such_cursor".into())
        } else {
            Ok(cursors)
        }
    }

    fn set_cursors(&self, updates: &[(Target, CursorUpdate)]) -> Coded<Vec<Cursor>> {
        let [(log, update)] = updates else { lacking(Feature::AtomicCursors) };
        let note = update.note.clone().unwrap_or_default();
        self.commit(log, &update.name, update.offset.0.cast_signed(), note)?;
        self.cursors(log, Some(&update.name))
    }

    fn delete_cursor(&self, log: &Target, name: &str, _expected: Option<u64>) -> Coded<()> {
        self.commit(log, name, -1, String::new())?;
        if coded(self.leader().committed(name, &log.name, 0))?.offset < 0 {
            return Ok(());
        }
        // A negative commit keeps a cursor that has a hold.
        coded(self.leader().delete_offset(name, &log.name, 0))
    }
}

impl Topics for Kafka {
    fn create_topic(&self, name: &str, n_partitions: u32, settings: LogSettings) -> Coded<()> {
        let configs = CONFIGS.into_iter().zip(to_numbers(settings));
        let configs = configs.filter_map(|(config, value)| Some((config, value?.to_string())));
        coded(self.broker().create_topic(
            name,
            n_partitions.cast_signed(),
            &Vec::from_iter(configs),
        ))
    }

    fn grow_topic(&self, name: &str, n_partitions: u32) -> Coded<()> {
        coded(self.broker().grow_topic(name, n_partitions.cast_signed()))
    }

    fn delete_topic(&self, name: &str) -> Coded<()> {
        coded(self.broker().delete_topic(name))
    }

    fn n_partitions(&self, name: &str) -> Coded<u32> {
        coded(self.broker().n_partitions(name))
    }

    fn topic_names(&self) -> Vec<String> {
        self.broker().topics()
    }
}
