//! The health of this node and of its cluster.
//!
//! - `gossip`: exchanges state with the peers
//! - `monitor`: the task that publishes this node's health, from `rejection` (appends) and `readiness` (`/readyz`)
//! - `broker_monitor`: tells waiting requests when this node ceases to lead, and Kafka's listener of older nodes
//! - `step_down`: makes a leader give way that commits nothing, or can't be reached
//! - `status`, `diagnosis`, `damage_advice`, `voters`: `proglog cluster status`, with problems and advice
//! - `events`, `leader_changes`: log lines for the operator
//! - `certificate_monitor`, `damage_monitor`, `disk_monitor`, `lag_monitor`, `metrics`: measurements

pub(super) mod broker_monitor;
pub(super) mod certificate_monitor;
mod damage_advice;
pub(super) mod damage_monitor;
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
pub(super) mod step_down;
pub(super) mod voters;
