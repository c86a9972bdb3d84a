//! Whether this node and its cluster are healthy: gossip, status, readiness, events and metrics.

pub(super) mod diagnosis;
pub(super) mod disk_monitor;
pub(super) mod events;
pub(super) mod gossip;
pub(super) mod lag_monitor;
pub(super) mod leader_changes;
pub(super) mod metrics;
pub(super) mod monitor;
pub(super) mod readiness;
pub(super) mod rejection;
pub(super) mod status;
pub(super) mod voters;
