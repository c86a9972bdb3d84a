//! Directories of segments in any state: read, opened, and appended to.
#![no_main]

use std::sync::LazyLock;

use tempfile::TempDir;

/// The directory for all cases. `tests/faults/fuzz` sets `TMPDIR` to memory, which allows for many directories a
/// second.
static SCRATCH: LazyLock<TempDir> =
    LazyLock::new(|| tempfile::tempdir().expect("a temporary directory"));

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| proglog::testing::fuzzing::open_dir(
    SCRATCH.path(),
    bytes
));
