//! The file with the outcomes of a log's transactions.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| proglog::testing::fuzzing::outcomes(bytes));
