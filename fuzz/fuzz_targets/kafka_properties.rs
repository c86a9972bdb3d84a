//! The properties file of Kafka's clients.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| proglog::testing::fuzzing::kafka_properties(bytes));
