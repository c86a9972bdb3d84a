//! Memory-mapped files behind a safe interface.
//!
//! A mapping is an array of 32-bit words, each of which is loaded and stored atomically. No
//! reference into it is ever returned, so a file that changes meanwhile can change values, but
//! can't cause undefined behaviour.
//!
//! Contract: a word is accessed only where the file has a block for it. Accessing a mapped file after it was truncated
//! raises SIGBUS. So only the holder of the directory's lock maps files, since no other process truncates them. Readers
//! in other processes use positioned reads.
#![expect(unsafe_code, reason = "mapping a file needs it; see the contract above")]

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::{io, slice};

use memmap2::{MmapAsRawDesc, MmapOptions, MmapRaw, UncheckedAdvice};

const WORD_BYTES: usize = 4;

/// The words of a mapped file, or of memory that a test's file system shares in its place.
#[derive(Debug)]
pub enum Mapping {
    /// A real file.
    File(MappedFile),
    /// Memory that a test's file system shares.
    Memory(Arc<[AtomicU32]>),
}

impl Mapping {
    /// Loads word `word`, which is big-endian in the file.
    ///
    /// # Panics
    /// If the mapping is shorter.
    #[must_use]
    pub fn load(&self, word: usize) -> u32 {
        u32::from_be(self.word(word).load(Ordering::Acquire))
    }

    /// Stores `bytes` from word `first` on, beginning with the last word. Panics if the mapping is shorter.
    #[inline]
    pub(in crate::log) fn store_backwards(&self, first: usize, bytes: &[[u8; WORD_BYTES]]) {
        for (word, bytes) in self.words(first..first + bytes.len()).iter().zip(bytes).rev() {
            word.store(u32::from_be_bytes(*bytes).to_be(), Ordering::Release);
        }
    }

    /// Tells the system that the first `words` words aren't needed in memory for now.
    pub fn release(&self, words: usize) {
        if let Mapping::File(file) = self {
            file.release(words * WORD_BYTES);
        }
    }

    #[inline]
    fn word(&self, word: usize) -> &AtomicU32 {
        &self.words(word..word + 1)[0]
    }

    #[inline]
    fn words(&self, range: Range<usize>) -> &[AtomicU32] {
        match self {
            Mapping::File(file) => file.words(range),
            Mapping::Memory(words) => &words[range],
        }
    }
}

/// A shared mapping of a part of a file.
#[derive(Debug)]
pub struct MappedFile {
    raw: MmapRaw,
}

impl MappedFile {
    /// Maps `n_bytes` of the file, starting at `position`, which has to be a multiple of the page
    /// size.
    pub(in crate::log) fn new(
        file: impl MmapAsRawDesc,
        position: u64,
        n_bytes: usize,
        writable: bool,
    ) -> io::Result<Self> {
        let mut options = MmapOptions::new();
        options.offset(position).len(n_bytes);
        let raw =
            if writable { options.map_raw(file)? } else { options.map_raw_read_only(file)? };
        Ok(MappedFile { raw })
    }

    #[inline]
    fn words(&self, Range { start, end }: Range<usize>) -> &[AtomicU32] {
        assert!(
            start <= end && end <= self.raw.len() / WORD_BYTES,
            "a word is outside of the mapping"
        );
        let address = self.raw.as_mut_ptr().wrapping_add(start * WORD_BYTES).cast::<AtomicU32>();
        // SAFETY: the words lie inside the mapping, as checked, which lives as long as `self`. They
        // are aligned: mappings start at a page and words follow each other. All access in this
        // process goes through here and is atomic; a read-only mapping is only ever loaded from.
        unsafe { slice::from_raw_parts(address, end - start) }
    }

    fn release(&self, n_bytes: usize) {
        let n_bytes = n_bytes.min(self.raw.len());
        // SAFETY: for a shared mapping of a file, MADV_DONTNEED drops page table entries only; the
        // content stays in the page cache and is mapped again at the next touch. Failure is harmless.
        let _ = unsafe { self.raw.unchecked_advise_range(UncheckedAdvice::DontNeed, 0, n_bytes) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_big_endian_in_the_file_and_survive_a_release() {
        let file = tempfile::tempfile().expect("a file");
        file.set_len(8192).expect("a length");
        let mapping = Mapping::File(MappedFile::new(&file, 4096, 4096, true).expect("a mapping"));
        mapping.store_backwards(1, &[[1, 2, 3, 4]]);
        mapping.release(1024);
        assert_eq!(mapping.load(1), 0x0102_0304);
        let mut bytes = [0; 8];
        std::os::unix::fs::FileExt::read_exact_at(&file, &mut bytes, 4096).expect("bytes");
        assert_eq!(bytes, [0, 0, 0, 0, 1, 2, 3, 4]);
    }
}
