//! Avro, Protobuf and JSON Schema: schemas, and records that name them.
#![no_main]

#[allow(dead_code, unused_imports, reason = "some of it is for files and registries")]
#[path = "../../src/decoding/mod.rs"]
mod decoding;
#[allow(dead_code, reason = "it has the property of another target, too")]
#[path = "../properties/decoding.rs"]
mod property;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| property::decoding(bytes));
