//! Creates and opens the files of the active segment, which takes the appends.

use std::sync::Arc;

use crate::log::index::{self, Index, MappedIndex};
use crate::log::segment::open_files::OpenFiles;
use crate::log::segment::{Segment, SegmentExtent};
use crate::log::system::dir::LogDir;
use crate::log::system::fs::{Access, StorageFile};
use crate::log::types::{LogConfig, LogError, Offset};

/// The most bytes that a batch may take in a store, unless it is a single record.
pub(in crate::log) const MAX_BATCH_BYTES: u64 = 64 << 20;

/// Creates the files of a new segment. The directory is synced, so that their names are durable before any record in
/// them is acknowledged. So is the empty store, which may soon be all that shows where the log ends.
pub(in crate::log) fn start_segment(
    dir: &LogDir,
    config: &LogConfig,
    base: Offset,
) -> Result<Arc<Segment>, LogError> {
    let store_path = dir.store_path(base);
    let store = dir.open_file(&store_path, Access::CreateNew)?;
    let index = dir.open_file(&dir.index_path(base), Access::CreateNew)?;
    store.sync_all().map_err(|error| LogError::io("sync", &store_path, error))?;
    dir.sync()?;
    Ok(active_segment(dir, config, base, (store, index), SegmentExtent::default()))
}

/// The active segment, with files that are open for writing.
fn active_segment(
    dir: &LogDir,
    config: &LogConfig,
    base: Offset,
    (store, index): (Arc<dyn StorageFile>, Arc<dyn StorageFile>),
    extent: SegmentExtent,
) -> Arc<Segment> {
    let capacity = index_capacity(config).max(extent.n_records);
    let index = Index::Mapped(MappedIndex::new(index, Access::ReadWrite, capacity));
    let files = Arc::new(OpenFiles::new(store, index));
    Arc::new(Segment::active(base, Arc::new(dir.clone()), files, extent))
}

/// Opens the files of a sealed segment again, for further appends.
///
/// If they have records and hard links, they stay as they are, and the first append starts the next segment. So opening
/// a linked log copies no records.
pub(in crate::log) fn reopen_active(
    dir: &LogDir,
    config: &LogConfig,
    sealed: &Segment,
) -> Result<Arc<Segment>, LogError> {
    if sealed.extent().n_records == 0 {
        return reopen_unshared(dir, config, sealed);
    }
    let store = dir.open_file(&dir.store_path(sealed.base), Access::ReadWrite)?;
    let index = dir.open_file(&dir.index_path(sealed.base), Access::ReadWrite)?;
    Ok(active_segment(dir, config, sealed.base, (store, index), sealed.extent()))
}

/// Like [`reopen_active`], but replaces files that have hard links by copies.
pub(super) fn reopen_unshared(
    dir: &LogDir,
    config: &LogConfig,
    sealed: &Segment,
) -> Result<Arc<Segment>, LogError> {
    let store = dir.open_unshared(&dir.store_path(sealed.base))?;
    let index = dir.open_unshared(&dir.index_path(sealed.base))?;
    Ok(active_segment(dir, config, sealed.base, (store, index), sealed.extent()))
}

/// The most entries that the index of an active segment can need.
fn index_capacity(config: &LogConfig) -> u64 {
    index::max_entries(config.segment_bytes.max(MAX_BATCH_BYTES))
}
