//! The topics that `dev` creates before it serves. Their settings have Kafka's names, and pass through the same table as
//! those of a client's request.

use std::path::Path;

use crate::cli::commands::serve::ServeArgs;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::counted;
use crate::cli::target::Directory;
use crate::error::StableCode;
use crate::log::{LogEntry, LogName, MAX_PARTITIONS, TopicAction, TopicChange};
use crate::service::kafka_settings::topic_settings::{Accepted, SET};
use crate::wire::kafka::request::ConfigChange;

const EXAMPLE: &str = "prices:6:cleanup.policy=compact:segment.ms=100";

/// A value of `--topic`.
#[derive(Clone, Debug)]
pub(super) struct TopicSpec {
    name: LogName,
    /// `None` if no number is given.
    n_partitions: Option<u32>,
    settings: Vec<ConfigChange>,
}

impl TopicSpec {
    /// Parses a name, which a number of partitions and settings may follow, as in [`EXAMPLE`].
    pub(super) fn parse(text: &str) -> Result<TopicSpec, String> {
        let mut parts = text.split(':').peekable();
        let name = LogName::parse_topic(parts.next().unwrap_or_default())
            .map_err(|error| error.to_string())?;
        let number = parts.next_if(|part| !part.starts_with(char::is_alphabetic));
        let n_partitions = number.map(parse_partitions).transpose()?;
        let settings = parts.map(parse_setting).collect::<Result<_, _>>()?;
        Ok(TopicSpec { name, n_partitions, settings })
    }

    /// Creates the topic in a directory. The directory of an earlier run may have it already.
    pub(super) fn create(&self, root: &Path, server: &ServeArgs) -> Result<(), Failure> {
        let dir = Directory::new(root);
        let accepted = self.accept(server, None)?;
        accepted.warn_if_capped(&self.name);
        let default = server.topic_defaults().n_partitions.cast_unsigned();
        let n_partitions = self.n_partitions.unwrap_or(default);
        let action = TopicAction::Create { n_partitions, settings: accepted.settings.settings() };
        match dir.apply_to_topic(&self.change(action, accepted), server.max_logs()) {
            Err(failure) if failure.code == StableCode::TopicExists => {
                self.update(&dir, server, failure)
            }
            created => created,
        }
    }

    /// Gives an existing topic the settings. It keeps its other ones, and its number of partitions has to match.
    fn update(&self, dir: &Directory, server: &ServeArgs, exists: Failure) -> Result<(), Failure> {
        let logs = dir.logs_of_topic(&self.name)?;
        if let Some(wanted) = self.n_partitions
            && logs.len() != wanted as usize
        {
            let partitions = counted(logs.len() as u64, "partition");
            let message = format!("topic {} has {partitions}, not {wanted}", self.name);
            return Err(Failure { message, ..exists });
        }
        if self.settings.is_empty() {
            return Ok(());
        }
        let accepted = self.accept(server, logs.first())?;
        let action = TopicAction::Configure { n_partitions: None, settings: accepted.settings };
        dir.apply_to_topic(&self.change(action, accepted), server.max_logs())
    }

    fn accept(&self, server: &ServeArgs, own: Option<&LogEntry>) -> Result<Accepted, Failure> {
        server.standalone_topic_settings().accept(&self.settings, own).map_err(|failure| {
            Failure::usage(format!(
                "--topic {}: {}",
                self.name,
                failure.message.unwrap_or_default()
            ))
            .hint(format!("settings have Kafka's names and values, as in --topic {EXAMPLE}"))
        })
    }

    fn change(&self, action: TopicAction, accepted: Accepted) -> TopicChange {
        TopicChange { definition: accepted.definition, ..TopicChange::new(&self.name, action) }
    }
}

fn parse_partitions(text: &str) -> Result<u32, String> {
    match text.parse() {
        Ok(number) if (1..=MAX_PARTITIONS).contains(&number) => Ok(number),
        _ => Err(format!(
            "`{text}` is not a number of partitions: use 1 to {MAX_PARTITIONS}, as in {EXAMPLE}"
        )),
    }
}

fn parse_setting(text: &str) -> Result<ConfigChange, String> {
    let Some((name, value)) = text.split_once('=') else {
        return Err(format!(
            "`{text}` is neither a number of partitions nor SETTING=VALUE, as in {EXAMPLE}"
        ));
    };
    Ok(ConfigChange { name: name.to_owned(), operation: SET, value: Some(value.to_owned()) })
}
