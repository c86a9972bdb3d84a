//! The methods that only backups need: one version of the catalog, a log's outcomes, and its frames.

use std::collections::HashMap;
use std::iter;
use std::sync::Arc;

use futures_util::stream;
use tonic::{Code, Request, Status};
use tonic_types::StatusExt;

use super::consume::Records;
use super::log_service::LogService;
use super::response_memory::ResponseMemory;
use super::target;
use crate::error::StableCode;
use crate::log::copies::backup::kept_ids::KeptId;
use crate::log::{
    Baselines, Catalog, CursorStatus, FrameForm, Frames, LogEntry, LogId, LogName, LogSummary,
    Offset, StoredFeature, TransactionOutcome,
};
use crate::server::admission::{Action, Need};
use crate::server::caller::Caller;
use crate::service::LogHandle;
use crate::wire::status::details;
use crate::wire::v1;

/// Only the policy file allows backups.
const BACKUP: Need = Need::InFile(Action::Consume);

/// The most cursors in one message of the catalog.
const MAX_CURSORS: usize = 256;

/// The most transactional ids in one message of the catalog.
const MAX_IDS: usize = 256;

/// Streams the catalog. Its messages are made as the caller takes them, from one version that the stream keeps.
pub(super) async fn catalog(
    service: &LogService,
    request: Request<v1::GetCatalogRequest>,
) -> Result<Records<v1::CatalogPart>, Status> {
    let caller = target::caller(&request);
    let only = &request.get_ref().only;
    let only =
        (!only.is_empty()).then(|| target::log_name(&service.admission, only)).transpose()?;
    let logs = service.logs.set()?;
    if !request.get_ref().deleted_among.is_empty() {
        // Ids are random, so the caller learns only about logs that it has once been shown.
        let ids = request.get_ref().deleted_among.iter().filter_map(|id| LogId::parse(id));
        let deleted = logs.deleted_among(ids.collect()).await?;
        let deleted_log_ids = deleted.iter().map(LogId::to_string).collect();
        let part = v1::CatalogPart { deleted_log_ids, ..Default::default() };
        return Ok(Box::pin(stream::iter([Ok(part)])));
    }

    let (stable, catalog) = logs.cut_for_client().await?;
    let allows_columns = logs.backend.table().may_store(StoredFeature::ColumnBlocks);
    let with_summaries = request.get_ref().with_summaries;
    let wants_ids = request.get_ref().with_transactional_ids;
    let ids = wants_ids.then(|| id_parts(Arc::clone(&catalog), target::caller(&request)));
    let hides_logs = only.is_none() && hides_logs(service, &catalog, &caller).await;
    let is_wanted = move |name: &LogName| {
        only.as_ref().is_none_or(|only| only.covers(name)) && caller.may(name, BACKUP)
    };
    let baselines = catalog.baselines_for_copies();
    let has_stored_access = !catalog.access().is_empty();
    let has_columns = catalog.uses(StoredFeature::ColumnBlocks);
    let mut last = None;
    let logs = iter::from_fn(move || {
        let log = catalog.logs_after(last.as_ref()).find(|log| is_wanted(&log.name))?.clone();
        last = Some(log.name.clone());
        Some(log)
    });
    let parts =
        logs.flat_map(move |log| parts(stable.of(&log), log, baselines.as_ref(), with_summaries));
    let parts = parts.map(move |part| v1::CatalogPart {
        has_stored_access,
        hides_logs,
        has_columns,
        allows_columns,
        ..part
    });
    Ok(Box::pin(stream::iter(parts.chain(ids.into_iter().flatten()).map(Ok))))
}

/// Whether the caller's list of logs is incomplete. Every server has a default log, so that counts only with records.
async fn hides_logs(service: &LogService, catalog: &Catalog, caller: &Caller) -> bool {
    if catalog.logs().any(|log| !log.name.is_default() && !caller.may_see(&log.name)) {
        return true;
    }
    let default = LogName::default();
    if caller.may_see(&default) {
        return false;
    }
    let Ok(log) = service.logs.get(&default, None).await else { return true };
    let Ok(info) = log.latest_info().await else { return true };
    let Ok(logs) = service.logs.set() else { return true };
    // A promotion leaves a gap even in an empty log.
    let Ok(summary) = logs.describe(&default, None).await else { return true };
    summary.gaps.skip(info.lowest) < log.append_offset()
}

/// The messages for one log. The first has its numbers, and each has some of its cursors.
fn parts(
    stable: Offset,
    log: LogEntry,
    baselines: Option<&Baselines>,
    with_summary: bool,
) -> impl Iterator<Item = v1::CatalogPart> + use<> {
    let numbers = &log.numbers;
    let mut first = Some(v1::CatalogPart {
        log: log.name.to_string(),
        log_id: log.id.to_string(),
        stable_offset: stable.0,
        deleted_to: log.deleted_to.0,
        next_number: numbers.next(),
        open_numbers: numbers.open().map(|(number, end)| (number, end.0)).collect(),
        unsaved_aborts: numbers.unsaved_aborts().collect(),
        n_aborts: numbers.n_aborts(),
        baselines: baselines.map(|all| all.of_one(log.id).encode().into()),
        summary: with_summary.then(|| LogSummary::of(&log, &[], None).into()),
        ..Default::default()
    });
    let mut after = String::new();
    iter::from_fn(move || {
        let cursors = Vec::from_iter(log.cursors_after(&after).take(MAX_CURSORS));
        let part = first.take().or_else(|| cursors.first().map(|_| Default::default()))?;
        after = cursors.last().map(|cursor| cursor.name.clone()).unwrap_or_default();
        let cursors = cursors.into_iter().map(|it| CursorStatus::of(it.clone(), it.offset).into());
        Some(v1::CatalogPart { cursors: cursors.collect(), ..part })
    })
}

/// The messages for the transactional ids. There is at least one, which tells this server from one that sends no ids.
fn id_parts(catalog: Arc<Catalog>, caller: Caller) -> impl Iterator<Item = v1::CatalogPart> {
    let mut after = Some(String::new());
    iter::from_fn(move || {
        let states = Vec::from_iter(catalog.transactions_after(&after.take()?).take(MAX_IDS));
        after = states.last().map(|(id, _)| (*id).to_owned());
        let mut page = v1::TransactionalIds::default();
        for (id, state) in states {
            if !caller.may_back_up_transaction(id) {
                page.n_hidden += 1;
                continue;
            }
            let KeptId { producer_id, timeout_ms, last_outcome, used_us } = KeptId::of(state);
            let committed = last_outcome.map(|outcome| outcome == TransactionOutcome::Commit);
            page.ids.push(v1::TransactionalId {
                id: id.to_owned(),
                producer_id,
                timeout_ms,
                committed,
                used_us,
            });
        }
        Some(v1::CatalogPart { transactional_ids: Some(page), ..Default::default() })
    })
}

pub(super) async fn outcomes(
    service: &LogService,
    request: Request<v1::GetOutcomesRequest>,
) -> Result<v1::GetOutcomesResponse, Status> {
    let message = request.get_ref();
    let (name, id) = service.permitted(&request, (&message.log, &message.log_id), BACKUP)?;
    let log = service.logs.get(&name, id).await?;
    // The caller may have got the log's end from another node, and this one has to be at least as far.
    log.latest_info().await?;
    let outcomes = ResponseMemory::of(&request)?.read(|| log.outcomes(), Vec::len).await?;
    Ok(v1::GetOutcomesResponse { outcomes: outcomes.into() })
}

pub(super) async fn frames(
    service: &LogService,
    request: Request<v1::ReadFramesRequest>,
) -> Result<v1::ReadFramesResponse, Status> {
    let message = request.get_ref();
    // A reader that follows a topic asks for an empty range, to learn the tag of the record before it.
    let is_for_tag = message.offset == message.end_offset
        && !message.with_producers
        && !message.only_missing_files;
    let need = if is_for_tag { Need::Read } else { BACKUP };
    let (name, id) = service.permitted(&request, (&message.log, &message.log_id), need)?;
    let log = service.logs.get(&name, id).await?;
    if message.only_missing_files {
        return missing_files(&log).await;
    }

    let keeps_fast_codecs = message.accepts_fast_codecs
        && service.logs.set().is_ok_and(|logs| logs.copies_fast_codecs(&name));
    let read = || async {
        let range = Offset(message.offset)..Offset(message.end_offset);
        let form = FrameForm::accepted(message.accepts_batches, keeps_fast_codecs);
        let frames = log.frames(range, form).await?;
        let table = if message.with_producers { log.saved_producers().await? } else { Vec::new() };
        Ok((frames, table))
    };
    let memory = ResponseMemory::of(&request)?;
    let (frames, table) =
        memory.read(read, |(frames, table)| frames.bytes.len() + table.len()).await?;
    check_accepted(&name, &frames, message)?;

    Ok(v1::ReadFramesResponse {
        frames: frames.bytes.into(),
        next_offset: frames.next.0,
        starts_segment: frames.starts_segment,
        previous_tag: frames.previous_tag,
        compacted_to: frames.compacted_to.0,
        purged_to: frames.purged_to.0,
        lost_to: frames.lost_to.0,
        producers: table.into(),
        highest_number: frames.highest_transaction,
        compressed: frames.is_compressed,
        from_batches: frames.needs_compression,
        has_batches: frames.has_batches,
        counted_bytes: frames.count,
        segment_offset: frames.segment.map(|base| base.0),
        ..Default::default()
    })
}

async fn missing_files(log: &LogHandle) -> Result<v1::ReadFramesResponse, Status> {
    let missing = log.missing_files().await?;
    let bounds = missing.offsets.iter().flat_map(|offsets| [offsets.start.0, offsets.end.0]);
    Ok(v1::ReadFramesResponse {
        missing_offsets: bounds.collect(),
        lacks_only_files: missing.explains_damage,
        ..Default::default()
    })
}

/// Rejects frames of a kind that the client hasn't accepted, since it would make a wrong copy from them.
fn check_accepted(
    log: &LogName,
    frames: &Frames,
    request: &v1::ReadFramesRequest,
) -> Result<(), Status> {
    let (code, state, field) = if frames.highest_transaction > 0 && !request.accepts_transactions {
        (StableCode::NewerFormat, "has records of transactions", "`accepts_transactions`")
    } else if frames.compacted_to > Offset(0) && !request.accepts_compacted {
        (StableCode::Compacted, "is compacted", "`accepts_compacted`")
    } else {
        return Ok(());
    };
    let message = format!("log {log} {state}, and this client is too old to copy it");
    let hint = format!("upgrade the client; other programs set {field}");
    // Unlike a read of a compacted record, this fails only because of the client.
    let details = details(&code, HashMap::new(), &message, &hint);
    Err(Status::with_error_details(Code::FailedPrecondition, message, details))
}
