//! The messages of a SCRAM login.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| proglog::testing::fuzzing::scram(bytes));
