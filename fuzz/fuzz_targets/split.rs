//! Bodies that `?split=` divides into records.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    proglog::testing::fuzzing::split(bytes);
});
