//! Lists, creates, configures and deletes the logs of a target.

use super::Target;
use super::directory::Directory;
use crate::cli::reporting::failure::Failure;
use crate::error::StableCode;
use crate::log::node::wal::MemberLog;
use crate::log::{
    Catalog, LogConfig, LogEntry, LogError, LogName, LogReader, LogSet, LogSettings, LogSummary,
    Purpose, SettingsChange,
};

const THROUGH_SERVER: &str = "if a server has the directory, add --server with its gRPC address (127.0.0.1:8400 by default); otherwise wait until the default log's writer ends";

impl Target {
    /// The logs that the caller may see; with `only`, just that one, or `no_such_log`. No log is opened for this.
    pub(crate) fn logs(&self, only: Option<&LogName>) -> Result<Vec<LogEntry>, Failure> {
        match self {
            Target::Directory(dir) => Ok(match only {
                Some(name) => vec![dir.entry(name)?],
                None => dir.catalog()?.load()?.logs().cloned().collect(),
            }),
            #[cfg(feature = "program")]
            Target::Server(server) => {
                let logs = match only {
                    Some(name) => vec![server.call(server.client.describe_log(name))?],
                    None => self.summaries()?,
                };
                Ok(logs.iter().map(entry_of).collect())
            }
        }
    }

    /// The logs that the caller may see, with their offsets and sizes.
    pub(crate) fn summaries(&self) -> Result<Vec<LogSummary>, Failure> {
        match self {
            Target::Directory(dir) => {
                let catalog = dir.catalog()?.load()?;
                Ok(catalog.logs().map(|entry| dir.summary(&catalog, entry)).collect())
            }
            #[cfg(feature = "program")]
            Target::Server(server) => server.call(server.client.list_logs()),
        }
    }

    /// One log, with the figures of its packs.
    pub(crate) fn summary(&self, log: &LogEntry) -> Result<LogSummary, Failure> {
        match self {
            Target::Directory(dir) => {
                // A refresh doesn't notice a pack that was rewritten under the same name.
                let reader = dir.catalog()?.read(log)?;
                let summary = LogSummary::of(log, &reader.segments(), None);
                Ok(summary
                    .with_stable_offset(reader.stable_offset())
                    .with_packs(&reader.pack_status()))
            }
            #[cfg(feature = "program")]
            Target::Server(server) => {
                let summary = server.call(server.client.describe_log(&log.name))?;
                let Some(error) = summary.packs_error else { return Ok(summary) };
                let message = format!("the server can't read the files of {}: {error}", log.name);
                Err(Failure::new(StableCode::Io, message))
            }
        }
    }

    /// The settings that a server's flags give a log unless it has its own. `None` for a directory.
    #[cfg_attr(
        not(feature = "program"),
        expect(unused_variables, reason = "only a server is asked")
    )]
    pub(crate) fn server_settings(&self, log: &LogName) -> Result<Option<LogSettings>, Failure> {
        match self {
            Target::Directory(_) => Ok(None),
            #[cfg(feature = "program")]
            Target::Server(server) => server.call(server.client.server_settings(log)),
        }
    }

    /// Creates a log. A server has its own `max_logs`.
    pub(crate) fn create_log(
        &self,
        name: &LogName,
        settings: LogSettings,
        max_logs: u64,
    ) -> Result<LogSummary, Failure> {
        match self {
            Target::Directory(dir) => dir.change(None, |logs| {
                let id = logs.with_max_logs(max_logs).create(name, settings)?;
                Ok(LogSummary::of_new(name.clone(), id, settings))
            }),
            #[cfg(feature = "program")]
            Target::Server(server) => server.call(server.client.create_log(name, settings)),
        }
    }

    pub(crate) fn configure_log(
        &self,
        name: &LogName,
        change: SettingsChange,
    ) -> Result<LogSummary, Failure> {
        match self {
            Target::Directory(dir) => dir.change(Some(name), |logs| {
                logs.change_settings(name, change)?;
                let catalog = logs.list()?;
                Ok(dir.summary(&catalog, catalog.get(name)?))
            }),
            #[cfg(feature = "program")]
            Target::Server(server) => server.call(server.client.change_settings(name, change)),
        }
    }

    pub(crate) fn delete_log(&self, name: &LogName) -> Result<(), Failure> {
        match self {
            Target::Directory(dir) => dir.change(Some(name), |logs| logs.delete(name)),
            #[cfg(feature = "program")]
            Target::Server(server) => server.call(server.client.delete_log(name)),
        }
    }
}

impl Directory {
    /// A log as it is now.
    pub(super) fn summary(&self, catalog: &Catalog, entry: &LogEntry) -> LogSummary {
        let found = self.refreshed(entry).and_then(|log| Ok((self.problem(entry, &log)?, log)));
        let summary = match found {
            Ok((problem, log)) => {
                let summary = LogSummary::of(entry, &log.segments(), problem);
                // A log that has lost its last segment ends behind the others, and a read has to report that.
                let append_offset = summary.append_offset.max(log.append_offset());
                LogSummary { append_offset, ..summary }.with_stable_offset(log.stable_offset())
            }
            Err(error) => LogSummary::of(entry, &[], Some(error.to_string())),
        };
        summary.with_waiting_retention(catalog)
    }

    /// The first damage that the log's files show without being read.
    fn problem(&self, entry: &LogEntry, log: &LogReader) -> Result<Option<String>, LogError> {
        if let Some(damage) = log.inventory()?.damage(Purpose::Check).next() {
            return Ok(Some(format!("damaged: {damage}")));
        }
        if let Some(damage) = log.outcomes_damage() {
            return Ok(Some(damage.to_string()));
        }
        // A node's files may all be valid although some are missing.
        let logs = self.catalog()?;
        let is_stopped_node = logs.check_standalone().is_err() && !log.has_writer();
        let has_lost_data =
            is_stopped_node && MemberLog::has_lost_data(&logs.path_of(entry), logs)?;
        Ok(has_lost_data
            .then(|| "damaged: the node has lost files; `proglog verify` lists them".to_owned()))
    }

    /// Makes a change under the writer's lock. The log that it `needs` is looked for first, because locking would create
    /// a directory that doesn't exist.
    pub(super) fn change<T>(
        &self,
        needs: Option<&LogName>,
        change: impl FnOnce(LogSet) -> Result<T, LogError>,
    ) -> Result<T, Failure> {
        needs.map(|name| self.entry(name)).transpose()?;
        let changed = LogSet::open(&self.root, LogConfig::default()).and_then(change);
        changed.map_err(|error| match &error {
            LogError::InUse { dir } if *dir == self.root => {
                Failure::from(error).hint(THROUGH_SERVER)
            }
            _ => Directory::rejected(error),
        })
    }
}

/// A listed log, without its cursors.
pub(crate) fn entry_of(log: &LogSummary) -> LogEntry {
    LogEntry::new(log.name.clone(), log.id, log.settings).with_definition(log.definition.clone())
}
