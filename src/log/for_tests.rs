//! The private items of this module that `testing` offers to the project's tests.

use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;

use super::checking::dump::{DumpedEntry, dump_blocks_of, dump_numbered_index};
use super::checking::repair::plan_in;
use super::segment::pack::writer::PackLayout;
use super::system::dir::LogDir;
use super::system::fs::OsFileSystem;
use super::writing::batch::Origin;
use super::{Append, Appended, Log, LogConfig, LogError, LogName, LogSet, Offset, PackOptions};

pub use super::catalog::{GroupReset, GroupStatus, ResetOptions, ResetTo};
pub use super::checking::dump::DumpedBlock;
pub use super::checking::dump::EntryState;
pub use super::checking::repair::repair_on;
pub use super::checking::repair_plan::RepairPlan;
pub use super::checking::verify::verify_on;
pub use super::node::wal as member;
pub use super::system::fs;
pub use super::types::DEFAULT_MAX_RECORD_BYTES;

impl Log {
    /// [`Log::append_with`], for batches that are at hand.
    pub(crate) fn append_group(&self, batches: &[Append<'_>]) -> Vec<Result<Appended, LogError>> {
        self.append_with(&mut <_>::default(), |group| {
            for batch in batches {
                group.add(
                    batch.records.iter(),
                    batch.expected_offset,
                    batch.term,
                    Origin::default(),
                );
            }
        })
    }
}

/// Calls `on_entry` for each entry of all segments, or of the one with base offset `only`.
pub fn dump_index(
    dir: &Path,
    only: Option<Offset>,
    on_entry: &mut dyn FnMut(DumpedEntry) -> ControlFlow<()>,
) -> Result<(), LogError> {
    dump_numbered_index(dir, only, &(0..u64::MAX), &mut |entry, _| on_entry(entry)).map(drop)
}

/// Calls `on_block` for each block of all packs, or of the one with base offset `only`.
pub fn dump_blocks(
    dir: &Path,
    only: Option<Offset>,
    on_block: &mut dyn FnMut(DumpedBlock) -> ControlFlow<()>,
) -> Result<(), LogError> {
    dump_blocks_of(dir, only, &(0..u64::MAX), on_block)
}

/// Plans a repair, and changes nothing.
pub fn plan_repair(dir: &Path) -> Result<RepairPlan, LogError> {
    Ok(plan_in(LogDir::open(Arc::new(OsFileSystem), dir)?, None)?.0)
}

/// Compresses all records of a named log into packs without a count, as `pack` of version 0.1.9 did.
pub fn pack_without_counts(dir: &Path, name: &LogName) -> Result<(), LogError> {
    let logs = LogSet::open(dir, LogConfig::default())?;
    let catalog = logs.list()?;
    let log = logs.open_entry(catalog.get(name)?, LogConfig::default())?;
    log.seal()?;
    let layout = PackLayout { omits_count: true, ..PackLayout::default() };
    let options =
        with_small_blocks(PackOptions { compress: true, layout, ..PackOptions::default() });
    log.pack_in_layout(&options, &mut |_| ControlFlow::Continue(())).map(drop)
}

/// The same options with compressed blocks of 32 KiB, as in a topic with many partitions.
#[must_use]
pub fn with_small_blocks(options: PackOptions) -> PackOptions {
    PackOptions { layout: options.layout.with_small_blocks(), ..options }
}
