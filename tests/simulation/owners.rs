//! The owners of the named logs. Any node makes the next call of any of them.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use proglog::log::{CursorUpdate, Expected, LogId, LogName, LogSettings};
use proglog::testing::cluster::Node;
use proglog::testing::service::{Batch, NewRecord, Offset, Producer, ServiceError};
use tokio::time::timeout;

use crate::log_owner::{Answer, CURSOR, Call, Owner, summary};
use crate::pace;
use crate::reading::read_from;
use crate::world::World;

/// Short, so that many calls are repeated while their first attempt is still in flight.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Clones are the same ones.
#[derive(Clone)]
pub(crate) struct Owners(Arc<Mutex<State>>);

struct State {
    /// Those that have no call in flight.
    idle: Vec<Owner>,
    n_owners: u64,
    wrong: Option<String>,
}

/// An owner with a call in flight. If its node stops, the call has failed.
struct Busy {
    all: Owners,
    owner: Owner,
    answer: Answer,
    random: u64,
}

impl Drop for Busy {
    fn drop(&mut self) {
        let mut state = self.all.state();
        if let Err(wrong) = self.owner.note(&self.answer, self.random) {
            state.wrong.get_or_insert(wrong);
        }
        state.idle.push(self.owner.clone());
    }
}

impl Owners {
    pub(crate) fn new(n_owners: u64) -> Owners {
        Owners(Arc::new(Mutex::new(State {
            idle: (0..n_owners).map(Owner::new).collect(),
            n_owners,
            wrong: None,
        })))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// What they have done, or the first wrong response.
    pub(crate) fn conclude(&self) -> Result<String, String> {
        let state = self.state();
        state.wrong.clone().map_or_else(|| Ok(summary(state.idle.iter())), Err)
    }

    /// Notes a wrong response about another named log.
    pub(crate) fn report(&self, wrong: String) {
        self.state().wrong.get_or_insert(wrong);
    }

    pub(crate) fn are_settled(&self) -> bool {
        let state = self.state();
        let are_idle = state.idle.len() as u64 == state.n_owners;
        state.wrong.is_some() || are_idle && state.idle.iter().all(Owner::is_settled)
    }

    /// Makes calls through one node. Once the clients are to stop, it only finishes those that have failed.
    pub(crate) async fn call(self, logs: Arc<Node>, world: World) {
        loop {
            let (is_busy, [pause, number, random]) = {
                let mut state = world.state();
                (state.is_busy, [(); 3].map(|()| state.random.number()))
            };
            let taken = {
                let idle = &mut self.state().idle;
                let found = match is_busy {
                    true => (number as usize).checked_rem(idle.len()),
                    false => idle.iter().position(|owner| !owner.is_settled()),
                };
                found.map(|number| idle.swap_remove(number))
            };
            if let Some(owner) = taken {
                let mut busy = Busy { all: self.clone(), owner, answer: Answer::Failed, random };
                busy.answer = send(&logs, &busy.owner, &busy.owner.call).await;
            }
            let longest = 200 * world.state().pause_factor;
            pace::OTHERS.pause(Duration::from_millis(pause % longest)).await;
        }
    }

    /// Checks that a node shows each log as its owner knows it. Returns whether it has responded.
    pub(crate) async fn check(&self, logs: &Node) -> bool {
        let owners = self.state().idle.clone();
        for mut owner in owners {
            match send(logs, &owner, &Call::Read).await {
                Answer::Failed => return false,
                answer => {
                    let wrong = owner.check(&answer).err();
                    let mut state = self.state();
                    state.wrong = state.wrong.take().or(wrong);
                }
            }
        }
        true
    }
}

async fn send(logs: &Node, owner: &Owner, call: &Call) -> Answer {
    let transient = [
        "no_leader",
        "catching_up",
        "takes_no_part",
        "answer_lost",
        "closed",
        "io",
        "disk_nearly_full",
        "bucket_unavailable",
    ];
    match timeout(TIMEOUT, exchange(logs, owner, call)).await {
        Ok(Ok(answer)) => answer,
        // A late truncation may come between two reads.
        Ok(Err(error)) if error.removed_before().is_some() => Answer::Failed,
        Ok(Err(error)) if !transient.contains(&error.code()) => {
            Answer::Rejected(error.code().to_owned())
        }
        Ok(Err(_)) | Err(_) => Answer::Failed,
    }
}

async fn exchange(logs: &Node, owner: &Owner, call: &Call) -> Result<Answer, ServiceError> {
    let name = LogName::new(&owner.name).expect("a name");
    let id = owner.id.as_deref().and_then(LogId::parse);
    Ok(match *call {
        Call::Create => {
            let mut settings = LogSettings::default();
            settings.segment_bytes = Some(1024);
            logs.create(&name, settings).await.map(|_| Answer::Done)?
        }
        Call::Append { first, n_records } => {
            let records =
                (first..first + n_records).map(|at| NewRecord::new(owner.value(at))).collect();
            let producer = Producer::new("", b"p", 0, first).expect("a producer");
            let log = logs.get(&name, id).await?;
            let batch = Batch { records, expected_offset: None };
            let pending = log.submit_as(batch, producer.not_before(Some(Offset(first)))).await?;
            Answer::Offset(pending.await?.first_offset.0)
        }
        Call::SetCursor { from, to } => {
            let update = CursorUpdate::new(CURSOR, Offset(to))
                .expecting(Expected::unchanged(from.map(Offset)));
            logs.set_cursors(vec![(name, id, update)]).await.map(|_| Answer::Done)?
        }
        Call::Truncate { before } => {
            Answer::Offset(logs.get(&name, id).await?.truncate_before(Offset(before)).await?.0)
        }
        Call::Delete => logs.delete(&name, id).await.map(|()| Answer::Done)?,
        Call::Read => {
            let log = logs.get(&name, None).await?;
            let lowest = log.info().lowest;
            let records = read_from(&log, lowest).await?.records.into_values();
            let values = records.map(|value| String::from_utf8_lossy(&value).into()).collect();
            let cursor =
                logs.cursors(&name, None, None).await?.pop().map(|found| found.cursor.offset.0);
            Answer::Log { id: log.id.to_string(), lowest: lowest.0, values, cursor }
        }
    })
}
