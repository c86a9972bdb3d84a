//! A withheld segment, and its empty store. Readers treat that like any other store that has lost its records.

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::sync::Arc;

use super::{Lookup, Segment, SegmentExtent};
use crate::log::system::dir::LogDir;
use crate::log::system::fs::{Access, Mapping, StorageFile};
use crate::log::types::Offset;

impl Segment {
    /// Stands for offsets that a node's log has, but whose store is missing or may be another log's. Each of its
    /// records is damaged, it has no size, and no file is read for it.
    pub(in crate::log) fn withheld(dir: Arc<LogDir>, offsets: Range<Offset>) -> Self {
        let extent = SegmentExtent { n_records: offsets.end.since(offsets.start), end: 0 };
        Segment::sealed(offsets.start, dir, Lookup::Withheld, extent)
    }

    pub(in crate::log) const fn is_withheld(&self) -> bool {
        matches!(self.lookup, Lookup::Withheld)
    }
}

#[derive(Debug)]
pub(super) struct EmptyStore;

impl StorageFile for EmptyStore {
    fn len(&self) -> io::Result<u64> {
        Ok(0)
    }

    fn read_at(&self, _: &mut [u8], _: u64) -> io::Result<usize> {
        Ok(0)
    }

    fn write_at(&self, _: &[u8], _: u64) -> io::Result<usize> {
        Err(ErrorKind::Unsupported.into())
    }

    fn set_len(&self, _: u64) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    fn reserve(&self, _: u64) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }

    fn sync_all(&self) -> io::Result<()> {
        Ok(())
    }

    fn map(&self, _: u64, _: usize, _: Access) -> io::Result<Mapping> {
        Err(ErrorKind::Unsupported.into())
    }
}
