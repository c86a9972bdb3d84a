//! `read --cursor`: starts at a cursor, and moves it by compare-and-set, so that of two readers only one moves it.

use std::io::Write;

use super::args::note_overridden_start;
use super::command::CommandFailure;
use super::consumer::{ConsumerOffsets, consume};
use super::printer::Written;
use super::reader::RecordReader;
use super::source::ReadSource;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::quoted;
use crate::error::StableCode;
use crate::log::{CursorUpdate, Expected, Offset};
use crate::text::offset_spec::OffsetSpec;
use crate::text::time::now_us;

struct Cursor<'a> {
    name: &'a str,
    /// Where the cursor is stored; `None` until it is created.
    stored: Option<Offset>,
}

/// Prints the records from the cursor on, or feeds them to the command.
pub(super) fn read(source: &ReadSource<'_>, name: &str, out: &mut dyn Write) -> anyhow::Result<()> {
    let ReadSource { args, context, target, .. } = source;
    let log = target.log_for_cursors(&context.log)?;
    let found = target.cursors(&log, Some(name))?.pop().map(|status| status.cursor);
    // Each run would deliver the same records, and only then fail to move the cursor.
    found.iter().try_for_each(|cursor| target.check_movable(&log, cursor))?;
    let mut cursor = Cursor { name, stored: found.map(|cursor| cursor.offset) };

    let mut reader;
    if let Some(offset) = cursor.stored {
        let command = cursor.set_command("OFFSET");
        note_overridden_start(args, &format!("the cursor {name}"), &command, context);
        // A cursor that isn't in its log is never moved silently.
        target.resolve(&log, OffsetSpec::From(offset.0)).map_err(|it| cursor.advise(it))?;
        reader = RecordReader::of_logs(source, vec![log], args.offset_without_start())?;
        reader.partitions[0].start_at(offset);
    } else {
        reader = RecordReader::of_logs(source, vec![log], args.offset)?;
        reader.start_time_us = args.start_time_us();
        // After a failure the next run has to start here, too, wherever `--offset` points by then.
        cursor.commit(&reader)?;
    }

    consume(&mut reader, &mut cursor, out).map_err(|error| match error.downcast::<Failure>() {
        Ok(failure) => cursor.advise(failure).into(),
        Err(error) => error,
    })
}

impl Cursor<'_> {
    fn set_command(&self, words: &str) -> String {
        format!("proglog cursors set {} {words}", quoted(self.name.as_ref()))
    }

    fn advise(&self, failure: Failure) -> Failure {
        if failure.code != StableCode::OffsetOutOfRange {
            return failure;
        }
        let command = self.set_command("start");
        failure.hint(format!(
            "that is where the cursor is; to give up what is gone, move it: `{command}`"
        ))
    }

    fn move_to(&mut self, offset: Offset, reader: &RecordReader<'_>) -> Result<(), Failure> {
        // A new cursor that waits for its start time isn't stored yet: it would forget that time.
        let is_waiting = self.stored.is_none()
            && reader.written.n_records == 0
            && reader.start_time_us.is_some_and(|time_us| time_us > now_us());
        if !is_waiting && self.stored != Some(offset) {
            let update =
                CursorUpdate::new(self.name, offset).expecting(Expected::unchanged(self.stored));
            reader.source.target.set_cursor(&reader.partitions[0].log, update)?;
            self.stored = Some(offset);
        }
        Ok(())
    }
}

impl ConsumerOffsets for Cursor<'_> {
    fn commit(&mut self, reader: &RecordReader<'_>) -> Result<(), Failure> {
        self.move_to(reader.partitions[0].position(), reader)
    }

    /// Leaves the cursor at the first record that the command got, so that `+1` skips that one also after a filter.
    fn command_failed(&mut self, command: CommandFailure, reader: &RecordReader<'_>) -> Failure {
        let CommandFailure { message, has_run } = command;
        let failure = |message| Failure::new(StableCode::CommandFailed, message);
        if !has_run {
            return failure(format!("{message}; the cursor stays where it was"))
                .hint("the next run gets the same records again");
        }

        let Written { first, last, .. } = reader.written;
        // The command's failure matters more. The hint's `--expect` notices if this one has failed.
        let _ = self.move_to(first, reader);

        let (offsets, advice) = if first == last {
            let skip = self.set_command(&format!("+1 --expect {first}"));
            (format!("offset {first}"), format!("`{skip}` skips it"))
        } else {
            let advice = "--batch-records 1 finds the one that fails";
            (format!("offsets {first} to {last}"), advice.to_owned())
        };
        // The signal may have reached the command, too, so no record is to blame.
        let is_stopped = reader.source.stop.check().is_err();
        let advice = if is_stopped { "a signal has stopped this one" } else { &advice };
        failure(format!("{message} with {offsets} as its input; the cursor stays at {first}"))
            .hint(format!("the next run gets the same input again; {advice}"))
            .field("first_offset", first.0)
            .field("last_offset", last.0)
    }
}
