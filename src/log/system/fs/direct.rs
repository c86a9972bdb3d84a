//! A file that is read with direct I/O, where the file system allows that. Its reads show what the disk holds, and
//! displace nothing from the page cache.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use rustix::fs::{OFlags, fcntl_setfl};

use super::interface::{Access, StorageFile};
use super::place::FilePlace;
use crate::locks::Mutex;
use crate::log::system::mmap::Mapping;
use crate::platform;

/// Direct I/O needs a buffer that begins at a multiple of this.
const ALIGNMENT: usize = 4096;

/// The bytes of one read. The sync of an append may have to wait for it.
const CHUNK_BYTES: usize = 128 << 10;

/// A read-only file. It keeps the last chunk, so it is only for bytes that were written before it was opened.
#[derive(Debug)]
pub(in crate::log) struct DirectFile {
    file: File,
    chunk: Mutex<AlignedChunk>,
    n_read_bytes: AtomicU64,
    is_cancelled: AtomicBool,
}

#[derive(Debug)]
struct AlignedChunk {
    /// Has room for a chunk at an aligned address.
    memory: Vec<u8>,
    /// The part of the file that it holds.
    held: Range<u64>,
}

impl DirectFile {
    pub(in crate::log) fn open(path: &Path) -> io::Result<DirectFile> {
        let file = File::from(FilePlace::of(path)?.open(OFlags::RDONLY)?);
        // Without direct I/O, the reads go through the page cache.
        let _ = platform::bypass_cache(&file);
        Ok(DirectFile {
            file,
            chunk: Mutex::new(AlignedChunk {
                memory: vec![0; CHUNK_BYTES + ALIGNMENT],
                held: 0..0,
            }),
            n_read_bytes: AtomicU64::new(0),
            is_cancelled: AtomicBool::new(false),
        })
    }

    /// The bytes that were read from the disk since the last call.
    pub(in crate::log) fn take_read_bytes(&self) -> u64 {
        self.n_read_bytes.swap(0, Ordering::Relaxed)
    }

    /// Makes all further reads fail, which ends a scan.
    pub(in crate::log) fn cancel(&self) {
        self.is_cancelled.store(true, Ordering::Relaxed);
    }

    pub(in crate::log) fn is_cancelled(&self) -> bool {
        self.is_cancelled.load(Ordering::Relaxed)
    }

    fn read_chunk(&self, chunk: &mut [u8], start: u64) -> io::Result<usize> {
        match self.file.read_at(chunk, start) {
            // Some file systems accept the flag for direct I/O, but reject the reads.
            Err(error) if error.kind() == ErrorKind::InvalidInput => {
                fcntl_setfl(&self.file, OFlags::empty())?;
                self.file.read_at(chunk, start)
            }
            read => read,
        }
    }
}

impl StorageFile for DirectFile {
    fn len(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        if self.is_cancelled() {
            return Err(io::Error::other("the read was cancelled"));
        }
        let AlignedChunk { memory, held } = &mut *self.chunk.lock();
        let padding = memory.as_ptr().align_offset(ALIGNMENT);
        let chunk = &mut memory[padding..][..CHUNK_BYTES];
        if !held.contains(&position) {
            let start = position - position % ALIGNMENT as u64;
            *held = start..start;
            held.end += self.read_chunk(chunk, start)? as u64;
            self.n_read_bytes.fetch_add(held.end - start, Ordering::Relaxed);
        }
        let n_bytes = buffer.len().min(held.end.saturating_sub(position) as usize);
        buffer[..n_bytes].copy_from_slice(&chunk[(position - held.start) as usize..][..n_bytes]);
        Ok(n_bytes)
    }

    fn set_len(&self, _: u64) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    fn write_at(&self, _: &[u8], _: u64) -> io::Result<usize> {
        Err(ErrorKind::Unsupported.into())
    }

    fn reserve(&self, _: u64) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    fn sync_data(&self) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    fn sync_all(&self) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    fn map(&self, _: u64, _: usize, _: Access) -> io::Result<Mapping> {
        Err(ErrorKind::Unsupported.into())
    }
}
