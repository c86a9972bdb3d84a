//! The next offset of a log, and whether it accepts appends, for callers that must not wait for its disk.
//!
//! Asking the log itself why it rejects appends waits for the write or sync in flight. So every part that may have
//! changed the state publishes it here.

use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::watch;

use super::{DiskUse, ServiceError};
use crate::log::{Log, LogError, Offset};

/// The state of a log when it was last published.
#[derive(Clone, Debug)]
pub(super) struct LogState {
    pub(super) next: Offset,
    /// How full the disk was when it was last measured.
    pub(super) disk: Option<DiskUse>,
    /// Why the log itself rejects appends, if it does.
    refusal: Option<ServiceError>,
    /// Why appends are rejected before they reach the log, if they are: the disk is nearly full.
    hold: Option<ServiceError>,
    is_open: bool,
}

impl LogState {
    /// Why appends are rejected, if they are. A reason that needs an operator goes first.
    pub(super) fn refusal(&self) -> Option<ServiceError> {
        let closed = (!self.is_open).then_some(ServiceError::Closed);
        closed.or_else(|| self.refusal.clone()).or_else(|| self.hold.clone())
    }

    pub(super) fn accepts_appends(&self) -> bool {
        self.is_open && self.refusal.is_none() && self.hold.is_none()
    }

    pub(super) fn is_open(&self) -> bool {
        self.is_open
    }
}

/// Publishes the [`LogState`] of a log.
#[derive(Debug)]
pub(super) struct StatePublisher {
    log: Arc<Log>,
    state: watch::Sender<LogState>,
    /// Makes reading the log and publishing the result one step, so that an old state never replaces a newer one.
    publishing: Mutex<()>,
}

impl StatePublisher {
    pub(super) fn new(log: Arc<Log>) -> StatePublisher {
        let state = LogState {
            next: log.next_offset(),
            disk: None,
            refusal: log.refusal().map(ServiceError::from),
            hold: None,
            is_open: true,
        };
        StatePublisher { log, state: watch::Sender::new(state), publishing: Mutex::new(()) }
    }

    pub(super) fn subscribe(&self) -> watch::Receiver<LogState> {
        self.state.subscribe()
    }

    pub(super) fn now(&self) -> watch::Ref<'_, LogState> {
        self.state.borrow()
    }

    /// Publishes the log's current state. Waits for the write or sync in flight.
    pub(super) fn publish(&self) {
        let _publishing = self.publishing.lock().unwrap_or_else(PoisonError::into_inner);
        let next = self.log.next_offset();
        let refusal = self.log.refusal().map(ServiceError::from);
        let is_open = self.now().is_open;
        match &refusal {
            Some(refusal) if is_open && self.now().refusal.is_none() => {
                tracing::error!(code = refusal.code(), "READ-ONLY: {refusal}; {}", refusal.hint());
            }
            _ => {}
        }
        self.state.send_modify(|now| (now.next, now.refusal) = (next, refusal));
    }

    /// Publishes that the log is closed.
    pub(super) fn close(&self) {
        self.state.send_modify(|now| now.is_open = false);
    }

    /// Why appends are rejected before they reach the log, if they are.
    pub(super) fn hold(&self) -> Option<ServiceError> {
        self.now().hold.clone()
    }

    /// Publishes how full the disk is, and whether appends are on hold for it. Only a change of the latter wakes
    /// those that wait for the state.
    pub(super) fn set_disk(&self, disk: DiskUse, hold: Option<ServiceError>) {
        self.state.send_if_modified(|now| {
            let has_changed = now.hold.is_some() != hold.is_some();
            (now.disk, now.hold) = (Some(disk), hold);
            has_changed
        });
    }

    /// Whether the log rejects appends because one met a full disk.
    pub(super) fn is_disk_full(&self) -> bool {
        let now = self.now();
        now.is_open && matches!(now.refusal, Some(ServiceError::DiskFull(_)))
    }

    /// Lets the log accept appends again after a full disk, if there is free space now.
    pub(super) fn resume(&self) -> Result<(), LogError> {
        let resumed = self.log.resume();
        self.publish();
        resumed
    }
}
