//! Faults that a server has to survive or to report, although it still responds to its peers.
//!
//! - `advice`: following the advice for each kind of damage
//! - `arenas`: the memory that the allocator keeps on a machine with many cores
//! - `cut_catalog`: a catalog that has lost its last bytes
//! - `hanging_disk`: a standalone server whose reads never return
//! - `inventory`: the table of losses, directories and commands
//! - `links`: directories that share their files after `cp -al`
//! - `logging`: a standard error that nobody reads
//! - `logins`: a file that a reload has rejected, and keys from a URL without an ACL
//! - `loss_table`: reads and truncations by offset and by time, beside each kind of loss
//! - `lost_dirs`: a node without the directory of a log
//! - `lost_segments`: a standalone log without its first or last segment
//! - `remedies`: what `verify` and `repair` say about copies of a damaged log
//! - `repair`: nodes that repair damage from their peers, and the advice if they can't
//! - `repair_obstacles`: the work that a repair takes, and what it says when it has to wait
//! - `replaced_stores`: a store that is deleted or replaced while its server runs
//! - `scrub`: damage that no client reads, and what a restart remembers of it
//! - `server_files`: damage in the WAL, the catalog and the other files that the next start needs
//! - `status`: waiting clients, a bad or expiring peer certificate, and a node without the safeguards of the others
//! - `stopped_nodes`: segments that were damaged while their node was stopped

mod advice;
#[cfg(target_env = "gnu")]
mod arenas;
mod cut_catalog;
mod hanging_disk;
mod inventory;
mod links;
mod logging;
mod logins;
mod loss_table;
mod lost_dirs;
mod lost_segments;
mod remedies;
mod repair;
mod repair_obstacles;
mod replaced_stores;
pub(crate) mod scrub;
mod server_files;
mod status;
mod stopped_nodes;
mod support;
