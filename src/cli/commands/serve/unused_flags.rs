//! Warnings about typed flags of `serve` that have no effect, because what they tune is off.

use crate::cli::parsing::typed_flags::TypedFlags;

/// The parts of a server that are on.
pub(super) struct EnabledParts {
    pub(super) has_bucket: bool,
    pub(super) has_cluster: bool,
    pub(super) has_kafka: bool,
    pub(super) has_tls: bool,
}

const OF_BUCKET: &[&str] =
    &["--bucket-interval", "--bucket-keep", "--bucket-cache", "--bucket-instance-role"];
const OF_CLUSTER: &[&str] = &[
    "--advertise-peer",
    "--election-timeout",
    "--wal-bytes",
    "--peer-tls-key",
    "--peer-tls-ca",
    "--insecure-peers",
    "--no-repair",
];
const OF_KAFKA: &[&str] = &[
    "--kafka-partitions",
    "--no-kafka-auto-create",
    "--no-kafka-fetch-compression",
    "--transaction-max-timeout",
];
const OF_TLS: &[&str] = &["--tls-handshake-timeout"];

/// Logs the warnings. They aren't notes, since a server's standard error is a log, and may be JSON.
pub(super) fn warn(typed: &TypedFlags, parts: &EnabledParts) {
    for (is_on, flags, when) in [
        (parts.has_bucket, OF_BUCKET, "without --bucket"),
        (parts.has_cluster, OF_CLUSTER, "on a server that isn't a node of a cluster"),
        (parts.has_kafka, OF_KAFKA, "without --kafka-addr"),
        (parts.has_tls, OF_TLS, "without --tls-cert"),
    ] {
        if !is_on && let Some(warning) = typed.no_effect(flags, when) {
            tracing::warn!("{warning}");
        }
    }
}
