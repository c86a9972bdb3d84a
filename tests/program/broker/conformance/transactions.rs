//! The requests of transactional producers, and the three that list them.

use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::*;

use super::Case;
use crate::broker::support::until;
use crate::broker::wire::{Wire, find, message, only, text};
use crate::kafka::{
    Batch, Commit, Connection, LONG_TIMEOUT_MS, Member, Record, TRANSACTIONAL, Transactional, code,
};

/// Starts the producer whose id is the case's name. Its epoch is 1, so that 0 is a zombie's.
fn producer(case: &Case) -> Transactional {
    Transactional::start(case.broker.address(), case.name);
    Transactional::start(case.broker.address(), case.name)
}

/// The error for a zombie, in an API that has `PRODUCER_FENCED` from this version on.
const fn fenced(wire: &Wire, since: i16) -> i16 {
    if wire.version < since { code::INVALID_PRODUCER_EPOCH } else { code::PRODUCER_FENCED }
}

/// The part of the check of InitProducerId that has a transactional id.
pub(super) fn start_producer(&Case { name, wire, .. }: &Case) {
    let start = |(id, epoch): (i64, i16)| {
        let response = wire.call(&message!(wire, InitProducerIdRequest {
            transactional_id: Some(text(name)),
            transaction_timeout_ms: LONG_TIMEOUT_MS,
            [3..] producer_id: id.into(),
            [3..] producer_epoch: epoch,
        }));
        (response.error_code, response.producer_id.0, response.producer_epoch)
    };
    let (error, id, epoch) = start((-1, -1));
    assert_eq!([(error, id, epoch), start((-1, -1))], [(0, id, 0), (0, id, 1)]);
    if wire.version >= 3 {
        assert_eq!([start((id, 0)), start((id, 1))], [(fenced(wire, 4), -1, -1), (0, id, 2)]);
    }
}

/// The part of the check of Produce that has a transactional id.
pub(super) fn produce_in_transaction(case: &Case) {
    let &Case { name, wire, .. } = case;
    let mut producer = producer(case);
    producer.add(name, 0).expect("added");
    let error = |index, epoch| {
        let sender = (producer.producer.0, epoch, 0);
        let batch = Batch::of(&[Record::of(b"a")]);
        let records = Batch { attributes: TRANSACTIONAL, producer: sender, ..batch }.encode();
        let partition =
            message!(wire, PartitionProduceData { index, records: Some(records.into()) });
        let topic =
            message!(wire, TopicProduceData { name: text(name), partition_data: vec![partition] });
        let response = wire.call(&message!(
            wire,
            ProduceRequest {
                transactional_id: Some(text(name)),
                acks: -1,
                topic_data: vec![topic]
            }
        ));
        only(&only(&response.responses).partition_responses).error_code
    };
    let not_added =
        if wire.version < 11 { code::INVALID_TXN_STATE } else { code::TRANSACTION_ABORTABLE };
    assert_eq!(
        [error(0, 1), error(0, 0), error(1, 1)],
        [0, code::INVALID_PRODUCER_EPOCH, not_added]
    );
}

pub(super) fn add_partitions_to_txn(case: &Case, _: &mut Connection) {
    let &Case { name, wire, .. } = case;
    let mut producer = producer(case);
    let add = |epoch, partitions: Vec<i32>| {
        let topic = message!(wire, AddPartitionsToTxnTopic { name: text(name), partitions });
        let response = wire.call(&message!(
            wire,
            AddPartitionsToTxnRequest {
                v3_and_below_transactional_id: text(name),
                v3_and_below_producer_id: producer.producer.0.into(),
                v3_and_below_producer_epoch: epoch,
                v3_and_below_topics: vec![topic],
            }
        ));
        let results = &only(&response.results_by_topic_v3_and_below).results_by_partition;
        Vec::from_iter(results.iter().map(|it| (it.partition_index, it.partition_error_code)))
    };
    assert_eq!(add(0, vec![1]), [(1, fenced(wire, 2))]);
    let rejected = [(1, code::OPERATION_NOT_ATTEMPTED), (7, code::UNKNOWN_TOPIC_OR_PARTITION)];
    assert_eq!(add(1, vec![1, 7]), rejected);
    assert_eq!(add(1, vec![1, 0, 1]), [(1, 0), (0, 0), (1, 0)]);
    assert_eq!(producer.produce(name, 1, Batch::of(&[Record::of(b"a")])), Ok(0));
}

pub(super) fn add_offsets_to_txn(case: &Case, _: &mut Connection) {
    let &Case { name, wire, .. } = case;
    let mut producer = producer(case);
    let errors = [0, 1].map(|producer_epoch| {
        let request = message!(
            wire,
            AddOffsetsToTxnRequest {
                transactional_id: text(name),
                producer_id: producer.producer.0.into(),
                producer_epoch,
                group_id: text("group"),
            }
        );
        wire.call(&request).error_code
    });
    assert_eq!(errors, [fenced(wire, 2), 0]);
    assert_eq!(producer.commit(), Ok(()));
}

pub(super) fn end_txn(case: &Case, client: &mut Connection) {
    let &Case { name, wire, .. } = case;
    let mut producer = producer(case);
    for committed in [false, true] {
        producer.send(name, 0, &["a"]).expect("stored");
        let errors = [0, 1].map(|producer_epoch| {
            let request = message!(
                wire,
                EndTxnRequest {
                    transactional_id: text(name),
                    producer_id: producer.producer.0.into(),
                    producer_epoch,
                    committed,
                }
            );
            wire.call(&request).error_code
        });
        assert_eq!(errors, [fenced(wire, 2), 0]);
    }
    assert_eq!(client.fetch(name, 0), Ok(vec![(1, Record::of(b"a"))]));
}

pub(super) fn txn_offset_commit(case: &Case, client: &mut Connection) {
    let &Case { name, wire, .. } = case;
    let mut producer = producer(case);
    let group = format!("{name}-group");
    let member = client.join_alone(&group, name, &[0, 1]);
    producer.add_offsets(&group).expect("added");
    let commit = |producer_epoch, member: &Member| {
        let partition = |partition_index| {
            message!(wire, TxnOffsetCommitRequestPartition {
                partition_index,
                committed_offset: 5,
                [2..] committed_leader_epoch: 3,
                committed_metadata: Some(text("note")),
            })
        };
        let partitions = vec![partition(7), partition(1)];
        let topic = message!(wire, TxnOffsetCommitRequestTopic { name: text(name), partitions });
        let response = wire.call(&message!(wire, TxnOffsetCommitRequest {
            transactional_id: text(name),
            group_id: text(&group),
            producer_id: producer.producer.0.into(),
            producer_epoch,
            [3..] generation_id: member.generation,
            [3..] member_id: text(&member.id),
            topics: vec![topic],
        }));
        Vec::from_iter(only(&response.topics).partitions.iter().map(|it| it.error_code))
    };
    assert_eq!(commit(0, &member), [code::INVALID_PRODUCER_EPOCH; 2]);
    assert_eq!(commit(1, &member), [code::UNKNOWN_TOPIC_OR_PARTITION, 0]);
    if wire.version >= 3 {
        let outdated = Member { generation: member.generation - 1, ..member };
        assert_eq!(commit(1, &outdated), [code::ILLEGAL_GENERATION; 2]);
    }
    producer.commit().expect("committed");
    let expected = Commit { metadata: "note".to_owned(), ..Commit::new(name, 1, 5) };
    assert_eq!(client.all_committed(&group), Ok(vec![expected]));
}

pub(super) fn describe_producers(case: &Case, client: &mut Connection) {
    let &Case { name, wire, .. } = case;
    client.produce(name, &Batch::of(&[Record::of(b"a")]).encode()).expect("stored");
    let mut producer = producer(case);
    producer.send(name, 0, &["b", "c"]).expect("stored");
    let topic = message!(wire, TopicRequest { name: text(name), partition_indexes: vec![0, 1, 7] });
    let response = wire.call(&message!(wire, DescribeProducersRequest { topics: vec![topic] }));
    let partitions = &only(&response.topics).partitions;
    let shown = partitions.iter().map(|it| (it.error_code, it.active_producers.len()));
    assert_eq!(Vec::from_iter(shown), [(0, 1), (0, 0), (code::UNKNOWN_TOPIC_OR_PARTITION, 0)]);
    let active = only(&partitions[0].active_producers);
    let shown = (active.producer_id.0, active.producer_epoch, active.current_txn_start_offset);
    assert_eq!(shown, (producer.producer.0, 1, 1));
}

pub(super) fn describe_transactions(case: &Case, _: &mut Connection) {
    let &Case { name, wire, .. } = case;
    let mut producer = producer(case);
    producer.add(name, 1).expect("added");
    let transactional_ids = vec![text("absent"), text(name)];
    let response = wire.call(&message!(wire, DescribeTransactionsRequest { transactional_ids }));
    let of = |id: &str| find(&response.transaction_states, |it| it.transactional_id.as_str() == id);
    assert_eq!(of("absent").error_code, code::TRANSACTIONAL_ID_NOT_FOUND);
    let own = of(name);
    assert_eq!((own.error_code, own.transaction_state.as_str()), (0, "Ongoing"));
    assert_eq!((own.producer_id.0, own.producer_epoch), producer.producer);
    assert_eq!(own.transaction_timeout_ms, LONG_TIMEOUT_MS);
    let now = std::time::UNIX_EPOCH.elapsed().expect("a time").as_millis() as i64;
    assert!((now - 600_000..=now + 1).contains(&own.transaction_start_time_ms), "{own:?}");
    let topic = only(&own.topics);
    assert_eq!((topic.topic.as_str(), &topic.partitions[..]), (name, &[1][..]));
}

pub(super) fn list_transactions(case: &Case, _: &mut Connection) {
    let &Case { name, wire, .. } = case;
    let mut producer = producer(case);
    let producer_id = ProducerId(producer.producer.0);
    let list = |states: &[&str], duration_filter| {
        let response = wire.call(&message!(wire, ListTransactionsRequest {
            state_filters: states.iter().map(|state| text(state)).collect(),
            producer_id_filters: vec![producer_id],
            [1..] duration_filter,
        }));
        let unknown = response.unknown_state_filters.iter().map(|state| format!("{state}?"));
        let listed = response.transaction_states.iter().map(|it| {
            assert_eq!((it.transactional_id.as_str(), it.producer_id), (name, producer_id));
            it.transaction_state.to_string()
        });
        Vec::from_iter(unknown.chain(listed)).join(" ")
    };
    assert_eq!(list(&[], -1), "Empty");
    producer.add(name, 0).expect("added");
    assert_eq!(list(&["Ongoing", "Dead"], -1), "Ongoing");
    assert_eq!(list(&["Empty", "Open"], -1), "Open?");
    if wire.version >= 1 {
        assert_eq!(list(&[], 600_000), "");
        until("a millisecond", || (list(&[], 0) == "Ongoing").then_some(()));
    }
    producer.commit().expect("committed");
    assert_eq!(list(&[], -1), "CompleteCommit");
    producer.add(name, 0).and_then(|()| producer.abort()).expect("aborted");
    assert_eq!(list(&[], -1), "CompleteAbort");
}
