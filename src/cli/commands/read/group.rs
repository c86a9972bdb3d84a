//! `read --topic --group`: starts at the offsets of a consumer group, and commits the records that it has printed.

use std::io::Write;

use super::command::CommandFailure;
use super::consumer::{Offsets, consume};
use super::group_offsets::GroupOffsets;
use super::reader::{Reader, describe};
use super::source::Source;
use super::unused_flags::note_overridden_start;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::counted;
use crate::error::StableCode;
use crate::log::LogName;
use crate::text::offset_spec::OffsetSpec;
use crate::text::time::now_us;

/// Prints the records from the group's offsets on, or feeds them to the command.
pub(super) fn read(
    source: &Source<'_>,
    group: &str,
    name: &LogName,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let args = source.args;
    let topic = describe(source, name)?;
    let mut offsets = GroupOffsets::load(group, name, &source.target)?;
    if offsets.is_empty() && args.start_time_us() > Some(now_us()) {
        let message = "a group can't start at a time in the future";
        return Err(Failure::usage(message).hint("use `--offset end`").into());
    }
    if !offsets.is_empty() {
        let command = offsets.reset_command("--to OFFSET");
        note_overridden_start(args, &format!("the group {group}"), &command, source.context);
    }

    // A partition that was added later is read from its start, even with `--offset end`.
    let spec = if offsets.is_empty() { args.offset } else { args.offset_without_start() };
    let mut reader = Reader::of_topic(source, &topic, spec)?;
    if matches!(spec, OffsetSpec::Start | OffsetSpec::Times { from: None, .. }) {
        for (partition, log) in reader.partitions.iter_mut().zip(&topic.logs) {
            partition.start_at(offsets.start_in(log)?);
        }
    }

    // After a failure the next run has to start here, too, wherever `--offset` points by then.
    offsets.begin(&reader.partitions)?;
    consume(&mut reader, &mut offsets, out)
}

impl Offsets for GroupOffsets<'_> {
    fn commit(&mut self, reader: &Reader<'_>) -> Result<(), Failure> {
        GroupOffsets::commit(self, &reader.partitions)
    }

    fn command_failed(&mut self, command: CommandFailure, reader: &Reader<'_>) -> Failure {
        let failure = |input: &str, advice: &str| {
            let message = format!("{}{input}; the group stays before this batch", command.message);
            Failure::new(StableCode::CommandFailed, message)
                .hint(format!("the next run gets the same records again{advice}"))
        };

        // A signal may have reached the command, too, so no record is to blame.
        if !command.has_run || reader.source.stop.check().is_err() {
            return failure("", "");
        }
        let written = reader.written;
        if written.n_records > 1 {
            let input = format!(" with {} as its input", counted(written.n_records, "record"));
            return failure(&input, "; --batch-records 1 finds the one that fails");
        }

        let offset = written.last;
        let number = reader.partitions[written.index].number();
        let skip = self.reset_command(&format!("--partition {number} --to {}", offset.next()));
        failure(
            &format!(" with offset {offset} of partition {number} as its input"),
            &format!("; `{skip}` skips this one"),
        )
        .field("partition", u64::from(number))
        .field("offset", offset.0)
    }

    fn check(&self, reader: &Reader<'_>) -> Result<(), Failure> {
        self.check_inactive(&reader.partitions[0])
    }
}
