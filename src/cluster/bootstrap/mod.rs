//! How a node gets a cluster.
//!
//! - `discovery`: queries the seeds, then bootstraps a cluster or joins one
//! - `plan`: decides between bootstrapping, joining and waiting
//! - `auto_promote`: promotes a learner that was started with `--vote`
//! - `offline`: inspects and recovers the directory of a stopped node

pub(super) mod auto_promote;
pub(super) mod discovery;
pub(super) mod offline;
pub(super) mod plan;
