//! Consumer groups, by Kafka's classic protocol. Subscriptions and assignments are opaque bytes.
//!
//! - `member`, `state`: one group as a state machine, without I/O or a clock
//! - `coordinator`: all groups of the leader; their timers, when they are stored, and when they expire

pub(super) mod coordinator;
pub(super) mod member;
pub(super) mod state;
