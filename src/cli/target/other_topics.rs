//! Tells the user of the default log where the other records are.

use std::collections::BTreeSet;

use super::Target;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::named;
use crate::cli::reporting::suggestions::Scope;
use crate::log::{LogName, LogSummary};

/// The most topics that the note names. It spares a directory with thousands of logs from opening them all.
const MAX_NAMED: usize = 5;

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
