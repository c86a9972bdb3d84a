//! The topics that `dev` creates before it serves.

use std::path::Path;

use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::counted;
use crate::cli::target::Target;
use crate::log::{LogName, LogSettings, MAX_PARTITIONS};
use crate::service::LocalLogSetConfig;

/// A value of `--topic`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct TopicSpec {
    name: LogName,
    /// `None` if no number is given.
    n_partitions: Option<u32>,
}

impl TopicSpec {
    /// Parses `orders` or `orders:6`.
    pub(super) fn parse(text: &str) -> Result<TopicSpec, String> {
        let (name, n_partitions) = match text.split_once(':') {
            Some((name, number)) => (name, Some(parse_partitions(number)?)),
            None => (text, None),
        };
        let name = LogName::parse_topic(name).map_err(|error| error.to_string())?;
        Ok(TopicSpec { name, n_partitions })
    }

    /// Creates the topic in a directory. The directory of an earlier run may have it already.
    pub(super) fn create(&self, root: &Path) -> Result<(), Failure> {
        let target = Target::directory(root);
        let max_logs = LocalLogSetConfig::default().max_logs;
        let wanted = self.n_partitions.unwrap_or(1);
        match target.create_topic(&self.name, wanted, LogSettings::default(), max_logs) {
            Err(failure) if failure.code == "topic_exists" => {
                let found = target.topic(&self.name)?.partitions().len() as u64;
                if self.n_partitions.is_none() || found == u64::from(wanted) {
                    return Ok(());
                }
                let partitions = counted(found, "partition");
                let message = format!("topic {} has {partitions}, not {wanted}", self.name);
                Err(Failure { message, ..failure })
            }
            created => created.map(drop),
        }
    }
}

fn parse_partitions(text: &str) -> Result<u32, String> {
    match text.parse() {
        Ok(number) if (1..=MAX_PARTITIONS).contains(&number) => Ok(number),
        _ => Err(format!("`{text}` is not a number of partitions: use 1 to {MAX_PARTITIONS}")),
    }
}
