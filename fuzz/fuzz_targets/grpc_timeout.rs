//! The header `grpc-timeout`.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    proglog::testing::fuzzing::grpc_timeout(bytes);
});
