//! The patterns with which Kafka's consumers subscribe.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    proglog::testing::fuzzing::pattern(bytes);
});
