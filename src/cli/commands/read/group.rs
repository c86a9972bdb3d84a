//! `read --topic --group`: prints a topic from the offsets of a consumer group on, and commits after each batch.
//!
//! Invariant: an offset moves only past records that were written, or that a filter has left out. The merge reads
//! ahead, so that is not how far a partition has been read.

use std::io::{self, Write};

use super::args::ReadArgs;
use super::chomp::chomped;
use super::command::{CommandFailure, CommandInput};
use super::group_offsets::GroupOffsets;
use super::merge::{Merge, Partition};
use super::setup::{sync_output, without_start};
use super::topic;
use super::unused_flags::note_overridden_start;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{counted, is_reader_gone};
use crate::error::StableCode;
use crate::log::{LogName, Offset, TopicSummary};
use crate::text::format::RecordFormat;
use crate::text::offset_spec::OffsetSpec;

/// A reader of one group.
struct Consumer<'a> {
    args: &'a ReadArgs,
    offsets: GroupOffsets<'a>,
    topic: TopicSummary,
    /// There is at least one.
    partitions: Vec<Partition>,
    /// The number of records that `--count` still allows.
    remaining: u64,
}

/// The records of one batch that were written, even in part.
#[derive(Default)]
struct Written {
    n_records: u64,
    /// The index of the last record's partition, and its offset.
    last: (usize, Offset),
}

/// Prints the records from the group's offsets on, or feeds them to the command.
pub(super) fn read(
    group: &str,
    name: &LogName,
    args: &ReadArgs,
    format: &RecordFormat,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    topic::with_merge(name, args, format, context, |merge, now_us| {
        Consumer::start(group, name, args, now_us, merge)?.run(merge, &mut chomped(args, out))
    })
}

impl<'a> Consumer<'a> {
    fn start<'m: 'a>(
        group: &'a str,
        name: &'a LogName,
        args: &'a ReadArgs,
        now_us: u64,
        merge: &mut Merge<'m>,
    ) -> anyhow::Result<Consumer<'a>> {
        let topic = topic::describe(name, merge)?;
        let mut offsets = GroupOffsets::load(group, name, merge.target)?;
        // A group gets all records behind its offsets, whatever their time.
        let start_time_us = merge.start_time_us.take();
        if offsets.is_empty() && start_time_us > Some(now_us) {
            let message = "a group can't start at a time in the future";
            return Err(Failure::usage(message).hint("use `--offset end`").into());
        }
        if !offsets.is_empty() {
            let command = offsets.reset_command("--to OFFSET");
            note_overridden_start(args, &format!("the group {group}"), &command, merge.context);
        }

        // A partition that was added later is read from its start, even with `--offset end`.
        let spec = if offsets.is_empty() { args.offset } else { without_start(args.offset) };
        let mut partitions = topic::select(&topic, spec, now_us, merge)?;
        if matches!(spec, OffsetSpec::Start | OffsetSpec::Times { from: None, .. }) {
            for (partition, log) in partitions.iter_mut().zip(&topic.logs) {
                let unread = offsets.start_in(log)?..partition.unread.end;
                *partition = Partition::new(partition.log.clone(), unread);
            }
        }

        // After a failure the next run has to start here, too, wherever `--offset` points by then.
        offsets.begin(&partitions)?;
        Ok(Consumer { args, offsets, topic, partitions, remaining: args.count.unwrap_or(u64::MAX) })
    }

    fn run(mut self, merge: &mut Merge<'_>, out: &mut dyn Write) -> anyhow::Result<()> {
        let follows = !self.args.ends_at_stable_offset();
        if follows {
            topic::prepare_to_follow(&mut self.partitions, merge.target)?;
        }
        while self.remaining > 0 {
            merge.stop.check()?;
            if self.batch(merge, out)? {
                continue;
            }
            topic::note_stops(&self.topic, merge);
            if !follows || is_reader_gone() {
                break;
            }
            self.partitions = topic::poll(&mut self.topic, self.partitions, merge)?;
            self.offsets.check_inactive(&self.partitions[0])?;
        }
        Ok(())
    }

    /// Handles the next records, and commits them. After a failed read, those before it still count. Returns whether
    /// the batch was full.
    fn batch(&mut self, merge: &mut Merge<'_>, out: &mut dyn Write) -> anyhow::Result<bool> {
        let args = self.args;
        let limit = self.remaining.min(args.batch_records.unwrap_or(u64::MAX));
        let mut written = Written::default();
        let mut print = |out: &mut dyn Write| {
            merge.run(&mut self.partitions, |index, offset, text| {
                written = Written { n_records: written.n_records + 1, last: (index, offset) };
                out.write_all(text).map(|()| written.n_records < limit)
            })
        };

        let printed = if args.command.is_empty() {
            let printed = match print(out) {
                // After a failed write it is unknown what was written.
                Err(error) if error.is::<io::Error>() => return Err(error),
                printed => printed,
            };
            if written.n_records > 0 {
                out.flush()?;
                sync_output()?;
            }
            printed
        } else {
            let mut input = CommandInput::new(&args.command);
            let printed = print(&mut chomped(args, &mut input));
            input.finish().map_err(|failure| self.command_failed(&failure, &written, merge))?;
            printed
        };

        self.offsets.commit(&self.partitions)?;
        self.remaining -= written.n_records;
        printed.map(|()| written.n_records == limit)
    }

    fn command_failed(
        &self,
        command: &CommandFailure,
        written: &Written,
        merge: &Merge<'_>,
    ) -> Failure {
        let failure = |input: &str, advice: &str| {
            let message = format!("{}{input}; the group stays before this batch", command.message);
            Failure::new(StableCode::CommandFailed, message)
                .hint(format!("the next run gets the same records again{advice}"))
        };

        // A signal may have reached the command, too, so no record is to blame.
        if !command.has_run || merge.stop.check().is_err() {
            return failure("", "");
        }
        if written.n_records > 1 {
            let input = format!(" with {} as its input", counted(written.n_records, "record"));
            return failure(&input, "; --batch-records 1 finds the one that fails");
        }

        let (index, offset) = written.last;
        let number = self.partitions[index].number();
        let skip =
            self.offsets.reset_command(&format!("--partition {number} --to {}", offset.next()));
        failure(
            &format!(" with offset {offset} of partition {number} as its input"),
            &format!("; `{skip}` skips this one"),
        )
        .field("partition", u64::from(number))
        .field("offset", offset.0)
    }
}
