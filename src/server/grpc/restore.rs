//! Checks the permissions for a restore of topics, and reads the logs in its requests.

use tonic::{Request, Status};

use super::target;
use crate::log::copies::restore::RestoredLog;
use crate::log::{Cursor, LogEntry};
use crate::server::admission::{Action, Admission, Need};
use crate::server::caller::Caller;
use crate::service::ServiceError;
use crate::wire::v1;

pub(super) fn require(admission: &Admission, caller: &Caller, log: &str) -> Result<(), Status> {
    let log = target::log_name(admission, log)?;
    caller.require(&log, Need::InFile(Action::Admin))?;
    Ok(caller.require(&log, Need::InFile(Action::Produce))?)
}

/// The logs of a request, if the caller may restore them and their groups' offsets.
pub(super) fn permitted_logs(
    admission: &Admission,
    request: &Request<v1::RestoreRequest>,
) -> Result<Vec<RestoredLog>, Status> {
    let caller = target::caller(request);
    let mut logs = request.get_ref().parse().map_err(ServiceError::from)?;
    logs.iter_mut().try_for_each(|log| permit(admission, &caller, &mut log.entry))?;
    Ok(logs)
}

/// Fails unless the caller may restore this log and its groups' offsets.
pub(super) fn permit(
    admission: &Admission,
    caller: &Caller,
    entry: &mut LogEntry,
) -> Result<(), Status> {
    require(admission, caller, entry.name.as_str())?;
    let on_group = Need::InFile(Action::Consume);
    for cursor in entry.cursors().filter(|cursor| cursor.is_group) {
        caller.require_group(&cursor.name, on_group)?;
    }
    // As in SetCursors, a group doesn't start from a cursor of somebody who may not use that group.
    *entry = entry.with_cursors(entry.cursors().map(|cursor| Cursor {
        is_foreign: cursor.is_foreign || !caller.may_in_group(&cursor.name, on_group),
        ..cursor.clone()
    }));
    Ok(())
}

pub(super) fn topic_names(logs: &[RestoredLog]) -> String {
    let first = logs.iter().map(|log| &log.entry.name).filter(|name| name.partition_number() == 0);
    Vec::from_iter(first.map(|name| name.as_str())).join(",")
}
