//! The calls to the file system, behind a trait, so that a test can make each of them fail.

#[cfg(feature = "program")]
pub(in crate::log) mod direct;
mod interface;
mod os;
mod ownership;
mod place;
mod reclaim;
mod whole;
mod write_behind;

pub use interface::{Access, DirEntry, DirLock, FileId, FileSystem, LockKind, StorageFile};
pub use os::OsFileSystem;
pub(in crate::log) use ownership::close_to_others;
pub(in crate::log) use whole::{copy, reserve, write_zeros};
pub(crate) use whole::{read_full, write_full};

pub use super::mmap::Mapping;

#[cfg(test)]
pub(in crate::log) mod testing {
    use super::*;

    /// A file with this content. Its name is removed already.
    pub(in crate::log) fn file_of(bytes: &[u8]) -> std::sync::Arc<dyn StorageFile> {
        let dir = tempfile::tempdir().expect("a directory");
        let file = OsFileSystem.open(&dir.path().join("store"), Access::CreateNew).expect("a file");
        write_full(&*file, bytes, 0).expect("written");
        file
    }
}
