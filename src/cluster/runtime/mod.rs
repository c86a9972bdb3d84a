//! Threads, files, clocks and sockets, each of which a simulation replaces.
//!
//! - `machine`, `simulated_machine`: the real ones, and the simulated ones
//! - `thread`: the Raft thread

pub(super) mod machine;
#[cfg(feature = "simulation")]
pub(super) mod simulated_machine;
pub(super) mod thread;
