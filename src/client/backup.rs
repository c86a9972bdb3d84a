//! Reads one version of a server's catalog, and a log's outcomes and missing files, for backups.

use tonic::Response;

use super::attempt::AttemptFailure;
use super::connection::Connection;
use super::{Client, ClientError};
use crate::log::copies::backup::kept_ids::{KeptId, KeptIds};
use crate::log::copies::backup::outcomes::SourceOutcomes;
use crate::log::{
    Baselines, CursorStatus, LogEntry, LogId, LogName, LogSettings, LogSummary, MissingFiles,
    Numbers, Offset, TransactionChange, TransactionOutcome,
};
use crate::wire::v1;

/// The most ids in one request, which has to stay below the smallest limit that a server may have.
const MAX_ASKED_IDS: usize = 1000;

/// One version of a server's catalog.
pub(crate) struct CatalogVersion {
    pub(crate) logs: Vec<(LogEntry, Offset)>,
    pub(crate) ids: KeptIds,
    pub(crate) baselines: Option<Baselines>,
    pub(crate) has_stored_access: bool,
    pub(crate) hides_logs: bool,
    pub(crate) has_columns: bool,
    pub(crate) allows_columns: bool,
}

impl Client {
    /// The cursors and the numbers of the logs that the caller may consume, or of those that `only` covers, at one
    /// moment. Each log comes with a stable offset from before that moment, and without its settings. The
    /// transactional ids are of the same moment.
    pub(crate) async fn catalog(
        &self,
        only: Option<&LogName>,
    ) -> Result<CatalogVersion, ClientError> {
        // A retry begins anew, because the parts have to be of one version.
        let call = |mut connection: Connection| async move {
            let only = only.map(ToString::to_string).unwrap_or_default();
            let request =
                v1::GetCatalogRequest { only, with_transactional_ids: true, ..Default::default() };
            let mut stream = connection.logs.get_catalog(request).await?.into_inner();

            let mut logs: Vec<v1::CatalogPart> = Vec::new();
            let mut pages = Vec::new();
            while let Some(part) = stream.message().await? {
                if let Some(page) = part.transactional_ids {
                    pages.push(page);
                    continue;
                }
                match logs.last_mut() {
                    // A part without a name continues the cursors of the log before it.
                    Some(log) if part.log.is_empty() => log.cursors.extend(part.cursors),
                    _ => logs.push(part),
                }
            }
            Ok(Response::new((logs, pages)))
        };
        let (logs, pages) = self.unbound().call_with_retries(call).await?;

        let invalid =
            |what: &str| self.error(AttemptFailure::Protocol(format!("it has an invalid {what}")));
        let mut baselines: Option<Baselines> = None;
        for bytes in logs.iter().filter_map(|log| log.baselines.as_ref()) {
            let of_log = Baselines::decode(bytes).ok_or_else(|| invalid("baseline"))?;
            baselines.get_or_insert_default().add_all(&of_log);
        }

        let has_stored_access = logs.iter().any(|log| log.has_stored_access);
        let hides_logs = logs.iter().any(|log| log.hides_logs);
        let has_columns = logs.iter().any(|log| log.has_columns);
        let allows_columns = logs.iter().any(|log| log.allows_columns);
        let logs: Option<_> = logs.into_iter().map(parse).collect();
        let logs = logs.ok_or_else(|| invalid("log"))?;
        let ids = parse_ids(pages).ok_or_else(|| invalid("list of transactional ids"))?;
        Ok(CatalogVersion {
            logs,
            ids,
            baselines,
            has_stored_access,
            hides_logs,
            has_columns,
            allows_columns,
        })
    }

    /// The logs that the caller may consume, without their offsets. Unlike [`Client::list_logs`], this also works if
    /// the server has lost the file of its catalog.
    pub(crate) async fn list_logs_from_memory(&self) -> Result<Vec<LogSummary>, ClientError> {
        let call = |mut connection: Connection| async move {
            let request = v1::GetCatalogRequest { with_summaries: true, ..Default::default() };
            let mut stream = connection.logs.get_catalog(request).await?.into_inner();
            let mut logs = Vec::new();
            while let Some(part) = stream.message().await? {
                logs.extend(part.summary);
            }
            Ok(Response::new(logs))
        };
        let logs: Vec<v1::LogSummary> = self.unbound().call_with_retries(call).await?;
        logs.into_iter().map(|log| self.summary(log)).collect()
    }

    /// Returns the `ids` of the logs that the server has recorded as deleted by a user.
    pub(crate) async fn deleted_among(&self, ids: &[LogId]) -> Result<Vec<LogId>, ClientError> {
        let mut deleted = Vec::new();
        for ids in ids.chunks(MAX_ASKED_IDS) {
            let call = |mut connection: Connection| async move {
                let request = v1::GetCatalogRequest {
                    deleted_among: ids.iter().map(LogId::to_string).collect(),
                    ..Default::default()
                };
                let mut stream = connection.logs.get_catalog(request).await?.into_inner();
                let mut found = Vec::new();
                while let Some(part) = stream.message().await? {
                    found.extend(part.deleted_log_ids.iter().filter_map(|id| LogId::parse(id)));
                }
                Ok(Response::new(found))
            };
            let found: Vec<LogId> = self.unbound().call_with_retries(call).await?;
            deleted.extend(found);
        }
        Ok(deleted)
    }

    /// The files that the client's log has lost. A node names none.
    pub(crate) async fn missing_files(&self) -> Result<MissingFiles, ClientError> {
        let call = |mut connection: Connection| async move {
            let (log, log_id) = connection.log_and_id();
            let request = v1::ReadFramesRequest {
                log,
                log_id,
                only_missing_files: true,
                ..Default::default()
            };
            connection.logs.read_frames(request).await
        };
        let response = self.call_with_retries(call).await?;
        let offsets =
            response.missing_offsets.chunks_exact(2).map(|it| Offset(it[0])..Offset(it[1]));
        Ok(MissingFiles { offsets: offsets.collect(), explains_damage: response.lacks_only_files })
    }

    /// The outcomes of the client's log, which is `log` of a catalog, and has reported `end` since.
    pub(crate) async fn outcomes(
        &self,
        log: &LogEntry,
        end: Offset,
    ) -> Result<SourceOutcomes, ClientError> {
        let call = |mut connection: Connection| async move {
            let (log, log_id) = connection.log_and_id();
            let request = v1::GetOutcomesRequest { log, log_id };
            connection.logs.get_outcomes(request).await
        };
        let response = self.call_with_retries(call).await?;
        let invalid =
            || self.error(AttemptFailure::Protocol("its outcomes are invalid".to_owned()));
        SourceOutcomes::decode(&response.outcomes, log, end).ok_or_else(invalid)
    }
}

fn parse(part: v1::CatalogPart) -> Option<(LogEntry, Offset)> {
    let name = LogName::new(&part.log).ok()?;
    let log = LogEntry::new(name, LogId::parse(&part.log_id)?, LogSettings::default());
    let mut log =
        log.with_cursors(part.cursors.into_iter().map(|it| CursorStatus::from(it).cursor));
    log.deleted_to = Offset(part.deleted_to);
    let open = part.open_numbers.into_iter().map(|(number, end)| (number, Offset(end)));
    log.numbers = Numbers::new(part.next_number.max(1), open, part.unsaved_aborts, part.n_aborts);
    Some((log, Offset(part.stable_offset)))
}

fn parse_ids(pages: Vec<v1::TransactionalIds>) -> Option<KeptIds> {
    // A server without ids sends an empty page.
    pages.first()?;
    let n_hidden = pages.iter().map(|page| page.n_hidden as usize).sum();
    let ids = pages.into_iter().flat_map(|page| page.ids).map(|message| {
        let v1::TransactionalId { id, producer_id, timeout_ms, committed, used_us } = message;
        TransactionChange::check_id(&id).ok()?;
        let last_outcome = committed.map(|is_commit| {
            if is_commit { TransactionOutcome::Commit } else { TransactionOutcome::Abort }
        });
        Some((id, KeptId { producer_id, timeout_ms, last_outcome, used_us }))
    });
    Some(KeptIds { ids: ids.collect::<Option<_>>()?, n_hidden })
}
