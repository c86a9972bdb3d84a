//! A client's state for one log: the id that it is bound to, a recent append offset, and its idle producers.

use std::hash::{BuildHasher, RandomState};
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
    producers: Producers,
    /// An append offset that the log has had.
    next: Offset,
    /// The id and the next sequence of each producer whose last batch was acknowledged.
    idle: Vec<(Bytes, u32)>,
}

/// Whether the server has idempotent producers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Producers {
    #[default]
    Unknown,
    Supported,
    /// Producers aren't supported on the connection with this id. The next connection may lead to an upgraded server.
    Unsupported(u64),
}

impl Binding {
    pub(super) fn new(name: LogName) -> Binding {
        Binding { name, ..Binding::default() }
    }

    pub(super) fn producers(&self) -> Producers {
        self.state.lock().producers
    }

    pub(super) fn set_producers(&self, producers: Producers) {
        self.state.lock().producers = producers;
    }

    /// Notes the result of a lookup. Only a server with producers can make one.
    pub(super) fn bind(&self, log: &LogSummary) {
        if *self.id.get_or_init(|| log.id) == log.id {
            self.state.lock().next = log.append_offset;
        }
        self.set_producers(Producers::Supported);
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
    // The operating system seeds the hashers.
    [0, 1].into_iter().flat_map(|half| RandomState::new().hash_one(half).to_le_bytes()).collect()
}
