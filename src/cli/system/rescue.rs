//! Commands that read a damaged directory deliver what is there, say what may be missing, and exit with 3.

use std::ops::Range;
use std::path::Path;

use crate::cli::reporting::failure::Failure;
use crate::error::ErrorClass;
use crate::error::StableCode;
use crate::log::{CatalogReader, LogError, LogName, Offset};
use crate::text::words::offset_range;

fn is_damage(error: &LogError) -> bool {
    error.class() == ErrorClass::Damaged
}

/// Fails if the directory's catalog or checkpoint is damaged, or shows that records are missing. A command calls this
/// once it has delivered its result.
pub(crate) fn check_intact(dir: &Path) -> Result<(), Failure> {
    let Some(damage) = CatalogReader::check_intact(dir).err().filter(is_damage) else {
        return Ok(());
    };
    let missing = match by_folders(dir) {
        Some(_) => "logs, records, settings and cursors, and may have removed records and topics",
        None => "records",
    };
    let failure = Failure::from(&damage);
    let message = format!("{}. The result may lack {missing}", failure.message);
    Err(Failure { message, ..failure })
}

/// If the catalog is damaged: a reader that finds the logs without it. The caller has to [`check_intact`] at its end.
pub(crate) fn by_folders(root: &Path) -> Option<CatalogReader> {
    let reader = CatalogReader::open(root).ok()?;
    reader.load().err().filter(is_damage)?;
    reader.by_folders().ok()
}

/// The failure of a command that needs all keys of a compacted log, if that has lost its oldest segments.
pub(crate) fn lost_keys(log: &LogName, lost: &Range<Offset>) -> Failure {
    let message =
        format!("the compacted log {log} has lost {}, so keys may be missing", offset_range(lost));
    let hint = format!(
        "restore the log from a backup, or accept that those keys are lost with `proglog truncate --before {} --log \
         {}`",
        lost.end,
        log.alone()
    );
    Failure::new(StableCode::Damaged, message).hint(hint).field("log", log.as_str())
}
