//! Lists, creates, configures and deletes the logs and the topics of a target.

use std::collections::BTreeSet;

use super::Target;
use super::directory::Directory;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::named;
use crate::cli::reporting::suggestions::Scope;
use crate::cli::reporting::topic_notes::several_partitions;
#[cfg(feature = "program")]
use crate::client::{Client, ClientError};
use crate::error::StableCode;
use crate::log::node::wal::MemberLog;
use crate::log::{
    Catalog, LogConfig, LogEntry, LogError, LogName, LogReader, LogSet, LogSettings, LogSummary,
    Purpose, SettingsChange, TopicAction, TopicChange, TopicSummary,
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

/// Lists, creates, configures and deletes the topics of a target.
impl Target {
    /// The topics that the caller may see.
    pub(crate) fn topics(&self) -> Result<Vec<TopicSummary>, Failure> {
        match self {
            Target::Directory(dir) => {
                let mut logs = self.summaries()?;
                let catalog = dir.catalog()?.load()?;
                let hidden = catalog.staged_logs().filter(|log| catalog.is_restoring(&log.name));
                logs.extend(hidden.map(|log| dir.summary(&catalog, log).into_staged()));
                Ok(TopicSummary::group(logs))
            }
            #[cfg(feature = "program")]
            Target::Server(server) => server.call(server.client.list_topics()),
        }
    }

    /// A topic with the offsets that its logs have now. There is at least one log.
    pub(crate) fn topic(&self, name: &LogName) -> Result<TopicSummary, Failure> {
        match self {
            Target::Directory(dir) => Ok(dir.topic(name)?),
            #[cfg(feature = "program")]
            Target::Server(server) => server.call(server.client.describe_topic(name)),
        }
    }

    /// Like [`Target::topic`], with what a server's size limits see. Only the description of a single log has that.
    pub(crate) fn topic_with_size_limits(&self, name: &LogName) -> Result<TopicSummary, Failure> {
        match self {
            Target::Directory(_) => self.topic(name),
            #[cfg(feature = "program")]
            Target::Server(server) => {
                let mut topic = self.topic(name)?;
                for log in &mut topic.logs {
                    let described = server.call(server.client.describe_log(&log.name))?;
                    log.size_limit = described.size_limit;
                    // The partitions of a topic share their settings, so the others have no limit either.
                    if log.size_limit.is_none() && log.problem.is_none() {
                        break;
                    }
                }
                Ok(topic)
            }
        }
    }

    /// The logs that a name [covers](LogName::covers), by partition; or `no_such_log`.
    pub(crate) fn logs_covered_by(&self, name: &LogName) -> Result<Vec<LogEntry>, Failure> {
        if name.is_default() || name.partition_number() > 0 {
            return self.logs(Some(name));
        }
        let logs = match self {
            Target::Directory(dir) => dir.logs_of_topic(name).map_err(Failure::from),
            #[cfg(feature = "program")]
            Target::Server(_) => self.topic(name).map(|it| it.logs.iter().map(entry_of).collect()),
        };
        match logs {
            Err(failure) if failure.code == StableCode::NoSuchTopic => self.logs(Some(name)),
            logs => logs,
        }
    }

    /// Fails with [`several_partitions`] if a topic has them, or if its server doesn't respond. The command itself
    /// reports any other failure.
    pub(crate) fn check_one_partition(
        &self,
        topic: &LogName,
        use_of_topic: Option<&str>,
    ) -> Result<(), Failure> {
        let has_several = match self {
            Target::Directory(dir) => dir.logs_of_topic(topic).is_ok_and(|logs| logs.len() > 1),
            #[cfg(feature = "program")]
            Target::Server(server) => server.call(has_several_partitions(&server.client, topic))?,
        };
        if has_several { Err(several_partitions(topic, use_of_topic)) } else { Ok(()) }
    }

    /// Creates a topic. A server has its own `max_logs`.
    pub(crate) fn create_topic(
        &self,
        name: &LogName,
        n_partitions: u32,
        settings: LogSettings,
        max_logs: u64,
    ) -> Result<TopicSummary, Failure> {
        match self {
            Target::Directory(dir) => {
                dir.change_topic(name, TopicAction::Create { n_partitions, settings }, max_logs)?;
                Ok(dir.topic(name)?)
            }
            #[cfg(feature = "program")]
            Target::Server(server) => {
                server.call(server.client.create_topic(name, n_partitions, settings))
            }
        }
    }

    /// Changes the settings of all logs of a topic, and adds partitions.
    pub(crate) fn configure_topic(
        &self,
        name: &LogName,
        n_partitions: Option<u32>,
        settings: SettingsChange,
        max_logs: u64,
    ) -> Result<TopicSummary, Failure> {
        match self {
            Target::Directory(dir) => dir
                .change_topic(name, TopicAction::Configure { n_partitions, settings }, max_logs)
                .and_then(|()| Ok(dir.topic(name)?)),
            #[cfg(feature = "program")]
            Target::Server(server) => {
                server.call(server.client.change_topic(name, n_partitions, settings))
            }
        }
    }

    pub(crate) fn delete_topic(&self, name: &LogName) -> Result<(), Failure> {
        match self {
            Target::Directory(dir) => dir.change_topic(name, TopicAction::Delete, 0),
            #[cfg(feature = "program")]
            Target::Server(server) => server.call(server.client.delete_topic(name)),
        }
    }
}

#[cfg(feature = "program")]
async fn has_several_partitions(client: &Client, topic: &LogName) -> Result<bool, ClientError> {
    match client.describe_topic(topic).await {
        Err(ClientError::Refused(rejection)) if rejection.retry_after.is_none() => Ok(false),
        described => Ok(described?.logs.len() > 1),
    }
}

impl Directory {
    pub(crate) fn logs_of_topic(&self, name: &LogName) -> Result<Vec<LogEntry>, LogError> {
        Ok(self.catalog()?.load()?.topic(name)?.into_iter().cloned().collect())
    }

    fn topic(&self, name: &LogName) -> Result<TopicSummary, LogError> {
        let catalog = self.catalog()?.load()?;
        let logs =
            catalog.topic(name)?.into_iter().map(|log| self.summary(&catalog, log)).collect();
        Ok(TopicSummary { name: name.clone(), logs })
    }

    fn change_topic(
        &self,
        name: &LogName,
        action: TopicAction,
        max_logs: u64,
    ) -> Result<(), Failure> {
        if !matches!(action, TopicAction::Create { .. })
            && !self.catalog()?.load()?.is_restoring(name)
        {
            // Locking would create a directory that doesn't exist.
            self.logs_of_topic(name)?;
        }
        self.apply_to_topic(&TopicChange::new(name, action), max_logs)
    }

    pub(crate) fn apply_to_topic(
        &self,
        change: &TopicChange,
        max_logs: u64,
    ) -> Result<(), Failure> {
        self.change(None, |logs| logs.with_max_logs(max_logs).change_topic(change))
    }
}

/// The most topics that the note names. It spares a directory with thousands of logs from opening them all.
const MAX_NAMED: usize = 5;

/// Tells the user of the default log where the other records are.
impl Target {
    /// For a command on the default log: names the topics that it has left out, if there are any. It is only for a
    /// note, so failures are ignored.
    pub(crate) fn left_out(&self) -> Option<String> {
        let logs = self.logs(None).ok()?;
        let logs = logs.iter().map(|log| &log.name).filter(|name| !name.is_default());
        let topics = Vec::from_iter(BTreeSet::from_iter(logs.map(LogName::topic)));
        Some(format!("this covers only the default log, not the {}", named("topic", &topics)?))
    }

    /// Prints [`Target::left_out`] and the advice, unless the command was given a log or a topic.
    pub(crate) fn note_left_out(&self, advice: &str, context: &Context) {
        if !context.quiet
            && context.scope == Scope::Unnamed
            && let Some(left_out) = self.left_out()
        {
            context.note(&format!("{left_out}; {advice}"));
        }
    }

    /// If the context's log is the default one and is empty, names the topics that have records, and how `command`
    /// shows them. Returns whether it has. It is only a note, so failures are ignored.
    pub(crate) fn note_other_topics(&self, command: &str, context: &Context) -> bool {
        if context.quiet || !context.log.is_default() {
            return false;
        }
        let topics = self.topics_beside_empty_default().unwrap_or_default();
        let Some(first) = topics.first() else { return false };
        let names = Vec::from_iter(topics.iter().take(MAX_NAMED).map(LogName::as_str)).join(", ");
        let others = match topics.len() {
            1 => format!("the topic {names} has"),
            ..=MAX_NAMED => format!("the topics {names} have"),
            _ => format!("the topics {names} and others have"),
        };
        context.note(&format!(
            "the default log is empty, but {others} records: try `proglog {command} --topic {first}`"
        ));
        true
    }

    /// The first topics with records; none if the default log has records.
    fn topics_beside_empty_default(&self) -> Result<Vec<LogName>, Failure> {
        match self {
            Target::Directory(dir) => {
                let catalog = dir.catalog()?.load()?;
                let is_filled = |name: &LogName| {
                    catalog.get(name).is_ok_and(|log| has_records(&dir.summary(&catalog, log)))
                };
                if catalog.n_named() == 0 || is_filled(&LogName::default()) {
                    return Ok(Vec::new());
                }
                Ok(first_topics(catalog.logs().map(|log| &log.name), is_filled))
            }
            #[cfg(feature = "program")]
            Target::Server(_) => {
                let default =
                    self.bounds(&crate::log::LogEntry::default(), crate::log::Offset(0))?;
                // Only a log that is as wide as a promotion's gap can have offsets without having records.
                if (1..crate::log::DEFAULT_GAP_OFFSETS)
                    .contains(&default.append_offset.since(default.offsets.start))
                {
                    return Ok(Vec::new());
                }
                let logs = self.summaries()?;
                if logs.iter().any(|log| log.name.is_default() && has_records(log)) {
                    return Ok(Vec::new());
                }
                let filled = logs.iter().filter(|log| has_records(log));
                Ok(first_topics(filled.map(|log| &log.name), |_| true))
            }
        }
    }
}

fn has_records(log: &LogSummary) -> bool {
    log.gaps.skip(log.lowest) < log.append_offset
}

/// The topics of the logs that are filled, up to one more than the note names. Internal ones, such as `_schemas`, come
/// last.
fn first_topics<'a>(
    logs: impl Iterator<Item = &'a LogName>,
    is_filled: impl Fn(&LogName) -> bool,
) -> Vec<LogName> {
    let mut logs = Vec::from_iter(logs.filter(|log| !log.is_default()));
    logs.sort_by_key(|log| (log.topic().starts_with('_'), log.topic()));
    let topics = logs.chunk_by(|one, other| one.topic() == other.topic());
    let filled = topics.filter(|logs| logs.iter().any(|log| is_filled(log)));
    filled.take(MAX_NAMED + 1).map(|logs| logs[0].topic_name()).collect()
}
