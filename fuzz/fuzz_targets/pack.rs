//! The head and the blocks of a pack.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| proglog::testing::fuzzing::pack(bytes));
