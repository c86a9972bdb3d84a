//! A Kafka broker's responses and stored batches.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| proglog::testing::fuzzing::kafka_response(bytes));
