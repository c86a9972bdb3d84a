//! Clients of one node. They end with it, and what they were waiting for is never known.

use std::sync::Arc;
use std::time::Duration;

use proglog::log::LogName;
use proglog::testing::error::StableCode;
use proglog::testing::service::{self, LogHandle, NewRecord, Offset, ServiceError};

use crate::history::{Batch, Found, Response};
use crate::pace::{self, Pace};
use crate::world::{World, now};

/// The longest pause of a client between two calls.
const MAX_PAUSE_MS: u64 = 150;

async fn pause(world: &World, pace: &Pace) {
    let longest = MAX_PAUSE_MS * world.state().pause_factor;
    let pause = world.state().random.within(0..=longest);
    pace.pause(Duration::from_millis(pause)).await;
}

/// Appends batches whose names begin with `name`. If `expects`, each names the offset that it has to get.
pub(crate) async fn append(log: LogHandle, world: World, name: String, expects: bool) {
    let mut next = 0;
    for number in 0_u64.. {
        pause(&world, &pace::APPENDS).await;
        if !world.state().is_busy {
            return;
        }
        let n_records = world.state().random.within(1..=5);
        let expected_offset = expects.then_some(next);
        let batch = Batch { name: format!("{name}.{number}"), n_records, expected_offset };
        let response = send(&log, &world, batch).await;
        match response {
            Response::Appended(first) => next = first + n_records,
            Response::Mismatch(end) => next = end,
            Response::Rejected | Response::Unknown => {}
        }
    }
}

/// Appends a batch, and notes the call in the history.
pub(crate) async fn send(log: &LogHandle, world: &World, batch: Batch) -> Response {
    let records = batch.values(60).into_iter().map(NewRecord::new).collect();
    let sent = service::Batch { records, expected_offset: batch.expected_offset.map(Offset) };
    let _in_flight = Arc::clone(&world.state().in_flight);
    let call = world.begin_append(batch);
    let response = match log.append(sent).await {
        Ok(appended) => Response::Appended(appended.first_offset.0),
        Err(error) if error.code == StableCode::OffsetMismatch => {
            Response::Mismatch(error.number("next").expect("the next offset"))
        }
        Err(ServiceError { code: StableCode::AnswerLost, .. }) => Response::Unknown,
        Err(_) => Response::Rejected,
    };
    world.end_append(call, response.clone());
    response
}

/// Reads the first record that the node doesn't have yet, and sometimes an earlier one.
pub(crate) async fn read(log: LogHandle, world: World) {
    while world.state().is_busy {
        pause(&world, &pace::OTHERS).await;
        if world.state().random.happens(20) {
            let begun = now();
            if let Ok(info) = log.latest_info().await {
                world.read(info.next.0, begun, Found::Nothing);
            }
            continue;
        }
        let next = log.info().next.0;
        let is_earlier = world.state().random.happens(20);
        let offset = if is_earlier { world.state().random.within(0..=next) } else { next };
        let begun = now();
        let found = match log.read(Offset(offset)).await {
            Ok(record) => Found::Record(record.value.to_vec()),
            Err(error) if let Some(lowest) = error.removed_before() => {
                world.see_start(LogName::default().as_str(), lowest.0);
                continue;
            }
            Err(error) if error.code == StableCode::OffsetOutOfRange => Found::Nothing,
            Err(_) => continue,
        };
        world.read(offset, begun, found);
    }
}
