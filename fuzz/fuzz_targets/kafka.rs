//! Kafka's requests and record batches.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| proglog::testing::fuzzing::kafka(bytes));
