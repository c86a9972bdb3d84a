//! `read --follow`: prints new records as they are appended, until `--count` records are printed, the reader of
//! standard output is gone, or a signal comes.

use std::io::Write;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::printer::{Printer, Progress};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::held_back::note_stop;
use crate::cli::reporting::output::is_reader_gone;
use crate::cli::system::signals::stop_flag;
use crate::error::StableCode;
use crate::log::{LogError, LogReader, Offset, Scan};

/// How long to wait for a record before checking whether to stop.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The failure if the directory is removed while it is followed. It has the code of a log that was replaced, because if
/// a directory is removed and created again, either may be noticed first.
fn removed(error: LogError) -> anyhow::Error {
    let LogError::NoSuchLog { dir } = &error else { return error.into() };
    let message = format!("{} was removed while it was followed", dir.display());
    let failure = Failure::new(StableCode::LogReplaced, message);
    failure
        .field("dir", dir.display().to_string())
        .hint("run it again once there is a log; `--offset start` begins with its first record")
        .into()
}

/// Waits for the record at `offset`. `false` if the reader of standard output is gone, or a signal comes first.
pub(super) fn wait_for(
    log: &LogReader,
    offset: Offset,
    context: &Context,
    stopping: &AtomicBool,
) -> anyhow::Result<bool> {
    while !log.wait_for(offset, CHECK_INTERVAL).map_err(removed)? {
        note_stop(context, &context.log, log.stop());
        if stopping.load(Ordering::SeqCst) || is_reader_gone() {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Prints existing and new records. The output is flushed whenever no more are there.
pub(crate) fn follow<W: Write>(
    log: &LogReader,
    scan: &mut Scan,
    printer: &mut Printer<'_, W>,
) -> anyhow::Result<()> {
    let stopping = stop_flag()?;
    // Scan even if nothing new was appended, because only the scan notices that the log was replaced.
    while printer.print(scan)? == Progress::AtEnd {
        let has_news = log.wait_for(scan.position(), CHECK_INTERVAL).map_err(removed)?;
        if !has_news {
            printer.note_stop(log.stop());
        }
        if stopping.load(Ordering::SeqCst) || (!has_news && is_reader_gone()) {
            break;
        }
    }
    Ok(())
}
