//! The headers `Host` and `Origin`.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    proglog::fuzzing::origin(bytes);
});
