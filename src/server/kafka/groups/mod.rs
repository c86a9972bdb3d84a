//! Consumer groups, with Kafka's classic rebalance protocol. The clients compute the assignments, and the coordinator
//! passes subscriptions and assignments on as opaque bytes.
//!
//! - `member` and `state` model one group as a state machine, without I/O or a clock. `state` explains a rebalance.
//! - `coordinator` holds all groups on the leader. It runs their timers, stores them, and expires their offsets.

pub(super) mod coordinator;
pub(super) mod member;
pub(super) mod state;
