//! The steps of a restore: entries of logs, and chunks of records.
#![no_main]

use std::sync::LazyLock;

use tempfile::TempDir;

static SCRATCH: LazyLock<TempDir> =
    LazyLock::new(|| tempfile::tempdir().expect("a temporary directory"));

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    proglog::testing::fuzzing::restore(SCRATCH.path(), bytes);
});
