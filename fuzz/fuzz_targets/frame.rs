//! Bytes of one frame: if they can be decoded, encoding gives the same bytes.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| proglog::testing::fuzzing::frame(bytes));
