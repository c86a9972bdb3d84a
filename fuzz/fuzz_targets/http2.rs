//! The rewriter of HTTP/2 frames.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    proglog::testing::fuzzing::http2(bytes);
});
