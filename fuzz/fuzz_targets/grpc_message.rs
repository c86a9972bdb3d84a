//! The limits that a gRPC message has to pass before it is decoded.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    proglog::testing::fuzzing::grpc_message(bytes);
});
