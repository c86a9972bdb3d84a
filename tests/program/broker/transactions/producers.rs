//! Epochs, fencing, timeouts, and the error code of each request in each state.

use kafka_protocol::messages::InitProducerIdRequest;

use super::{ID, visible};
use crate::broker::support::{Broker, GROUP, TOPIC, until};
use crate::broker::wire::{Wire, text};
use crate::kafka::{
    Batch, CONTROL, Commit, Connection, Fields, LATEST, LONG_TIMEOUT_MS, Member, Outcome, Record,
    TRANSACTIONAL, Transactional, api, code,
};

fn batch() -> Batch {
    Batch::of(&[Record::of(b"x")])
}

/// Asks for the next epoch, as a running producer does after an error.
pub(super) fn renew(connection: Connection, (id, epoch): (i64, i16)) -> Outcome<(i64, i16)> {
    let request = InitProducerIdRequest::default()
        .with_transactional_id(Some(text(ID)))
        .with_transaction_timeout_ms(LONG_TIMEOUT_MS)
        .with_producer_id(id.into())
        .with_producer_epoch(epoch);
    let response = Wire::new(connection, 4).call(&request);
    match response.error_code {
        0 => Ok((response.producer_id.0, response.producer_epoch)),
        code => Err(code),
    }
}

/// The errors of AddPartitionsToTxn, AddOffsetsToTxn, EndTxn, Produce and TxnOffsetCommit.
pub(super) fn errors_of(producer: &mut Transactional) -> [i16; 5] {
    let outcomes = [
        producer.add(TOPIC, 0),
        producer.add_offsets(GROUP),
        producer.commit(),
        producer.produce(TOPIC, 0, batch()).map(drop),
        producer.commit_offset(&Member::outside(GROUP), &Commit::new(TOPIC, 0, 1)),
    ];
    outcomes.map(|outcome| outcome.err().unwrap_or(0))
}

pub(super) const FENCED: [i16; 5] = [
    code::PRODUCER_FENCED,
    code::PRODUCER_FENCED,
    code::PRODUCER_FENCED,
    code::INVALID_PRODUCER_EPOCH,
    code::INVALID_PRODUCER_EPOCH,
];

#[test]
fn a_successor_aborts_the_open_transaction_and_fences_its_producer() {
    let broker = Broker::start();
    let mut zombie = Transactional::start(broker.address(), ID);
    zombie.send(TOPIC, 0, &["old"]).expect("stored");
    let mut successor = Transactional::start(broker.address(), ID);
    assert_eq!((zombie.producer.1, successor.producer), (0, (zombie.producer.0, 1)));
    successor.send(TOPIC, 0, &["new"]).expect("stored");
    assert_eq!(errors_of(&mut zombie), FENCED);
    assert_eq!(successor.commit(), Ok(()));
    assert_eq!(visible(broker.address()), "1:new");
}

#[test]
fn a_zombie_that_names_its_epoch_does_not_abort_its_successor() {
    let broker = Broker::start();
    let zombie = Transactional::start(broker.address(), ID);
    let mut successor = Transactional::start(broker.address(), ID);
    successor.send(TOPIC, 0, &["a"]).expect("stored");
    let renewed = renew(broker.connect(), zombie.producer);
    assert_eq!(renewed, Err(code::PRODUCER_FENCED), "the zombie gets a new epoch");
    assert_eq!(successor.commit(), Ok(()));
    assert_eq!(visible(broker.address()), "0:a");
    // The zombie's connection was newer, but the successor may still use its own to start again.
    assert_eq!(renew(successor.connection, successor.producer), Ok((zombie.producer.0, 2)));
}

#[test]
fn a_retried_request_for_an_epoch_gets_the_same_one() {
    let broker = Broker::start();
    let (id, epoch) = Transactional::start(broker.address(), ID).producer;
    assert_eq!([(); 2].map(|()| renew(broker.connect(), (id, epoch))), [Ok((id, 1)); 2]);
    assert_eq!(renew(broker.connect(), (id, -1)), Err(code::INVALID_REQUEST));
}

#[test]
fn an_id_or_a_timeout_out_of_range_is_rejected() {
    let broker = Broker::start();
    let error = |id: &str, ms| Transactional::try_start(broker.connect(), id, ms).err();
    assert_eq!(error("", 1000), Some(code::INVALID_REQUEST));
    assert_eq!(error(&"x".repeat(256), 1000), Some(code::INVALID_REQUEST));
    for timeout_ms in [-1, 0, 3_600_001] {
        assert_eq!(error(ID, timeout_ms), Some(code::INVALID_TRANSACTION_TIMEOUT));
    }
    assert_eq!(error(&"x".repeat(255), 3_600_000), None);
}

#[test]
fn an_unknown_id_or_producer_id_is_rejected_by_every_request() {
    let broker = Broker::start();
    let known = Transactional::start(broker.address(), ID);
    let again = || known.reconnected(broker.address());
    for mut stranger in [
        Transactional { id: "other".to_owned(), ..again() },
        Transactional { producer: (known.producer.0 ^ 1, 0), ..again() },
    ] {
        assert_eq!(errors_of(&mut stranger), [code::INVALID_PRODUCER_ID_MAPPING; 5]);
    }
}

#[test]
fn only_the_last_outcome_can_be_repeated_while_nothing_is_open() {
    let broker = Broker::start();
    let mut producer = Transactional::start(broker.address(), ID);
    let invalid = Err(code::INVALID_TXN_STATE);
    assert_eq!([producer.commit(), producer.abort()], [invalid; 2]);
    let commit = Commit::new(TOPIC, 0, 1);
    assert_eq!(producer.commit_offset(&Member::outside(GROUP), &commit), invalid);
    producer.send(TOPIC, 0, &["a"]).expect("stored");
    assert_eq!(producer.commit(), Ok(()));
    let mut other_process = producer.reconnected(broker.address());
    assert_eq!([other_process.commit(), other_process.abort()], [Ok(()), invalid]);
}

#[test]
fn a_batch_needs_a_partition_that_has_joined_the_open_transaction() {
    let broker = Broker::start();
    let mut producer = Transactional::start(broker.address(), ID);
    assert_eq!(producer.produce(TOPIC, 0, batch()), Err(code::INVALID_TXN_STATE));
    producer.add(TOPIC, 1).expect("added");
    assert_eq!(producer.produce(TOPIC, 0, batch()), Err(code::INVALID_TXN_STATE));
    producer.add(TOPIC, 0).and_then(|()| producer.commit()).expect("committed");
    assert_eq!(producer.produce(TOPIC, 0, batch()), Err(code::INVALID_TXN_STATE));
    assert_eq!(broker.connect().offset_at(TOPIC, LATEST), Ok(0));
}

#[test]
fn no_partition_joins_if_one_is_rejected() {
    let broker = Broker::start();
    let mut producer = Transactional::start(broker.address(), ID);
    let outcomes = producer.add_all(&[(TOPIC, 0), (TOPIC, 7), ("absent", 0), ("@default", 0)]);
    let unknown = code::UNKNOWN_TOPIC_OR_PARTITION;
    let expected = [code::OPERATION_NOT_ATTEMPTED, unknown, unknown, code::INVALID_TOPIC_EXCEPTION];
    assert_eq!(outcomes, expected.map(Err));
    assert_eq!(producer.abort(), Err(code::INVALID_TXN_STATE));
}

#[test]
fn a_batch_and_its_request_agree_on_the_transaction_and_control_batches_are_rejected() {
    let broker = Broker::start();
    let mut producer = Transactional::start(broker.address(), ID);
    producer.add(TOPIC, 0).expect("added");
    let own = (producer.producer.0, 0, 0);
    for (id, attributes, sender, error) in [
        (None, TRANSACTIONAL, own, code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED),
        (Some(ID), 0, own, code::INVALID_RECORD),
        (Some(ID), TRANSACTIONAL, (-1, -1, -1), code::INVALID_RECORD),
        (Some(ID), TRANSACTIONAL | CONTROL, own, code::INVALID_RECORD),
        (None, CONTROL, own, code::INVALID_RECORD),
    ] {
        let batch = Batch { attributes, producer: sender, ..batch() }.encode();
        let head = Fields::default().nullable_string(id).i16(-1).i32(30_000);
        let body = head.partition(TOPIC, 0).bytes(&batch);
        let outcome = producer.connection.call(api::PRODUCE, 8, &body).skip_partition().outcome();
        assert_eq!(outcome, Err(error), "{id:?} {attributes}");
    }
    assert_eq!(broker.connect().offset_at(TOPIC, LATEST), Ok(0));
}

#[test]
fn a_batch_is_a_duplicate_only_within_its_transaction() {
    let broker = Broker::start();
    let mut producer = Transactional::start(broker.address(), ID);
    for _attempt in 0..2 {
        producer.sequences.clear();
        assert_eq!(producer.send(TOPIC, 0, &["a"]), Ok(0));
    }
    producer.abort().expect("aborted");
    producer.sequences.clear();
    assert_eq!(producer.send(TOPIC, 0, &["a"]), Err(code::OUT_OF_ORDER_SEQUENCE_NUMBER));
}

/// Returns a producer whose transaction has timed out. Partition 0 then has one record of another producer.
fn timed_out(broker: &Broker) -> Transactional {
    let mut producer = Transactional::with_timeout(broker.address(), ID, 1);
    producer.add(TOPIC, 0).expect("added");
    broker.connect().produce(TOPIC, &batch().encode()).expect("stored");
    until("the timeout", || (visible(broker.address()) == "0:x").then_some(()));
    producer
}

#[test]
fn after_a_timeout_a_producer_commits_only_with_a_new_epoch() {
    let mut broker = Broker::start();
    let old = timed_out(&broker);
    broker.kill_and_restart();
    let mut old = old.reconnected(broker.address());
    let errors = errors_of(&mut old);
    assert_eq!((errors[0], &errors[1..]), (code::UNKNOWN_PRODUCER_ID, &FENCED[1..]));
    let producer = renew(broker.connect(), old.producer).expect("a new epoch");
    assert_eq!(renew(broker.connect(), old.producer), Ok(producer));
    let mut renewed = Transactional { producer, ..old.reconnected(broker.address()) };
    renewed.send(TOPIC, 0, &["next"]).expect("stored");
    assert_eq!((errors_of(&mut old), old.abort()), (FENCED, Err(code::PRODUCER_FENCED)));
    assert_eq!(renewed.commit(), Ok(()));
    assert_eq!(visible(broker.address()), "0:x 1:next");
}

/// Repeats the steps of a transaction if they were too slow for its timeout.
fn in_time(producer: &mut Transactional, steps: impl Fn(&mut Transactional) -> Outcome<()>) {
    until("a transaction in time", || match steps(producer) {
        Ok(()) => Some(()),
        Err(error) => {
            assert_ne!(error, code::OUT_OF_ORDER_SEQUENCE_NUMBER, "the gap is rejected");
            producer.abort().expect("aborted");
            None
        }
    });
}

#[test]
fn after_a_timeout_a_producer_that_aborts_commits_only_its_next_transaction() {
    let broker = Broker::start();
    let mut client = broker.connect();
    let mut producer = Transactional::with_timeout(broker.address(), ID, 1000);
    for _timeout in 0..2 {
        in_time(&mut producer, |producer| {
            producer.send(TOPIC, 0, &["old"])?;
            producer.send_offset(&Member::outside(GROUP), &Commit::new(TOPIC, 0, 1))
        });
        until("the timeout", || client.stable_offset_of(GROUP, TOPIC, 0).ok());
        assert_eq!(producer.produce(TOPIC, 0, batch()), Err(code::INVALID_PRODUCER_EPOCH));
        // Some clients don't take back the sequence of a rejected batch.
        producer.sequences.values_mut().for_each(|sequence| *sequence += 1);
        assert_eq!([producer.abort(), producer.abort()], [Ok(()); 2]);
        assert_eq!(producer.commit(), Err(code::INVALID_TXN_STATE));
        in_time(&mut producer, |producer| {
            let before = producer.sequences.clone();
            let offset = producer.send(TOPIC, 0, &["next"])?;
            producer.sequences = before;
            assert_eq!(producer.send(TOPIC, 0, &["next"])?, offset, "a retry is stored again");
            producer.commit()
        });
    }
    assert_eq!(visible(broker.address()).replace(char::is_numeric, ""), ":next :next");
    assert_eq!(client.stable_offset_of(GROUP, TOPIC, 0), Ok(-1));
    assert!(renew(broker.connect(), producer.producer).is_ok(), "Java asks for an epoch, too");
}

#[test]
fn after_a_timeout_a_successor_fences_the_producer_for_good() {
    let broker = Broker::start();
    let mut zombie = timed_out(&broker);
    let mut successor = Transactional::with_timeout(broker.address(), ID, 1);
    for expected in ["0:x 1:x", "0:x 1:x 2:x"] {
        assert_eq!(zombie.abort(), Err(code::PRODUCER_FENCED), "the zombie is back");
        assert_eq!(renew(broker.connect(), zombie.producer), Err(code::PRODUCER_FENCED));
        assert_eq!(errors_of(&mut zombie), FENCED);
        // The successor's own timeout must not help the zombie either.
        let _ = successor.add(TOPIC, 0);
        broker.connect().produce(TOPIC, &batch().encode()).expect("stored");
        until("the timeout", || (visible(broker.address()) == expected).then_some(()));
    }
}

#[test]
fn a_transaction_commits_without_a_topic_that_was_deleted() {
    let broker = Broker::start();
    let mut admin = broker.connect();
    admin.create_topic("gone", 1, &[]).expect("created");
    let mut producer = Transactional::start(broker.address(), ID);
    producer.send("gone", 0, &["a"]).and_then(|_| producer.send(TOPIC, 0, &["b"])).expect("stored");
    admin.delete_topic("gone").and_then(|()| admin.create_topic("gone", 1, &[])).expect("replaced");
    assert_eq!(producer.produce("gone", 0, batch()), Err(code::INVALID_TXN_STATE));
    assert_eq!(producer.commit(), Ok(()));
    assert_eq!(visible(broker.address()), "0:b");
}
