//! The store that readers get for a withheld segment. They treat it like any other store that has lost its records.

use std::io::{self, ErrorKind};

use crate::log::base::system::fs::{Access, Mapping, StorageFile};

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
