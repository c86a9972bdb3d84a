//! Damage that a server meets while it runs: the others have the same records, so it gives out theirs.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use rustix::io::Errno;
use tokio::time::timeout;

use super::channels::Lane;
use super::member::Member;
use crate::log::{LogError, Offset};
use crate::service::Record;
use crate::wire::peers::RecordRequest;

/// How long another server may take to read a record.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

/// The first damage that this server has met since its start.
#[derive(Debug, Default)]
pub(super) struct Damage(Mutex<Option<String>>);

impl Damage {
    /// Reports that something couldn't be read, if that is damage, and none is known yet.
    pub(super) fn note(&self, damage: &LogError) {
        // Other calls fail for want of files or memory, which passes.
        if let LogError::Io { source, .. } = damage
            && source.raw_os_error() != Some(Errno::IO.raw_os_error())
        {
            return;
        }
        let mut first = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if first.is_none() {
            let damage = damage.to_string();
            tracing::error!("{damage}; `proglog cluster status` says what to do");
            *first = Some(damage);
        }
    }

    pub(super) fn first(&self) -> Option<String> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// Whether another server may be able to read what this one can't.
pub(super) const fn is_of_this_server(error: &LogError) -> bool {
    matches!(error, LogError::Corrupt(_) | LogError::Io { .. } | LogError::EntryMissing { .. })
}

/// The record at `offset`, as another server has it. `None` if none answers with it.
pub(super) async fn read_elsewhere(member: &Member, offset: Offset) -> Option<Record> {
    let others = member.consensus.standing().members.into_iter();
    for other in others.filter(|other| other.id != member.id()) {
        let Ok(mut calls) = member.calls(other.id, Lane::Clients) else { continue };
        let request = RecordRequest { route: Some(member.links.route(other.id)), offset: offset.0 };
        if let Ok(Ok(record)) = timeout(ANSWER_TIMEOUT, calls.get_record(request)).await {
            return Some(Record::from(record.into_inner()));
        }
    }
    None
}
