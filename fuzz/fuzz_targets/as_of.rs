//! The file in which a copy states its time.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| proglog::testing::fuzzing::as_of(bytes));
