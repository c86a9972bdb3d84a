//! Presents the bytes of a pack in memory as a file, so that packs are written and read by the same code everywhere.

use std::fmt::Debug;
use std::io::{self, ErrorKind};
use std::sync::Arc;

use crate::locks::Mutex;
use crate::log::system::fs::{Access, Mapping, StorageFile};

/// The bytes of a pack, of which only some may be in memory.
pub(crate) trait PackBytes: Debug + Send + Sync {
    fn n_bytes(&self) -> u64;

    /// Reads like a file. It fails if the bytes aren't in memory, so that they pass neither for damage nor for the end.
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize>;
}

impl PackBytes for Vec<u8> {
    fn n_bytes(&self) -> u64 {
        self.len() as u64
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        let mut rest = usize::try_from(position)
            .ok()
            .and_then(|position| self.get(position..))
            .unwrap_or_default();
        io::Read::read(&mut rest, buffer)
    }
}

/// A pack that is being written or read.
#[derive(Debug)]
pub(super) enum MemoryFile {
    Written(Arc<Mutex<Vec<u8>>>),
    Read(Arc<dyn PackBytes>),
}

impl StorageFile for MemoryFile {
    fn len(&self) -> io::Result<u64> {
        Ok(match self {
            MemoryFile::Written(bytes) => bytes.lock().n_bytes(),
            MemoryFile::Read(bytes) => bytes.n_bytes(),
        })
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        match self {
            MemoryFile::Written(bytes) => bytes.lock().read_at(buffer, position),
            MemoryFile::Read(bytes) => bytes.read_at(buffer, position),
        }
    }

    fn write_at(&self, written: &[u8], position: u64) -> io::Result<usize> {
        let MemoryFile::Written(bytes) = self else { return Err(ErrorKind::Unsupported.into()) };
        let mut bytes = bytes.lock();
        let mut cursor = io::Cursor::new(&mut *bytes);
        cursor.set_position(position);
        io::Write::write(&mut cursor, written)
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
