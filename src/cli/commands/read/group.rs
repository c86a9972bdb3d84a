//! `read --topic --group`: starts at the offsets of a consumer group, and commits the records that it has printed.

use std::collections::BTreeMap;
use std::io::Write;
use std::time::{Duration, Instant};

use super::args::note_overridden_start;
use super::command::CommandFailure;
use super::consumer::{ConsumerOffsets, consume};
use super::merge::MergedPartition;
use super::reader::{RecordReader, describe};
use super::source::ReadSource;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{counted, quoted};
use crate::cli::target::{Target, entry_of};
use crate::error::StableCode;
use crate::log::{
    CatalogError, CursorUpdate, Expected, GroupReset, LogError, LogName, LogSummary, Offset,
    ResetOptions, ResetTo,
};
use crate::text::offset_spec::OffsetSpec;
use crate::text::time::now_us;

/// Prints the records from the group's offsets on, or feeds them to the command.
pub(super) fn read(
    source: &ReadSource<'_>,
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
    let mut reader = RecordReader::of_topic(source, &topic, spec)?;
    if matches!(spec, OffsetSpec::Start | OffsetSpec::Times { from: None, .. }) {
        for (partition, log) in reader.partitions.iter_mut().zip(&topic.logs) {
            partition.start_at(offsets.start_in(log)?);
        }
    }

    // After a failure the next run has to start here, too, wherever `--offset` points by then.
    offsets.begin(&reader.partitions)?;
    consume(&mut reader, &mut offsets, out)
}

impl ConsumerOffsets for GroupOffsets<'_> {
    fn commit(&mut self, reader: &RecordReader<'_>) -> Result<(), Failure> {
        GroupOffsets::commit(self, &reader.partitions)
    }

    fn command_failed(&mut self, command: CommandFailure, reader: &RecordReader<'_>) -> Failure {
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

    /// Fails if members have joined. The partition only keeps the request small.
    fn check(&self, reader: &RecordReader<'_>) -> Result<(), Failure> {
        self.look_up(Some(reader.partitions[0].number())).map(drop)
    }
}

/// How often an idle reader commits one offset again, which keeps the whole group from expiring.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(60);

/// The offsets of a consumer group in one topic, for a reader that is no member of the group.
///
/// The offsets are cursors, and move by compare-and-set. So a commit never undoes a reset or another reader's commit,
/// and the catalog rejects it once the group has members.
pub(super) struct GroupOffsets<'a> {
    group: &'a str,
    topic: &'a LogName,
    target: &'a Target,
    /// The committed offset of each partition that has one.
    committed: BTreeMap<u32, Offset>,
    last_commit: Option<Instant>,
}

impl<'a> GroupOffsets<'a> {
    /// Fails if the group has members, or if the caller may not use it.
    pub(super) fn load(
        group: &'a str,
        topic: &'a LogName,
        target: &'a Target,
    ) -> Result<GroupOffsets<'a>, Failure> {
        let mut offsets =
            GroupOffsets { group, topic, target, committed: BTreeMap::new(), last_commit: None };
        let partitions = offsets.look_up(None)?.partitions.into_iter();
        offsets.committed.extend(partitions.filter_map(|it| Some((it.partition, it.previous?))));
        Ok(offsets)
    }

    /// Asks for the dry run of a reset, which needs the permissions of a commit, and works for a new group, too.
    fn look_up(&self, partition: Option<u32>) -> Result<GroupReset, Failure> {
        let options = ResetOptions { to: ResetTo::Start, partition, dry_run: true, force: false };
        let found = self.target.reset_group(self.group, self.topic, options)?;
        if found.n_members == 0 {
            return Ok(found);
        }
        let active =
            CatalogError::GroupActive { name: self.group.to_owned(), n_members: found.n_members };
        Err(Failure::from(LogError::from(active))
            .hint("stop its consumers first, or leave out --group to read without a commit"))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.committed.is_empty()
    }

    /// Where the group goes on in a log. Fails if its offset isn't in the log: it is never moved silently.
    fn start_in(&self, log: &LogSummary) -> Result<Offset, Failure> {
        let number = log.name.partition_number();
        let Some(&offset) = self.committed.get(&number) else { return Ok(log.lowest) };
        if (log.lowest..=log.append_offset).contains(&offset) {
            return Ok(offset);
        }
        match self.target.resolve(&entry_of(log), OffsetSpec::From(offset.0)) {
            Err(failure) if failure.exit == Exit::NotInLog => {
                let message = format!("{}: {}", log.name, failure.message);
                let hint = format!(
                    "that is where the group is; to give up what is gone, move it to the nearest offset in each \
                     partition: `{}`",
                    self.reset_command("--to +0")
                );
                Err(Failure { message, ..failure }.field("log", log.name.as_str()).hint(hint))
            }
            resolved => resolved.map(|_| offset),
        }
    }

    /// Commits where the reader starts, and makes the topic one of the group's.
    pub(super) fn begin(&mut self, partitions: &[MergedPartition]) -> Result<(), Failure> {
        let first = &partitions[0];
        match self.commit(partitions) {
            // Stored rules allow no plain cursors, so a new group has to get its topic first.
            Err(failure) if failure.code == StableCode::PermissionDenied && self.is_empty() => {
                self.reset(first, ResetTo::Offset(first.position()))?;
                self.commit(partitions)
            }
            committed => committed.and_then(|()| self.claim_topic(first)),
        }
    }

    /// Makes the topic one of the group's. Only a reset does that; until then, its offsets are plain cursors.
    fn claim_topic(&self, first: &MergedPartition) -> Result<(), Failure> {
        let topics = match self.target.group(self.group) {
            Err(failure) if failure.code == StableCode::NoSuchGroup => Vec::new(),
            group => group?.summary.topics,
        };
        if topics.iter().any(|it| it.topic == self.topic.as_str()) {
            return Ok(());
        }
        self.reset(first, ResetTo::Shift(0))
    }

    fn reset(&self, partition: &MergedPartition, to: ResetTo) -> Result<(), Failure> {
        let options =
            ResetOptions { to, partition: Some(partition.number()), dry_run: false, force: false };
        self.target.reset_group(self.group, self.topic, options).map(drop)
    }

    /// Commits the position of each partition that has moved, or that has no offset yet.
    pub(super) fn commit(&mut self, partitions: &[MergedPartition]) -> Result<(), Failure> {
        let is_renewal_due = self.last_commit.is_none_or(|last| last.elapsed() >= RENEWAL_INTERVAL);
        let mut updates = Vec::new();
        for partition in partitions {
            let old = self.committed.get(&partition.number()).copied();
            if old != Some(partition.position()) || (is_renewal_due && updates.is_empty()) {
                // Where the group has no offset, there may be a foreign cursor, which a commit replaces.
                let expected = old.map_or(Expected::Any, Expected::At);
                let update = CursorUpdate::new(self.group, partition.position());
                updates.push((&partition.log, update.expecting(expected)));
            }
        }
        if updates.is_empty() {
            return Ok(());
        }
        self.target.set_cursors(&updates).map_err(not_committed)?;
        self.last_commit = Some(Instant::now());
        self.committed.extend(
            updates.iter().map(|(log, update)| (log.name.partition_number(), update.offset)),
        );
        Ok(())
    }

    /// The command that moves the group in this topic, for a hint.
    fn reset_command(&self, flags: &str) -> String {
        let group = quoted(self.group.as_ref());
        format!("proglog groups reset {group} --topic {} {flags} --yes", self.topic)
    }
}

fn not_committed(failure: Failure) -> Failure {
    let message =
        format!("the commit has failed, so the last records may come again: {}", failure.message);
    let failure = Failure { message, ..failure };
    if failure.code == StableCode::CursorMismatch {
        return failure.hint(
            "a reset or another reader has moved the group; the next run goes on from there",
        );
    }
    failure
}
