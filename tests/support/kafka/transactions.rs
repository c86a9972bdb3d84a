//! A transactional producer, and the calls that show what its transactions do to consumers.

use std::collections::BTreeMap;
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::{Batch, Commit, Connection, Fields, Member, Outcome, PATIENCE, Record, api, code};

/// The attribute of a batch that belongs to a transaction.
pub(crate) const TRANSACTIONAL: i16 = 0x10;

/// The timeout of a transaction that no test waits for.
pub(crate) const LONG_TIMEOUT_MS: i32 = 600_000;

/// A producer with a transactional id. It sends all its requests over one connection.
pub(crate) struct Transactional {
    pub(crate) connection: Connection,
    pub(crate) id: String,
    /// The producer id and the epoch.
    pub(crate) producer: (i64, i16),
    /// The next sequence for each partition.
    pub(crate) sequences: BTreeMap<(String, i32), i32>,
}

impl Transactional {
    /// Starts a producer on the leader, which fences earlier ones with this id.
    pub(crate) fn start(address: &str, id: &str) -> Transactional {
        Transactional::with_timeout(address, id, LONG_TIMEOUT_MS)
    }

    /// Like [`Transactional::start`]. Both wait while a new leader isn't ready to coordinate.
    pub(crate) fn with_timeout(address: &str, id: &str, timeout_ms: i32) -> Transactional {
        let begun = Instant::now();
        loop {
            match Transactional::try_start(Connection::to(address), id, timeout_ms) {
                Err(code::NOT_COORDINATOR | code::COORDINATOR_NOT_AVAILABLE)
                    if begun.elapsed() < PATIENCE =>
                {
                    sleep(Duration::from_millis(10));
                }
                started => return started.expect("a producer id"),
            }
        }
    }

    /// Sends InitProducerId. A connection that the broker closes counts as `NOT_COORDINATOR`.
    pub(crate) fn try_start(
        mut connection: Connection,
        id: &str,
        timeout_ms: i32,
    ) -> Outcome<Transactional> {
        connection.send(api::INIT_PRODUCER_ID, 1, &Fields::default().string(id).i32(timeout_ms));
        let mut response = connection.try_receive().ok_or(code::NOT_COORDINATOR)?;
        response.skip_throttle_time().outcome()?;
        let producer = (response.i64(), response.i16());
        Ok(Transactional { connection, id: id.to_owned(), producer, sequences: BTreeMap::new() })
    }

    /// The same producer on a new connection, as after a restart or a failover.
    pub(crate) fn reconnected(&self, address: &str) -> Transactional {
        let connection = Connection::to(address);
        Transactional {
            connection,
            id: self.id.clone(),
            sequences: self.sequences.clone(),
            ..*self
        }
    }

    /// The fields with which most requests begin.
    pub(crate) fn claim(&self) -> Fields {
        Fields::default().string(&self.id).i64(self.producer.0).i16(self.producer.1)
    }

    /// Sends AddPartitionsToTxn, and returns the outcome for each partition.
    pub(crate) fn add_all(&mut self, partitions: &[(&str, i32)]) -> Vec<Outcome<()>> {
        let body = self
            .claim()
            .array(partitions, |out, (topic, index)| out.string(topic).i32(1).i32(*index));
        let mut response = self.connection.call(api::ADD_PARTITIONS_TO_TXN, 2, &body);
        response.skip_throttle_time().array(|topic| {
            let _name = topic.string();
            topic.skip(4 + 4).outcome()
        })
    }

    pub(crate) fn add(&mut self, topic: &str, partition: i32) -> Outcome<()> {
        self.add_all(&[(topic, partition)])[0]
    }

    /// The body of a Produce request with the partition's next batch, which is then marked as this producer's.
    pub(crate) fn request_for(&self, topic: &str, partition: i32, mut batch: Batch) -> Fields {
        let sequence = self.sequences.get(&(topic.to_owned(), partition)).unwrap_or(&0);
        batch.attributes |= TRANSACTIONAL;
        batch.producer = (self.producer.0, self.producer.1, *sequence);
        let head = Fields::default().string(&self.id).i16(-1).i32(30_000);
        head.partition(topic, partition).bytes(&batch.encode())
    }

    /// Produces a batch without adding its partition. Returns the offset of its first record.
    pub(crate) fn produce(&mut self, topic: &str, partition: i32, batch: Batch) -> Outcome<i64> {
        let n_records = batch.n_records;
        let body = self.request_for(topic, partition, batch);
        let mut response = self.connection.call(api::PRODUCE, 8, &body);
        response.skip_partition().outcome()?;
        *self.sequences.entry((topic.to_owned(), partition)).or_default() += n_records;
        Ok(response.i64())
    }

    /// Adds a partition to the transaction, and produces one batch. Returns the offset of its first record.
    pub(crate) fn send_records(
        &mut self,
        topic: &str,
        partition: i32,
        records: &[Record],
    ) -> Outcome<i64> {
        self.add(topic, partition)?;
        self.produce(topic, partition, Batch::of(records))
    }

    /// Like [`Transactional::send_records`], for records that only have values.
    pub(crate) fn send(&mut self, topic: &str, partition: i32, values: &[&str]) -> Outcome<i64> {
        let records = Vec::from_iter(values.iter().map(|value| Record::of(value.as_bytes())));
        self.send_records(topic, partition, &records)
    }

    /// Sends AddOffsetsToTxn.
    pub(crate) fn add_offsets(&mut self, group: &str) -> Outcome<()> {
        let body = self.claim().string(group);
        self.connection.call(api::ADD_OFFSETS_TO_TXN, 2, &body).skip_throttle_time().outcome()
    }

    /// Sends TxnOffsetCommit. Only its flexible versions can name a member.
    pub(crate) fn commit_offset(&mut self, member: &Member, commit: &Commit) -> Outcome<()> {
        let ids = Fields::default().i8(0).compact(&self.id).compact(&member.group);
        let claim = ids.i64(self.producer.0).i16(self.producer.1).i32(member.generation);
        let claim = match &member.instance {
            Some(instance) => claim.compact(&member.id).compact(instance),
            None => claim.compact(&member.id).i8(0),
        };
        let partition = claim.i8(2).compact(&commit.topic).i8(2).i32(commit.partition);
        let body = partition.i64(commit.offset).i32(-1).compact(&commit.metadata).raw(&[0; 3]);
        let mut response = self.connection.call(api::TXN_OFFSET_COMMIT, 3, &body);
        // The header's tags, the throttle time, and one topic with one partition.
        response.skip(1 + 4 + 1 + (1 + commit.topic.len()) + 1 + 4).outcome()
    }

    /// Adds a group's offset to the transaction. `Member::outside` serves for a group without members.
    pub(crate) fn send_offset(&mut self, member: &Member, commit: &Commit) -> Outcome<()> {
        self.add_offsets(&member.group)?;
        self.commit_offset(member, commit)
    }

    /// Sends EndTxn. Returns `None` if the broker closes the connection instead.
    pub(crate) fn try_end(&mut self, is_commit: bool) -> Option<Outcome<()>> {
        let body = self.claim().i8(is_commit.into());
        let mut response = self.connection.send(api::END_TXN, 2, &body).try_receive()?;
        Some(response.skip_throttle_time().outcome())
    }

    pub(crate) fn commit(&mut self) -> Outcome<()> {
        self.try_end(true).expect("the connection stays open")
    }

    pub(crate) fn abort(&mut self) -> Outcome<()> {
        self.try_end(false).expect("the connection stays open")
    }
}

impl Connection {
    /// Fetches a group's offset with `require_stable`. It is -1 if the group has none.
    pub(crate) fn stable_offset_of(
        &mut self,
        group: &str,
        topic: &str,
        partition: i32,
    ) -> Outcome<i64> {
        let topics = Fields::default().i8(0).compact(group).i8(2).compact(topic).i8(2);
        let mut response = self.call(api::OFFSET_FETCH, 7, &topics.i32(partition).raw(&[0, 1, 0]));
        // After an error of the group, the list of topics is empty.
        if response.skip(1 + 4).0[0] == 1 {
            return response.skip(1).outcome().map(|()| -1);
        }
        let offset = response.skip(1 + (1 + topic.len()) + 1 + 4).i64();
        let metadata_bytes = usize::from(response.skip(4).0[0]).max(1);
        response.skip(metadata_bytes).outcome().map(|()| offset)
    }
}
