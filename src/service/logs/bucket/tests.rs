//! A standalone server with a bucket in memory, on a simulated disk. The tests run its cycles one by one.

#![allow(clippy::duplicate_mod, reason = "the disk and the server are shared with other tests")]

#[path = "../../../../tests/support/disk_call.rs"]
#[allow(dead_code, reason = "shared with other tests")]
mod disk_call;
#[path = "../../../../tests/support/memory_disk.rs"]
#[allow(dead_code, reason = "shared with other tests")]
mod memory_disk;
#[path = "../../local_set/tests/producers.rs"]
#[allow(dead_code, reason = "shared with other tests")]
mod producers;
#[path = "../../../../tests/support/random.rs"]
#[allow(dead_code, reason = "shared with other tests")]
mod random;

mod cold_reads;
mod compaction;
mod cuts;
mod cycles;
mod eviction;
mod fencing;
mod increments;
mod losses;
mod model;
mod restore;
mod retention;
mod scene;
mod states;
mod sweeps;

use crate::log::LogConfig;

/// The directory on the simulated disk. A restore looks for it on the real one, too, where it must not exist.
const DIR: &str = "/simulated";

/// Each record of [`scene::large`] fills a segment.
fn config() -> LogConfig {
    LogConfig { segment_bytes: 1024, ..LogConfig::default() }
}
