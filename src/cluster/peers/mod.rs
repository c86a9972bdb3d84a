//! The other nodes: connections to them, what is known of them, and fencing.

pub(super) mod channels;
pub(super) mod damage;
pub(super) mod fencing;
pub(super) mod keepalive;
pub(super) mod peer;
pub(super) mod peer_table;
pub(super) mod protocol;
