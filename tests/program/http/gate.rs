//! A fake log that keeps its appends waiting until a test opens its gate.

use std::sync::{Arc, Mutex};

use proglog::log::{Appended, Durability, Offset};
use proglog::testing::FakeLog;
use proglog::testing::service::{AppendAnswer, ServiceError};

const APPENDED: Result<Appended, ServiceError> =
    Ok(Appended { first_offset: Offset(0), last_offset: Offset(0), durability: Durability::Os });

/// Holds the appends that are waiting; `None` once it is open.
#[derive(Clone)]
pub(crate) struct Gate(Arc<Mutex<Option<Vec<AppendAnswer>>>>);

/// Creates a log that acknowledges appends once its gate is open.
pub(crate) fn gated_log() -> (FakeLog, Gate) {
    let gate = Gate(Arc::new(Mutex::new(Some(Vec::new()))));
    let of_log = gate.clone();
    let append = Box::new(move |_, waiting| of_log.let_in(waiting));
    (FakeLog { append, ..FakeLog::rejecting(ServiceError::closed()) }, gate)
}

impl Gate {
    pub(crate) fn open(&self) {
        let waiting = self.0.lock().expect("no panic").take();
        waiting.into_iter().flatten().for_each(|waiting| waiting.give(APPENDED));
    }

    fn let_in(&self, response: AppendAnswer) {
        match &mut *self.0.lock().expect("no panic") {
            Some(waiting) => waiting.push(response),
            None => response.give(APPENDED),
        }
    }
}
