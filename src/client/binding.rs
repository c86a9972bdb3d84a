//! A client's state for one log: the id that it is bound to, a recent append offset, and its idle producers.

use std::sync::OnceLock;

use bytes::Bytes;

use crate::locks::Mutex;
use crate::log::producers::SEQUENCE_MODULUS;
use crate::log::{LogId, LogName, LogSummary, Offset};
use crate::service::Appended;
use crate::wire::v1;

/// The log of a client, and of its clones.
#[derive(Debug, Default)]
pub(super) struct Binding {
    pub(super) name: LogName,
    /// The id that the name had when it was first looked up.
    pub(super) id: OnceLock<LogId>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    is_looked_up: bool,
    /// An append offset that the log has had.
    next: Offset,
    /// The id and the next sequence of each producer whose last batch was acknowledged.
    idle: Vec<(Bytes, u32)>,
}

impl Binding {
    pub(super) fn new(name: LogName) -> Binding {
        Binding { name, ..Binding::default() }
    }

    /// Whether a lookup has given the offset that a producer needs.
    pub(super) fn is_looked_up(&self) -> bool {
        self.state.lock().is_looked_up
    }

    /// Notes the result of a lookup.
    pub(super) fn bind(&self, log: &LogSummary) {
        let mut state = self.state.lock();
        state.is_looked_up = true;
        if *self.id.get_or_init(|| log.id) == log.id {
            state.next = log.append_offset;
        }
    }

    /// A producer for one batch. Nobody else uses it until [`Binding::acknowledged`] returns it, so after a call that
    /// fails or is dropped, its sequence is never used for other records.
    pub(super) fn take_producer(&self) -> v1::Producer {
        let mut state = self.state.lock();
        let idle = state.idle.pop();
        producer(idle.unwrap_or_else(|| (random_id(), 0)), state.next)
    }

    /// A new producer, for a batch whose first one the log has forgotten.
    pub(super) fn new_producer(&self, next: Option<Offset>) -> v1::Producer {
        let mut state = self.state.lock();
        state.next = next.unwrap_or(state.next);
        producer((random_id(), 0), state.next)
    }

    pub(super) fn acknowledged(&self, producer: v1::Producer, appended: &Appended) {
        let mut state = self.state.lock();
        state.next = appended.last_offset.next();
        let sequence = u64::from(producer.sequence) + state.next.since(appended.first_offset);
        state.idle.push((producer.id, (sequence % SEQUENCE_MODULUS) as u32));
    }
}

fn producer((id, sequence): (Bytes, u32), not_before: Offset) -> v1::Producer {
    v1::Producer { id, epoch: 0, sequence, not_before: Some(not_before.0) }
}

fn random_id() -> Bytes {
    let mut id = vec![0; 16];
    getrandom::fill(&mut id).expect("the operating system has random numbers");
    id.into()
}
