//! The loop of a cursor and of a group: prints what is new in batches, and commits after each.
//!
//! Invariant: an offset moves only past records that were written, or that a filter has left out. The merge reads
//! ahead, so that is not how far a partition has been read.

use std::fs::File;
use std::io::{self, Write, stdout};
use std::os::fd::AsFd;

use super::chomp::chomped;
use super::command::{CommandFailure, CommandInput};
use super::reader::RecordReader;
use crate::cli::reporting::failure::Failure;

/// The stored offsets of a cursor or a group.
pub(super) trait ConsumerOffsets {
    /// Moves them to the reader's positions.
    fn commit(&mut self, reader: &RecordReader<'_>) -> Result<(), Failure>;

    /// The failure for a command that hasn't consumed the reader's last batch.
    fn command_failed(&mut self, command: CommandFailure, reader: &RecordReader<'_>) -> Failure;

    /// Fails after a wait if the reader may no longer move them.
    fn check(&self, _: &RecordReader<'_>) -> Result<(), Failure> {
        Ok(())
    }
}

/// Prints the reader's records, or feeds them to the command.
pub(super) fn consume(
    reader: &mut RecordReader<'_>,
    offsets: &mut dyn ConsumerOffsets,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let source = reader.source;
    let batch_records = source.args.batch_records.unwrap_or(u64::MAX);
    let mut out = chomped(source.args, out);
    loop {
        source.stop.check()?;
        let printed = if source.args.command.is_empty() {
            let printed = match reader.read(&mut out, batch_records) {
                // After a failed write it is unknown what was written.
                Err(error) if error.is::<io::Error>() => return Err(error),
                printed => printed,
            };
            if reader.written.n_records > 0 {
                sync_output()?;
            }
            printed
        } else {
            let mut input = CommandInput::new(&source.args.command);
            let printed = reader.read(&mut chomped(source.args, &mut input), batch_records);
            input.finish().map_err(|failure| offsets.command_failed(failure, reader))?;
            printed
        };
        // After a failed read, the records before it still count.
        offsets.commit(reader)?;
        printed?;

        if reader.written.n_records < batch_records {
            if !reader.wait()? {
                return Ok(());
            }
            offsets.check(reader)?;
        }
    }
}

/// Syncs standard output if it is a file, so that no power cut keeps the offsets and loses the records.
fn sync_output() -> io::Result<()> {
    let output = File::from(stdout().as_fd().try_clone_to_owned()?);
    if output.metadata()?.is_file() { output.sync_data() } else { Ok(()) }
}
