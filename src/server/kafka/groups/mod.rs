//! Consumer groups, by Kafka's classic protocol. Subscriptions and assignments are opaque bytes.
//!
//! - `member`, `state`: one group as a state machine, without I/O or a clock
//! - `stored`: its bytes in the catalog
//! - `coordinator`: all groups of the leader; their timers, and when they are stored

pub(super) mod coordinator;
pub(super) mod member;
pub(super) mod state;
mod stored;
