//! Serves Kafka's protocol, so that stock clients can produce, consume in groups and manage topics. Each partition is
//! one log, and a group's offset in a partition is a cursor of that log. `docs/topics.md` has the mapping.
//!
//! Each module imports only those above it in this list:
//!
//! ```text
//! security        says whether a listener has TLS and logins
//! failure         maps the errors of a log to Kafka's error codes
//! groups          the state machines of consumer groups, and the coordinator that runs them
//! producer_codecs learns which codec the producers of each topic use
//! client_codecs   decides which consumers get compressed batches
//! partition_read  reads one partition for a fetch
//! compressions    compresses the batches that a fetch has built, on all cores
//! broker          the state that all connections share
//! call            the context of one request: its caller, and the topics that it may use
//! fencing         rejects the requests of zombies, and those that a newer connection has overtaken
//! watched         remembers the partitions that a connection fetches, between its requests
//! fetch_session   lets a connection's fetches name only the partitions that have changed
//! decompressor    decompresses produced batches on all cores
//! unacknowledged  tracks the batches of idempotent producers that are in flight or have failed
//! awaited_offsets notices a producer of librdkafka that hangs before it sends its offsets
//! api             the handlers of the requests
//! frames, login   read a connection's requests, and authenticate its client
//! connection      serves the requests of one connection in order
//! ```
//!
//! Invariants
//! - A malformed request closes its own connection and affects nothing else. Memory is reserved from a budget before it
//!   is allocated.
//! - Only the leader serves partitions and changes groups, but every node describes groups and returns their offsets.
//!   A response that tells a client where to start reading, or that its offset is past the end of a log, comes from a
//!   linearizable read. A follower or a deposed leader could otherwise make a consumer move to a wrong position.
//! - An append whose outcome is unknown is never reported as "not leader", because clients take that error to mean that
//!   the batch wasn't stored. Nor is the unknown outcome of a commit reported as `INVALID_TXN_STATE`, which they take
//!   for an abort.

mod api;
mod awaited_offsets;
mod broker;
mod call;
mod client_codecs;
mod compressions;
mod connection;
mod decompressor;
mod failure;
mod fencing;
mod fetch_session;
mod frames;
mod groups;
mod login;
mod partition_read;
mod producer_codecs;
mod security;
mod unacknowledged;
mod watched;

pub(super) use broker::Broker;
pub(crate) use broker::{Endpoint, GroupSettings, KafkaConfig, TopicDefaults};
pub(super) use call::KafkaClientInfo;
pub(super) use connection::serve;
pub(crate) use security::SecurityProtocol;
