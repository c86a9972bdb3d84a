//! Kafka's protocol: stock clients produce, consume in groups and manage topics. `docs/kafka.md` has the mapping.
//!
//! Each part imports only those before it:
//!
//! ```text
//! protocol        bytes: requests, record batches, compression, error codes. No I/O
//! failure         the error code for an error of a log
//! groups          the state machine of a consumer group, and the coordinator that stores and times it
//! broker          what all connections share
//! call            one request: its caller, and the topics that it may use
//! watched         the partitions that a connection fetches, between its requests
//! decompressor    decompresses produced batches on all cores
//! api             the handlers
//! decoded         a decoded request, and the memory for its elements
//! frames, login   a connection's input, and its SASL exchange
//! connection      serves requests in order
//! ```
//!
//! Invariants
//! - A malformed request closes its connection, and nothing else. Memory is reserved before it is allocated.
//! - Only the leader serves partitions and groups. Only a response that is linearizable names the end of a log as an
//!   error or as an offset to start from.
//! - An append whose outcome is unknown is never reported as "not leader", which clients take for "not stored".

mod api;
mod broker;
mod call;
mod connection;
mod decoded;
mod decompressor;
mod failure;
mod frames;
mod groups;
mod login;
pub(crate) mod protocol;
mod unacknowledged;
mod watched;

pub(super) use broker::{Broker, PROTOCOL};
pub(crate) use broker::{Endpoint, KafkaConfig, TopicDefaults};
pub(super) use call::Client;
pub(super) use connection::serve;
