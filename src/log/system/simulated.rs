//! The simulated disk of `tests/support`, for the unit tests of all layers.

#![allow(dead_code, reason = "the tests in `tests/` use the rest")]

#[path = "../../../tests/support/disk_call.rs"]
pub(crate) mod disk_call;
#[path = "../../../tests/support/memory_disk.rs"]
pub(crate) mod memory_disk;
#[path = "../../../tests/support/random.rs"]
pub(crate) mod random;
