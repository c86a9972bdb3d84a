//! `--partition`, which turns a command on a topic into the same command on the log of one partition.

use clap::Args;

use super::typed_flags::TypedFlags;
use crate::cli::reporting::failure::Failure;
use crate::log::{CatalogError, LogChoice, LogError, LogName};

#[derive(Args, Clone, Copy, Debug)]
pub(crate) struct PartitionArgs {
    /// With --topic: only this partition, counted from 0
    #[arg(id = "partition", short = 'p', long = "partition", value_name = "N")]
    #[arg(allow_negative_numbers = true)]
    pub(crate) number: Option<u32>,
}

impl PartitionArgs {
    /// Replaces the topic by the log of the partition. One from the configuration file doesn't narrow a typed topic.
    pub(crate) fn narrow(
        &mut self,
        topic: &mut Option<LogName>,
        log: &mut Option<LogChoice>,
        typed: &TypedFlags,
    ) -> Result<(), Failure> {
        if !typed.has("--partition") && (topic.is_none() || typed.has("--topic")) {
            self.number = None;
        }
        let Some(partition) = self.number else { return Ok(()) };
        let topic = topic.take().ok_or_else(|| needs_topic(log.as_ref()))?;

        let of_partition = i32::try_from(partition).ok().and_then(|number| topic.partition(number));
        if of_partition.is_none() {
            let message = format!("topic `{topic}` can't have a partition {partition}");
            return Err(Failure::usage(message));
        }
        *log = of_partition.as_ref().map(LogName::alone);
        Ok(())
    }
}

fn needs_topic(log: Option<&LogChoice>) -> Failure {
    let hint = match log {
        Some(choice) => format!("use `--topic {}` in place of --log", choice.log.topic()),
        None => "add --topic and its name".to_owned(),
    };
    Failure::usage("--partition needs a topic").hint(hint)
}

/// The failure for the log of a partition that its topic doesn't have.
pub(crate) fn no_such_partition(log: &LogName, n_partitions: u32) -> Failure {
    let name = log.topic().to_owned();
    let partition = log.partition_number();
    LogError::from(CatalogError::NoSuchPartition { name, partition, n_partitions }).into()
}
