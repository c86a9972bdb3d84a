//! Faults that a server has to survive or to report, although it still responds to its peers.
//!
//! - `arenas`: the memory that the allocator keeps on a machine with many cores
//! - `links`: directories that share their files after `cp -al`
//! - `logging`: a standard error that nobody reads
//! - `scrub`: damage that no client reads, and what a restart remembers of it
//! - `status`: waiting clients, a bad peer certificate, and a node without the safeguards of the others

#[cfg(target_env = "gnu")]
mod arenas;
mod links;
mod logging;
pub(crate) mod scrub;
mod status;
mod support;
