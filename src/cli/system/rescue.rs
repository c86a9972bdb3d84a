//! Commands that read a damaged directory deliver what is there, say what may be missing, and exit with 3.

use std::path::Path;

use crate::cli::reporting::failure::Failure;
use crate::log::{CatalogReader, LogError};
use crate::text::error_class::ErrorClass;

fn is_damage(error: &LogError) -> bool {
    ErrorClass::of(error) == ErrorClass::Damaged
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
