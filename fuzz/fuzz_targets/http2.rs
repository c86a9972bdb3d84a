//! The rewriter of HTTP/2 frames.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    proglog::fuzzing::http2(bytes);
});
