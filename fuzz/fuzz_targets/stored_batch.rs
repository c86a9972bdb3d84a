//! The frame of a stored batch, and its expansion.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| proglog::testing::fuzzing::stored_batch(bytes));
