//! `append --topic`: finds the partition of each record, and rejects a record before its batch is written anywhere.

use super::args::AppendArgs;
use super::sink::TopicSink;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::log::{CatalogError, LogError, LogName};
use crate::records::TopicRecord;
use crate::records::partitioner::{KeyCheck, PartitionChoice, Router};

/// The state by which the records of one command are assigned to partitions.
pub(crate) struct Placement<'a> {
    sink: &'a dyn TopicSink,
    context: &'a Context,
    router: Router,
    choice: Option<PartitionChoice>,
    /// Whether the user has chosen the partitioner. Keys that fit another one are then only worth a note.
    is_partitioner_named: bool,
    are_keys_checked: bool,
    /// Whether the topic is compacted.
    pub(super) requires_keys: bool,
}

impl<'a> Placement<'a> {
    /// Fails if `--partition` names one that the topic doesn't have.
    pub(super) fn new(
        topic: &LogName,
        sink: &'a dyn TopicSink,
        requires_keys: bool,
        args: &AppendArgs,
        context: &'a Context,
    ) -> Result<Placement<'a>, Failure> {
        let partitioner = args.partitioner.unwrap_or_default();
        let router =
            Router::new(topic, sink.n_partitions()? as usize, partitioner).map_err(failure)?;
        if let Some(PartitionChoice::Number(partition)) = args.partition {
            router.check_exists(partition).map_err(failure)?;
        }
        Ok(Placement {
            sink,
            context,
            router,
            choice: args.partition,
            is_partitioner_named: args.partitioner.is_some(),
            are_keys_checked: false,
            requires_keys,
        })
    }

    /// Called before the first record of each batch.
    pub(super) fn start_batch(&mut self) -> Result<(), Failure> {
        self.router.n_partitions = self.sink.n_partitions()?;
        self.router.start_next_batch();
        Ok(())
    }

    pub(super) fn partition_of(&mut self, record: &mut TopicRecord) -> Result<u32, Failure> {
        self.choice.inspect(|choice| choice.apply_to(record));
        if !self.are_keys_checked && record.is_placed_by_key() {
            self.check_keys()?;
            self.are_keys_checked = true;
        }
        self.router.partition_of(record).map_err(|error| {
            failure(error)
                .hint("add partitions to the topic, or let the keys choose with --partition key")
        })
    }

    /// Fails if the topic's newest keys fit only another partitioner, and prints a note if most contradict this one.
    fn check_keys(&self) -> Result<(), Failure> {
        let own = self.router.partitioner.name();
        let mut check = KeyCheck::new(&self.router);
        if self.sink.read_newest_keys(&mut check).is_err() && !self.is_partitioner_named {
            self.context.note(&format!(
                "without the permission `consume`, it can't be checked that the topic's other producers use the \
                 partitioner {own}, too; --partitioner names one"
            ));
        }
        match check.finish() {
            Err(error) if self.is_partitioner_named => {
                self.context.note(&format!("{error}, but {own} is used, as --partitioner says"));
            }
            Err(error @ CatalogError::PartitionerMismatch { fits, .. }) => {
                let hint = format!(
                    "add `--partitioner {fits}` to keep each key in its partition, or `--partitioner {own}` to use \
                     that one all the same"
                );
                return Err(failure(error).field("partitioner", fits).hint(hint));
            }
            Err(error) => return Err(failure(error)),
            Ok(Some(warning)) => self.context.note(&warning),
            Ok(None) => {}
        }
        Ok(())
    }
}

fn failure(error: CatalogError) -> Failure {
    LogError::from(error).into()
}
