//! How a node gets a cluster: it bootstraps one or joins one, and is promoted to a voter. Also offline recovery.

pub(super) mod auto_promote;
pub(super) mod discovery;
pub(super) mod offline;
pub(super) mod plan;
