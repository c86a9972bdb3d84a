//! The methods that restore topics, and the permissions that they need.

use tonic::{Request, Status};

use super::status::status;
use super::target;
use crate::log::copies::restore::{RestoreStep, RestoredLog};
use crate::log::{CatalogError, Cursor, LogEntry, LogError};
use crate::server::admission::{Action, Admission, Need};
use crate::server::caller::Caller;
use crate::service::Logs;
use crate::service::audit::Event;
use crate::service::health::Producers;
use crate::wire::v1;

pub(super) async fn begin(
    set: &Logs,
    admission: &Admission,
    request: Request<v1::RestoreRequest>,
) -> Result<v1::BeginRestoreResponse, Status> {
    let logs = permitted_logs(admission, &request)?;
    let event = Event::restore_begun(&topic_names(&logs));
    let begun = set.begin_restore(logs, request.get_ref().accept_loss);
    let ids = target::actor(&request).record(event, begun).await?;
    Ok(v1::BeginRestoreResponse {
        log_ids: ids.iter().map(ToString::to_string).collect(),
        retain_bytes: set.backend.default_retention().max_bytes,
    })
}

pub(super) async fn check(
    set: &Logs,
    producers: &Producers,
    admission: &Admission,
    request: Request<v1::RestoreRequest>,
) -> Result<v1::CheckRestoreResponse, Status> {
    let logs = permitted_logs(admission, &request)?;
    Ok(set.check_restore(logs, request.get_ref().accept_loss, producers).await?)
}

pub(super) async fn append(
    set: &Logs,
    admission: &Admission,
    request: Request<v1::RestoreChunk>,
) -> Result<v1::RestoreResponse, Status> {
    require(admission, &target::caller(&request), &request.get_ref().log)?;
    set.append_chunk(request.into_inner()).await?;
    Ok(v1::RestoreResponse {})
}

pub(super) async fn publish(
    set: &Logs,
    admission: &Admission,
    request: Request<v1::RestoreRequest>,
) -> Result<v1::RestoreResponse, Status> {
    let logs = permitted_logs(admission, &request)?;
    let event = Event::topics_restored(&topic_names(&logs));
    let published = set.backend.restore(RestoreStep::Publish(logs));
    target::actor(&request).record(event, published).await?;
    Ok(v1::RestoreResponse {})
}

pub(super) async fn replace(
    set: &Logs,
    admission: &Admission,
    request: Request<v1::ReplaceTopicsRequest>,
) -> Result<v1::RestoreResponse, Status> {
    let caller = target::caller(&request);
    let mut swap = request.get_ref().parse().map_err(malformed)?;
    swap.live.iter().try_for_each(|log| require(admission, &caller, log.entry.name.as_str()))?;
    swap.successors.iter_mut().try_for_each(|log| permit(admission, &caller, &mut log.entry))?;
    let event = Event::topics_replaced(&topic_names(&swap.restored()));
    let replaced = set.backend.restore(RestoreStep::Swap(swap));
    target::actor(&request).record(event, replaced).await?;
    Ok(v1::RestoreResponse {})
}

pub(super) async fn cancel(
    set: &Logs,
    admission: &Admission,
    request: Request<v1::CancelRestoreRequest>,
) -> Result<v1::RestoreResponse, Status> {
    let caller = target::caller(&request);
    let topics = request.get_ref().parse().map_err(malformed)?;
    let names = Vec::from_iter(topics.iter().map(|(topic, _)| topic.as_str()));
    for name in &names {
        target::named(admission, &caller, (name, ""), Need::InFile(Action::Admin))?;
    }
    let event = Event::restore_cancelled(&names.join(","));
    let cancelled = set.backend.restore(RestoreStep::Cancel(topics));
    target::actor(&request).record(event, cancelled).await?;
    Ok(v1::RestoreResponse {})
}

fn require(admission: &Admission, caller: &Caller, log: &str) -> Result<(), Status> {
    target::named(admission, caller, (log, ""), Need::InFile(Action::Admin))?;
    target::named(admission, caller, (log, ""), Need::InFile(Action::Produce)).map(drop)
}

/// The logs of a request, if the caller may restore them and their groups' offsets.
fn permitted_logs(
    admission: &Admission,
    request: &Request<v1::RestoreRequest>,
) -> Result<Vec<RestoredLog>, Status> {
    let caller = target::caller(request);
    let mut logs = request.get_ref().parse().map_err(malformed)?;
    logs.iter_mut().try_for_each(|log| permit(admission, &caller, &mut log.entry))?;
    Ok(logs)
}

/// Fails unless the caller may restore this log and its groups' offsets.
fn permit(admission: &Admission, caller: &Caller, entry: &mut LogEntry) -> Result<(), Status> {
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

fn malformed(error: CatalogError) -> Status {
    status(&LogError::from(error).into())
}

fn topic_names(logs: &[RestoredLog]) -> String {
    let first = logs.iter().map(|log| &log.entry.name).filter(|name| name.partition_number() == 0);
    Vec::from_iter(first.map(|name| name.as_str())).join(",")
}
