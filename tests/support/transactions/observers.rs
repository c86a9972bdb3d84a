//! The clients beside the workers: a plain producer, the consumers of the outputs, and the last check of a run.

use std::collections::BTreeMap;

use super::Workload;
use super::client::{Client, Network, RETRY_PAUSE};
use super::ledger::{N_WORKERS, Output, PLAIN, Reading, value_of};
use super::requests::{self, Fetched, Producer, Session, record};
use crate::kafka::{EARLIEST, LATEST, LONG_TIMEOUT_MS, Outcome, code};
use crate::random::Random;

/// The most failed requests of the last check, and its most fetches of one output.
const MAX_RETRIES: u32 = 2000;

/// FETCH_SESSION_ID_NOT_FOUND and INVALID_FETCH_SESSION_EPOCH, which follow a restart, a failover or a retry.
const SESSION_LOST: [i16; 2] = [70, 71];

/// Appends records without a transaction, between those of the workers.
pub(super) async fn append_plainly(mut client: Client<'_, impl Network>, mut random: Random) {
    loop {
        let output = Output::BOTH[random.within(0..=1) as usize];
        let request = requests::append(output.topic(), &[record("plain", &value_of(PLAIN))]);
        match client.call(&request).await {
            // In the compacted topic, a retry may supersede the record.
            Ok(offset) if client.workload.plan.keeps_plain_appends && output == Output::Results => {
                client.workload.ledger().acknowledge(output, offset, PLAIN, "");
            }
            Ok(_) => {}
            Err(code) => return client.report_error("a plain append", code),
        }
        client.pause(&mut random).await;
    }
}

/// Reads an output as it grows, at both isolation levels, with and without a session, and sometimes again from its start.
pub(super) async fn follow(
    output: Output,
    mut client: Client<'_, impl Network>,
    mut random: Random,
) {
    let mut position = 0;
    let mut session = Session::default();
    loop {
        let is_read_committed = random.happens(50);
        let fetched = if random.happens(50) {
            read_in(&mut session, &mut client, output, position, is_read_committed).await
        } else {
            read(&mut client, output, position, is_read_committed).await
        };
        let next = match fetched {
            Ok(next) if !random.happens(3) => Ok(next),
            Ok(_) | Err(code::OFFSET_OUT_OF_RANGE) => {
                client.call(&requests::list_offset(output.topic(), EARLIEST)).await
            }
            failed => failed,
        };
        match next {
            Ok(next) => position = next,
            Err(code) => return client.report_error("a consumer", code),
        }
        client.pause(&mut random).await;
    }
}

/// Checks one fetch, and returns the consumer's next position.
async fn read(
    client: &mut Client<'_, impl Network>,
    output: Output,
    from: u64,
    is_read_committed: bool,
) -> Outcome<u64> {
    let since = client.workload.ledger().n_acknowledged();
    let fetched = client.call(&requests::fetch(output.topic(), from, is_read_committed)).await?;
    Ok(check(client.workload, output, from, since, fetched))
}

/// Like [`read`], in a fetch session. After any error, the next fetch starts a new session.
async fn read_in(
    session: &mut Session,
    client: &mut Client<'_, impl Network>,
    output: Output,
    from: u64,
    is_read_committed: bool,
) -> Outcome<u64> {
    let since = client.workload.ledger().n_acknowledged();
    let request = requests::fetch_in(*session, output.topic(), from, is_read_committed);
    let epoch = std::mem::take(&mut session.epoch);
    let (id, fetched) = match client.call(&request).await {
        Err(code) if SESSION_LOST.contains(&code) => return Ok(from),
        response => response?,
    };
    *session = Session { id, epoch: if id == 0 { 0 } else { epoch + 1 }, offset: from };
    Ok(fetched.map_or(from, |fetched| check(client.workload, output, from, since, fetched)))
}

/// Shows the response to a fetch to the ledger, and returns the consumer's next position.
fn check(workload: &Workload, output: Output, from: u64, since: u64, fetched: Fetched) -> u64 {
    let next = fetched.next.max(from);
    let mut ledger = workload.ledger();
    if fetched.values.first_key_value().is_some_and(|(first, _)| *first < from) {
        ledger.report(format!("WRONG: a fetch of {output:?} from {from} has earlier records"));
    }
    if fetched.lowest > fetched.stable || fetched.next > fetched.stable {
        ledger.report(format!(
            "WRONG: {output:?} starts at {} and was read up to {}, but its stable offset is {}",
            fetched.lowest, fetched.next, fetched.stable
        ));
    }
    let reader = "a consumer".to_owned();
    ledger.see(&Reading { reader, output, since, offsets: from..next, values: fetched.values });
    next
}

/// Aborts what the ended workload has left open, and checks all offsets and records. Returns the ends of the outputs.
pub(crate) async fn conclude(
    workload: &Workload,
    network: impl Network,
) -> Result<[u64; 2], String> {
    let mut client = Client::new(network, workload);
    client.retries_left = Some(MAX_RETRIES);
    let ends = async {
        for worker in 0..N_WORKERS {
            client.call(&Producer::of(worker).init(LONG_TIMEOUT_MS)).await?;
            let offset = client.call(&requests::fetch_offset(worker, true)).await?;
            workload.ledger().see_offset(worker, offset, true);
        }
        let results = read_all(&mut client, Output::Results).await?;
        Ok([results, read_all(&mut client, Output::Totals).await?])
    };
    let ends: Outcome<_> = ends.await;
    workload.ledger().check()?;
    ends.map_err(|code| format!("NO PROGRESS: the last check has ended with the error code {code}"))
}

/// Reads an output up to its end, beyond which no committed record may have been acknowledged.
async fn read_all<N: Network>(client: &mut Client<'_, N>, output: Output) -> Outcome<u64> {
    let since = client.workload.ledger().n_acknowledged();
    let end = client.call(&requests::list_offset(output.topic(), LATEST)).await?;
    let mut position = 0;
    for _ in 0..MAX_RETRIES {
        if position >= end {
            break;
        }
        position = match read(client, output, position, true).await {
            Err(code::OFFSET_OUT_OF_RANGE) => {
                client.call(&requests::list_offset(output.topic(), EARLIEST)).await?
            }
            // A fetch of evicted records is empty until they are downloaded.
            Ok(next) if next == position => {
                N::sleep(RETRY_PAUSE).await;
                next
            }
            next => next?,
        };
    }
    let mut ledger = client.workload.ledger();
    if position < end {
        ledger
            .report(format!("STUCK: nothing is open, but {output:?} stops at {position} of {end}"));
    }
    let reader = "the last check".to_owned();
    ledger.see(&Reading { reader, output, since, offsets: end..u64::MAX, values: BTreeMap::new() });
    Ok(end)
}
