//! The health of this node and of its cluster.
//!
//! - `gossip`: exchanges state with the peers
//! - `monitor`: the task that publishes this node's health, from `rejection` (appends) and `readiness` (`/readyz`)
//! - `broker_monitor`: tells waiting requests when this node ceases to lead, and Kafka's listener of older nodes
//! - `status`, `diagnosis`, `voters`: `proglog cluster status`, with problems and advice
//! - `events`: log lines for the operator
//! - `certificate_monitor`, `damage_monitor`, `disk_monitor`, `lag_monitor`, `metrics`: measurements

pub(super) mod broker_monitor;
pub(super) mod certificate_monitor;
pub(super) mod damage_monitor;
pub(super) mod diagnosis;
pub(super) mod disk_monitor;
pub(super) mod events;
pub(super) mod gossip;
pub(super) mod lag_monitor;
pub(super) mod metrics;
pub(super) mod monitor;
pub(super) mod readiness;
pub(super) mod rejection;
pub(super) mod status;
pub(super) mod voters;
