//! The catalog of named logs and cursors.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| proglog::testing::fuzzing::catalog(bytes));
