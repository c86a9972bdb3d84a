//! The headers `Host` and `Origin`.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    proglog::testing::fuzzing::origin(bytes);
});
