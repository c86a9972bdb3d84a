//! The calls about topics and their records. Records are those of partition 0.

use std::collections::BTreeMap;

use super::{Connection, Fields, Outcome, Record, api, records};

/// The timestamps that stand for the two ends of a partition.
pub(crate) const EARLIEST: i64 = -2;
pub(crate) const LATEST: i64 = -1;

const TIMEOUT_MS: i32 = 30_000;
const MAX_FETCH_BYTES: i32 = 1 << 20;

/// A topic as the type of a resource, and as the source of a setting.
const TOPIC_RESOURCE: i8 = 2;
const SET_FOR_TOPIC: u8 = 1;

impl Connection {
    /// Returns the offset of the batch's first record.
    pub(crate) fn produce(&mut self, topic: &str, batch: &[u8]) -> Outcome<i64> {
        let head = Fields::default().nullable_string(None).i16(-1).i32(TIMEOUT_MS);
        let mut response = self.call(api::PRODUCE, 8, &head.partition(topic, 0).bytes(batch));
        response.skip_partition().outcome().map(|()| response.i64())
    }

    /// Sends a fetch that waits for a record up to `max_wait_ms`. [`Connection::fetched`] has the result.
    pub(crate) fn send_fetch(&mut self, topic: &str, offset: i64, max_wait_ms: i32) {
        let limits = Fields::default().i32(-1).i32(max_wait_ms).i32(1).i32(MAX_FETCH_BYTES);
        let no_session = limits.i8(0).i32(0).i32(-1);
        let wanted = no_session.partition(topic, 0).i32(-1).i64(offset).i64(-1);
        self.send(api::FETCH, 11, &wanted.i32(MAX_FETCH_BYTES).i32(0).string(""));
    }

    pub(crate) fn fetched(&mut self) -> Outcome<Vec<(i64, Record)>> {
        self.fetched_batches().map(|batches| records::decode(&batches))
    }

    pub(crate) fn fetched_batches(&mut self) -> Outcome<Vec<u8>> {
        let mut response = self.receive();
        response.skip_throttle_time().outcome()?;
        let _session = response.i32();
        response.skip_partition().outcome()?;
        // Three offsets, no aborted transactions, and no preferred replica.
        Ok(response.skip(3 * 8 + 4 + 4).bytes())
    }

    pub(crate) fn fetch(&mut self, topic: &str, offset: i64) -> Outcome<Vec<(i64, Record)>> {
        self.send_fetch(topic, offset, 0);
        self.fetched()
    }

    pub(crate) fn offset_at(&mut self, topic: &str, timestamp: i64) -> Outcome<i64> {
        let body = Fields::default().i32(-1).i8(0).partition(topic, 0).i32(-1).i64(timestamp);
        let mut response = self.call(api::LIST_OFFSETS, 5, &body);
        response.skip_throttle_time().skip_partition().outcome()?;
        let _timestamp = response.i64();
        Ok(response.i64())
    }

    /// Returns the lowest offset that is kept.
    pub(crate) fn delete_records(&mut self, topic: &str, before: i64) -> Outcome<i64> {
        let body = Fields::default().partition(topic, 0).i64(before).i32(TIMEOUT_MS);
        let mut response = self.call(api::DELETE_RECORDS, 1, &body);
        let lowest = response.skip_throttle_time().skip_partition().i64();
        response.outcome().map(|()| lowest)
    }

    pub(crate) fn create_topic(
        &mut self,
        topic: &str,
        n_partitions: i32,
        configs: &[(&str, String)],
    ) -> Outcome<()> {
        let head = Fields::default().i32(1).string(topic).i32(n_partitions).i16(-1).i32(0);
        let topics = head.array(configs, |out, (name, value)| out.string(name).string(value));
        let mut response = self.call(api::CREATE_TOPICS, 4, &topics.i32(TIMEOUT_MS).i8(0));
        assert_eq!(response.skip_throttle_time().skip(4).string(), topic);
        response.outcome()
    }

    pub(crate) fn grow_topic(&mut self, topic: &str, n_partitions: i32) -> Outcome<()> {
        let topics = Fields::default().i32(1).string(topic).i32(n_partitions).i32(-1);
        let mut response = self.call(api::CREATE_PARTITIONS, 1, &topics.i32(TIMEOUT_MS).i8(0));
        assert_eq!(response.skip_throttle_time().skip(4).string(), topic);
        response.outcome()
    }

    pub(crate) fn delete_topic(&mut self, topic: &str) -> Outcome<()> {
        let body = Fields::default().i32(1).string(topic).i32(TIMEOUT_MS);
        let mut response = self.call(api::DELETE_TOPICS, 3, &body);
        assert_eq!(response.skip_throttle_time().skip(4).string(), topic);
        response.outcome()
    }

    /// Changes one setting with IncrementalAlterConfigs.
    pub(crate) fn set_config(&mut self, topic: &str, name: &str, value: &str) -> Outcome<()> {
        let topic = Fields::default().i32(1).i8(TOPIC_RESOURCE).string(topic);
        let mut response = self.call(44, 0, &topic.i32(1).string(name).i8(0).string(value).i8(0));
        response.skip_throttle_time().skip(4).outcome()
    }

    /// Returns the settings that the topic doesn't take from the server.
    pub(crate) fn own_configs(&mut self, topic: &str) -> Outcome<BTreeMap<String, String>> {
        let body = Fields::default().i32(1).i8(TOPIC_RESOURCE).string(topic).i32(-1).i8(0);
        let mut response = self.call(api::DESCRIBE_CONFIGS, 2, &body);
        response.skip_throttle_time().skip(4).outcome()?;
        let _message = response.string();
        assert_eq!(response.skip(1).string(), topic);
        let configs = response.array(|config| {
            let name = config.string();
            let value = config.string();
            let source = config.0[1];
            // Whether it is read-only, its source, whether it is sensitive, and no synonyms.
            config.skip(3 + 4);
            (source == SET_FOR_TOPIC).then_some((name, value))
        });
        Ok(configs.into_iter().flatten().collect())
    }

    /// Returns the names of all topics.
    pub(crate) fn topics(&mut self) -> Vec<String> {
        let topics = self.metadata(Fields::default().i32(-1)).into_iter();
        topics.map(|topic| topic.expect("a topic").0).collect()
    }

    pub(crate) fn n_partitions(&mut self, topic: &str) -> Outcome<u32> {
        Ok(self.metadata(Fields::default().i32(1).string(topic)).remove(0)?.1)
    }

    /// Returns the name and the number of partitions of each topic, and creates none.
    fn metadata(&mut self, topics: Fields) -> Vec<Outcome<(String, u32)>> {
        let mut response = self.call(api::METADATA, 8, &topics.raw(&[0; 3]));
        let _brokers = response
            .skip_throttle_time()
            .array(|broker| (broker.i32(), broker.string(), broker.i32(), broker.string()));
        let _cluster = response.string();
        let _controller = response.i32();
        response.array(|topic| {
            let outcome = topic.outcome();
            let name = topic.string();
            let partitions = topic.skip(1).array(|partition| {
                // An error code, the index, the leader and its epoch; then three lists of replicas.
                partition.skip(2 + 3 * 4);
                [(); 3].map(|()| partition.array(|replica| replica.i32()))
            });
            let _operations = topic.i32();
            outcome.map(|()| (name, partitions.len() as u32))
        })
    }
}
