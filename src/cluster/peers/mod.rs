//! The other nodes: connections to them, what is known of them, and fencing.
//!
//! - `peer`: a node's name and address
//! - `channels`, `keepalive`, `inbound`, `protocol`: connections, their progress, and protocol versions
//! - `peer_table`: each peer's last gossip and liveness; decides to fence it
//! - `fencing`: incarnations and fence reasons
//! - `local_damage`: local damage, for which peers supply copies
//! - `leader_causes`: why the latest leaders have become leaders

pub(super) mod channels;
pub(super) mod fencing;
pub(super) mod inbound;
pub(super) mod keepalive;
pub(super) mod leader_causes;
pub(super) mod local_damage;
pub(super) mod peer;
pub(super) mod peer_table;
pub(super) mod protocol;
