//! The schema registry's validation, forms and checks of compatibility, for all three types.
#![no_main]

#[allow(dead_code, unused_imports, reason = "some of it is for records")]
#[path = "../../src/decoding/mod.rs"]
mod decoding;
#[path = "../properties/schemas.rs"]
mod property;
#[allow(dead_code, unused_imports, reason = "some of it is for the routes")]
#[path = "../../src/registry"]
mod registry {
    pub(crate) mod schemas;
}

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    property::schemas(bytes);
});
