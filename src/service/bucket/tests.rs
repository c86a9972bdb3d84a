//! A standalone server with a bucket in memory, on a simulated disk. The tests run its cycles one by one.

#![allow(clippy::duplicate_mod, reason = "the server is shared with other tests")]

mod cold_reads;
mod compaction;
mod cuts;
mod cycles;
mod eviction;
mod fencing;
mod increments;
mod losses;
mod lost_segments;
mod model;
#[path = "../../standalone/local_set/tests/producers.rs"]
#[allow(dead_code, reason = "shared with other tests")]
mod producers;
mod restore;
mod retention;
mod scene;
mod states;
mod sweeps;

use crate::log::LogConfig;
use crate::log::system::simulated::{disk_call, memory_disk, random};

/// The directory on the simulated disk. A restore looks for it on the real one, too, where it must not exist.
const DIR: &str = "/simulated";

/// Each record of [`scene::large`] fills a segment.
fn config() -> LogConfig {
    LogConfig { segment_bytes: 1024, ..LogConfig::default() }
}
