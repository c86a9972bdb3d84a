//! Threads, files, clocks and sockets, each of which a simulation replaces.

pub(super) mod directory;
pub(super) mod machine;
#[cfg(feature = "simulation")]
pub(super) mod simulated_machine;
pub(super) mod thread;
