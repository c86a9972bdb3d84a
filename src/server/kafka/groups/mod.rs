//! Consumer groups, with both of Kafka's protocols. In the classic one the clients compute the assignments, and the
//! coordinator passes them on as opaque bytes. In the consumer protocol (KIP-848) the coordinator computes them.
//!
//! - `member` and `state` model a classic group as a state machine, without I/O or a clock. `state` explains a rebalance.
//! - `partitions`, `assignors` and `consumer` do the same for the consumer protocol, which `consumer` explains.
//! - `any` is a group of either kind, and converts one kind to the other.
//! - `coordinator` holds all groups on the leader. It runs their timers, stores them, and expires their offsets.

pub(super) mod any;
pub(super) mod assignors;
pub(super) mod consumer;
pub(super) mod coordinator;
pub(super) mod member;
pub(super) mod partitions;
pub(super) mod state;

#[cfg(test)]
mod tests;
