//! The root, the manifests and the increments of a bucket.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| proglog::testing::fuzzing::bucket(bytes));
