//! The logs whose appends a leader rejects for a moment, so that `topics restore --replace` can catch up with them.
//!
//! A pause lives only in this node's memory. The next leader knows nothing of it, and no record depends on it.

use std::collections::BTreeMap;

use tokio::time::Instant;

use super::outcome::Outcome;
use super::request::Request;
use crate::error::StableCode;
use crate::locks::Mutex;
use crate::log::copies::restore::{CopiedLog, MAX_PAUSE, RestoreStep};
use crate::log::{CatalogError, LogError, LogId, LogName};

/// The name of each paused log, and when its pause ends. The name has to match, since permissions go by it.
#[derive(Debug, Default)]
pub(crate) struct Pauses(Mutex<BTreeMap<LogId, (LogName, Instant)>>);

impl Pauses {
    pub(crate) fn check(&self, name: &LogName, id: LogId) -> Result<(), LogError> {
        if self.0.lock().get(&id).is_some_and(|(log, end)| log == name && Instant::now() < *end) {
            return Err(CatalogError::TopicPaused { name: name.topic().to_owned() }.into());
        }
        Ok(())
    }

    /// The outcome of a request, if it is an append to a paused log.
    pub(super) fn rejection(&self, request: &Request) -> Option<Outcome> {
        let Request::Append { log: (name, id), .. } = request else { return None };
        self.check(name, *id).err().map(|error| Outcome::Rejected(error.into()))
    }

    /// Begins a pause after a swap that has found new records and asks for one.
    ///
    /// A swap that succeeds pauses the replaced logs, too. Until it is applied, appends still find those. They have to
    /// fail at once, or a Kafka connection's next batch could reach the new log before their retry does.
    pub(super) fn update(&self, request: &Request, outcome: &Outcome) {
        let Request::Restore(RestoreStep::Swap(swap)) = request else { return };
        let pauses = match outcome {
            Outcome::Rejected(error) => swap.may_pause && error.code == StableCode::TopicBusy,
            _ => matches!(outcome, Outcome::Changed(_)),
        };
        let now = Instant::now();
        let mut ends = self.0.lock();
        ends.retain(|_, (_, end)| now < *end);
        if pauses {
            for CopiedLog { entry, .. } in &swap.live {
                ends.insert(entry.id, (entry.name.clone(), now + MAX_PAUSE));
            }
        }
    }
}
