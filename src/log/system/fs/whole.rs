//! Reads and writes of whole ranges: they retry calls that were interrupted or short.

use std::io::{self, ErrorKind};
use std::ops::Range;

use super::interface::StorageFile;

/// Reads until `buffer` is full or the file ends. Returns how many bytes were read.
pub(crate) fn read_full(
    file: &dyn StorageFile,
    buffer: &mut [u8],
    position: u64,
) -> io::Result<usize> {
    let mut n_read = 0;
    while n_read < buffer.len() {
        match file.read_at(&mut buffer[n_read..], position + n_read as u64) {
            Ok(0) => break,
            Ok(n) => n_read += n,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(n_read)
}

/// Writes all of `bytes`.
pub(crate) fn write_full(file: &dyn StorageFile, bytes: &[u8], position: u64) -> io::Result<()> {
    let mut n_written = 0;
    while n_written < bytes.len() {
        match file.write_at(&bytes[n_written..], position + n_written as u64) {
            Ok(0) => return Err(ErrorKind::WriteZero.into()),
            Ok(n) => n_written += n,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Writes zeros to the bytes `from..to`.
pub(in crate::log) fn write_zeros(file: &dyn StorageFile, from: u64, to: u64) -> io::Result<()> {
    static ZEROS: [u8; 64 << 10] = [0; 64 << 10];
    let mut position = from;
    while position < to {
        // Each write ends at a multiple of 64 KiB, except for the last one.
        let n_bytes = ZEROS.len() as u64 - position % ZEROS.len() as u64;
        let n_bytes = n_bytes.min(to - position);
        write_full(file, &ZEROS[..n_bytes as usize], position)?;
        position += n_bytes;
    }
    Ok(())
}

/// Copies the bytes `range` of a file to the same position in another file, or writes them again in
/// the same one.
pub(in crate::log) fn copy(
    from: &dyn StorageFile,
    to: &dyn StorageFile,
    range: Range<u64>,
) -> io::Result<()> {
    let mut block = vec![0; 256 << 10];
    let mut position = range.start;
    while position < range.end {
        let n_wanted = (range.end - position).min(block.len() as u64) as usize;
        let n_read = read_full(from, &mut block[..n_wanted], position)?;
        if n_read == 0 {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        write_full(to, &block[..n_read], position)?;
        position += n_read as u64;
    }
    Ok(())
}

/// Extends the file from `from` to `to` with allocated blocks, so that a store into a mapping of
/// them can't fail.
pub(in crate::log) fn reserve(file: &dyn StorageFile, from: u64, to: u64) -> io::Result<()> {
    match file.reserve(to) {
        Err(error) if error.kind() == ErrorKind::Unsupported => write_zeros(file, from, to),
        Err(error) if error.kind() == ErrorKind::Interrupted => reserve(file, from, to),
        result => result,
    }
}
