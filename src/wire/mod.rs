//! The wire protocols that server, client and cluster share. `kafka` encodes and decodes Kafka's protocol. The other
//! modules serve gRPC: messages, statuses, batched writes, coalesced frames, and read deadlines.
//!
//! Invariant: nothing here makes a connection.

pub(crate) mod channel;
pub(crate) mod coalesce;
pub(crate) mod codec;
pub(crate) mod kafka;
pub(crate) mod read_deadline;
pub(crate) mod shared_write;
pub(crate) mod status;

/// The metadata key by which a `GetLog` call accepts offsets without a read index, with the value `true`.
pub(crate) const ALLOW_UNCONFIRMED: &str = "proglog-allow-unconfirmed";

/// The metadata keys that name the log of a call, and its id.
pub(crate) const LOG_NAME: &str = "proglog-log";
pub(crate) const LOG_ID: &str = "proglog-log-id";

/// The messages and the gRPC service of `proto/log/v1/log.proto`, generated.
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
