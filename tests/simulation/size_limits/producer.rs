//! The only client of a topic. It is idempotent, so it knows the offset of each record before it sends it.

use std::time::Duration;

use tokio::time::sleep;

use super::{LimitedTopic, Step};
use crate::kafka::{Batch, EARLIEST, Fields, api};
use crate::kafka_client::Client;
use crate::random::Random;
use crate::transactions::requests::{self, Request, request};

const TIMEOUT_MS: i32 = 30_000;

/// How often an idle client looks for new steps.
const IDLE_PAUSE: Duration = Duration::from_millis(200);

/// Creates the topic, and then takes the steps that the test plans for it.
pub(super) async fn run(topic: LimitedTopic, mut client: Client, mut random: Random) {
    client.call(&topic.kind.creation()).await;
    let id = client.call(&init_producer()).await;
    loop {
        let Some(step) = topic.state().steps.front().copied() else {
            sleep(IDLE_PAUSE).await;
            continue;
        };
        // Further appends or deletions would excuse a removal that came too early.
        let start = client.call(&requests::list_offset(&topic.kind.topic(), EARLIEST)).await;
        topic.demand("the leader", |oracle| oracle.check_start(start));
        match step {
            Step::Append { n_batches } => {
                for _ in 0..n_batches {
                    append(&topic, &mut client, id, &mut random).await;
                }
            }
            Step::Delete { percent } => {
                let end = topic.state().oracle.acknowledged.end;
                delete(&topic, &mut client, start + (end - start) * percent / 100).await;
            }
        }
        topic.state().steps.pop_front();
    }
}

async fn append(topic: &LimitedTopic, client: &mut Client, id: i64, random: &mut Random) {
    let name = topic.kind.topic();
    let next = topic.state().oracle.acknowledged.end;
    let produced = topic.kind.produce(next, random);
    let batch = Batch { producer: (id, 0, next as i32), ..produced.batch.clone() };
    topic.state().oracle.send(produced);
    let offset = client.call(&requests::produce(None, &name, &batch)).await;
    assert_eq!(offset, next, "TWICE or LOST: a batch of {name} has another offset");
    topic.state().oracle.acknowledged.end += batch.n_records as u64;
}

async fn delete(topic: &LimitedTopic, client: &mut Client, before: u64) {
    let name = topic.kind.topic();
    let deleted_to = topic.state().oracle.acknowledged.deleted_to;
    assert!(before >= deleted_to, "STALE: {name} starts before {deleted_to} again");
    topic.state().oracle.deletable_to = before;
    let start = client.call(&delete_records(&name, before)).await;
    assert!(start >= before, "WRONG: {name} starts at {start} after a deletion up to {before}");
    topic.state().oracle.acknowledged.deleted_to = before;
}

/// The response has the producer's id.
fn init_producer() -> Request<i64> {
    let body = Fields::default().nullable_string(None).i32(TIMEOUT_MS);
    request((api::INIT_PRODUCER_ID, 1), &body, |response| {
        response.skip_throttle_time().outcome().map(|()| response.i64())
    })
}

/// The response has the new log start offset.
fn delete_records(topic: &str, before: u64) -> Request<u64> {
    let body = Fields::default().partition(topic, 0).i64(before.cast_signed()).i32(TIMEOUT_MS);
    request((api::DELETE_RECORDS, 1), &body, |response| {
        let start = response.skip_throttle_time().skip_partition().i64();
        response.outcome().map(|()| start.cast_unsigned())
    })
}
