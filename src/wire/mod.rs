//! The wire protocols that server, client and cluster share. `kafka` encodes and decodes Kafka's protocol. The other
//! modules serve gRPC: messages, statuses, batched writes, coalesced frames, and read deadlines.
//!
//! Invariant: nothing here makes a connection.

pub(crate) mod channel;
pub(crate) mod coalesce;
pub(crate) mod codec;
pub(crate) mod kafka;
pub(crate) mod preface_deadline;
pub(crate) mod read_deadline;
pub(crate) mod shared_write;
pub(crate) mod status;

/// The metadata key by which a `GetLog` call accepts offsets without a read index, with the value `true`.
pub(crate) const ALLOW_UNCONFIRMED: &str = "proglog-allow-unconfirmed";

/// The metadata keys that name the log of a call, and its id.
pub(crate) const LOG_NAME: &str = "proglog-log";
pub(crate) const LOG_ID: &str = "proglog-log-id";

/// The messages and the gRPC service of `proto/log/v1/log.proto`, generated.
///
/// This module stays as version 0.1.6 released it, since a new field or method would break programs. It lacks some of
/// the file's messages, fields and methods, such as `ProduceBatchRequest.producer` and the methods for topics, groups
/// and transactions. Use [`crate::client::Client`] for those, or generate your own code from the file.
#[allow(
    missing_docs,
    clippy::all,
    clippy::too_many_lines,
    reason = "generated; the .proto file has the documentation"
)]
pub mod v1 {
    tonic::include_proto!("log.v1");

    /// The encoded `google.protobuf.FileDescriptorSet` of these messages, for reflection.
    pub const FILE_DESCRIPTOR_SET: &[u8] =
        include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));
}

/// [`v1`] with all messages, fields and methods, for the server and the client.
#[allow(
    dead_code,
    missing_docs,
    unreachable_pub,
    clippy::all,
    clippy::too_many_lines,
    reason = "generated; the .proto file has the documentation"
)]
pub(crate) mod extended {
    pub(crate) use super::v1::*;

    include!(concat!(env!("OUT_DIR"), "/extended/log.v1.rs"));
}

/// The messages and the gRPC service of `proto/cluster/v1/peers.proto`, generated.
#[allow(
    missing_docs,
    unreachable_pub,
    clippy::all,
    clippy::too_many_lines,
    reason = "generated; the .proto file has the documentation"
)]
pub(crate) mod peers {
    tonic::include_proto!("proglog.cluster.v1");
}
