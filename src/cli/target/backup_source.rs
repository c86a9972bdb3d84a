//! What a backup reads of a target to hold each transaction whole or not at all: one version of the catalog, and the
//! outcomes of each log.

use std::collections::BTreeMap;

use super::Target;
use super::directory::Directory;
use crate::cli::reporting::failure::Failure;
use crate::log::backup::cut::{Decided, StableOffsets};
use crate::log::backup::kept_ids::KeptIds;
use crate::log::backup::outcomes::SourceOutcomes;
use crate::log::{LogEntry, LogError, LogId, LogName, Offset};

/// The cursors and the transactions of logs at one moment.
#[derive(Default)]
pub(crate) struct Cut {
    /// Each log's entry, and a stable offset that the log had no later than that. The settings aren't filled in.
    logs: BTreeMap<LogId, (LogEntry, Offset)>,
    /// `None` from a server that is too old to send its transactional ids.
    pub(crate) ids: Option<KeptIds>,
}

impl Cut {
    fn new(logs: Vec<(LogEntry, Offset)>, ids: Option<KeptIds>) -> Cut {
        Cut { logs: logs.into_iter().map(|log| (log.0.id, log)).collect(), ids }
    }

    /// A listed log with the cursors and the numbers of this cut. A log that was created later has none.
    pub(crate) fn entry(&self, listed: &LogEntry) -> LogEntry {
        let mut entry = self.logs.get(&listed.id).map(|(it, _)| it.clone()).unwrap_or_default();
        entry.name = listed.name.clone();
        entry.id = listed.id;
        entry.settings = listed.settings;
        entry.with_definition(listed.definition.clone())
    }

    /// How far this cut has decided the records of a log.
    pub(crate) fn decided(&self, log: &LogEntry) -> Decided {
        let decided = self.logs.get(&log.id).map(|(log, stable)| Decided::new(log, *stable));
        decided.unwrap_or_default()
    }

    /// Whether any of the logs has been in a transaction.
    pub(crate) fn has_transactions(&self) -> bool {
        self.logs.values().any(|(log, _)| !log.numbers.is_unused())
    }
}

impl Target {
    /// Reads the stable offsets and then the catalog, for all logs that the caller may consume, or those that `only`
    /// covers. `None` from a server that is too old for that, and so has no transactions.
    pub(crate) fn cut(&self, only: Option<&LogName>) -> Result<Option<Cut>, Failure> {
        match self {
            Target::Directory(dir) => Ok(Some(dir.cut(only)?)),
            #[cfg(feature = "program")]
            Target::Server(server) => match server.call(server.client.catalog(only)) {
                Err(failure) if failure.code == "upgrade_needed" => Ok(None),
                catalog => catalog.map(|(logs, ids)| Some(Cut::new(logs, ids))),
            },
        }
    }

    /// Fails if a directory's log doesn't know the outcomes of its transactions. A server checks that by itself.
    pub(crate) fn check_outcomes(&self, log: &LogEntry) -> Result<(), Failure> {
        match self {
            Target::Directory(dir) => Ok(dir.reader(log)?.outcomes_damage().map_or(Ok(()), Err)?),
            #[cfg(feature = "program")]
            Target::Server(_) => Ok(()),
        }
    }

    /// Reads the outcomes of a log of a [`Cut`]. The log has reported `end` before.
    pub(crate) fn outcomes(&self, log: &LogEntry, end: Offset) -> Result<SourceOutcomes, Failure> {
        match self {
            Target::Directory(dir) => Ok(SourceOutcomes::read(dir.catalog()?, log, end)?),
            #[cfg(feature = "program")]
            Target::Server(server) => match server.call(server.of(log).outcomes(log, end)) {
                Err(failure) if failure.code == "upgrade_needed" && log.numbers.is_unused() => {
                    Ok(SourceOutcomes::unused())
                }
                outcomes => outcomes,
            },
        }
    }
}

impl Directory {
    fn cut(&self, only: Option<&LogName>) -> Result<Cut, LogError> {
        let reader = self.catalog()?;
        let is_wanted = |log: &&LogEntry| only.is_none_or(|only| only.covers(&log.name));
        // The frames of a node or of a backup may be ahead of its catalog, so its end says nothing about that catalog.
        let is_standalone = reader.check_standalone().is_ok();
        let stable_offset = |log: &LogEntry| {
            let log = self.refreshed(log).ok()?;
            (!log.outcomes().is_backup()).then(|| log.next_offset())
        };
        let earlier = reader.load()?;
        let logs = earlier.logs().filter(is_wanted);
        let logs = logs.filter(|log| is_standalone && log.needs_stable_offset());
        let stable = StableOffsets::read(logs, stable_offset);
        let catalog = reader.load()?;
        let logs = catalog.logs().filter(is_wanted).map(|log| (log.clone(), stable.of(log)));
        Ok(Cut::new(logs.collect(), Some(KeptIds::of(&catalog))))
    }
}
