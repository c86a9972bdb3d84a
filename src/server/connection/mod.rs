//! The life cycle of a connection, whatever its protocol.
//!
//! - `accept_loop`: accepts connections, and drains them at shutdown
//! - `connection_slots`: the connection limits, in total and per client address
//! - `slot_holder`: when a connection yields its slot to a queued one
//! - `open_calls`: the requests in flight on a connection, and its idle time
//! - `head_deadline`: the timeout for a request header
//! - `quick_ack`: acknowledges the bytes of an incomplete request at once
//! - `peer`: detects that a client has disconnected
//! - `incomplete_response`, `send_queue`: reset the connection if a response can't be completed

pub(super) mod accept_loop;
pub(super) mod connection_slots;
pub(super) mod extra_listeners;
pub(super) mod head_deadline;
pub(super) mod incomplete_response;
pub(super) mod open_calls;
pub(super) mod peer;
pub(super) mod quick_ack;
pub(super) mod send_queue;
pub(super) mod slot_holder;
