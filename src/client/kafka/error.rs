//! Why a call to Kafka failed, as a whole or for one topic, partition or group.

use thiserror::Error;

use crate::wire::kafka::error_code::{INVALID_TOPIC_EXCEPTION, UNKNOWN_TOPIC_OR_PARTITION};

/// A failure. Its texts hold no secret, but may quote names and messages from a broker.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[error("{message}")]
pub(crate) struct KafkaError {
    pub(crate) kind: KafkaErrorKind,
    /// What went wrong, and where. The error of a topic or a partition doesn't name that topic or partition.
    pub(crate) message: String,
    /// What to do.
    pub(crate) hint: Option<String>,
}

/// What a caller can tell apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KafkaErrorKind {
    /// The caller has asked the client to stop.
    Interrupted,
    /// An address, the properties file or a file that it names can't be used.
    Config,
    /// No broker, leader or coordinator responded in time. A later call may succeed.
    Unavailable,
    /// TLS or the login failed.
    Login,
    /// Kafka's ACL denies the request, or proglog hides a topic that it is restoring.
    Denied,
    /// The peer isn't a Kafka broker, is too old, or has sent a malformed response or an unexpected error code.
    Protocol,
    /// The topic or the partition doesn't exist.
    UnknownTopic,
    /// The topic has another id than the expected one, so it was deleted and created again.
    OtherTopic,
    /// The partition has a newer leader than the expected one.
    NewLeader,
    /// The partition doesn't have this offset: it lies before the log start offset, or after the end.
    OutOfRange { offset: u64 },
    /// A compacted partition returns no batch from this offset on, although it ends later. Compaction may have removed
    /// those records, but a broker that can't load them responds in the same way.
    NoRecords { offset: u64 },
    /// The batch at this offset has a wrong checksum, or can't be decompressed or decoded.
    Corrupt { offset: u64 },
    /// The message at this offset has format 0 or 1, from before Kafka 0.11.
    OldFormat { offset: u64 },
    /// The batch at this offset is too large, as it is stored or when it is decompressed.
    TooLarge { offset: u64 },
}

impl KafkaErrorKind {
    pub(super) fn because(self, message: impl Into<String>) -> KafkaError {
        KafkaError { kind: self, message: message.into(), hint: None }
    }
}

impl KafkaError {
    pub(super) fn hint(self, hint: impl Into<String>) -> KafkaError {
        KafkaError { hint: Some(hint.into()), ..self }
    }

    pub(super) fn is_transient(&self) -> bool {
        self.kind == KafkaErrorKind::Unavailable
    }
}

/// The error codes that go away when a leader or a coordinator has moved, or when metadata has spread. A leader that
/// doesn't know a topic may be behind, so only the metadata decides that a topic is gone.
const TRANSIENT: [(i16, &str); 16] = [
    (3, "UNKNOWN_TOPIC_OR_PARTITION"),
    (5, "LEADER_NOT_AVAILABLE"),
    (6, "NOT_LEADER_OR_FOLLOWER"),
    (7, "REQUEST_TIMED_OUT"),
    (8, "BROKER_NOT_AVAILABLE"),
    (9, "REPLICA_NOT_AVAILABLE"),
    (13, "NETWORK_EXCEPTION"),
    (14, "COORDINATOR_LOAD_IN_PROGRESS"),
    (15, "COORDINATOR_NOT_AVAILABLE"),
    (16, "NOT_COORDINATOR"),
    (56, "KAFKA_STORAGE_ERROR"),
    (74, "FENCED_LEADER_EPOCH"),
    (75, "UNKNOWN_LEADER_EPOCH"),
    (78, "OFFSET_NOT_AVAILABLE"),
    (100, "UNKNOWN_TOPIC_ID"),
    (103, "INCONSISTENT_TOPIC_ID"),
];

/// The error codes by which an ACL denies access to a topic, a group or the cluster.
const DENIED: [i16; 3] = [29, 30, 31];

/// Turns a response's error code into an error. `permission` is what the request needs, such as `Read on the topic`.
pub(super) fn check_code(code: i16, permission: &str) -> Result<(), KafkaError> {
    if code == 0 {
        return Ok(());
    }
    if DENIED.contains(&code) {
        let error = KafkaErrorKind::Denied.because(format!("Kafka's ACL denies {permission}"));
        return Err(error.hint("allow that operation for this user, with kafka-acls.sh"));
    }
    Err(match TRANSIENT.iter().find(|(number, _)| *number == code) {
        Some((_, name)) => unavailable(format!("the broker responds with {name}")),
        None => KafkaErrorKind::Protocol
            .because(format!("the broker responds with Kafka's error code {code}"))
            .hint("the broker's log may have the reason"),
    })
}

/// Like [`check_code`], for a response that tells for certain whether a topic exists.
pub(super) fn check_topic_code(code: i16, permission: &str) -> Result<(), KafkaError> {
    if [UNKNOWN_TOPIC_OR_PARTITION.number, INVALID_TOPIC_EXCEPTION.number].contains(&code) {
        return Err(KafkaErrorKind::UnknownTopic.because("Kafka has no such topic"));
    }
    check_code(code, permission)
}

/// An error of a cluster that can be reached, but isn't ready.
pub(super) fn unavailable(message: impl Into<String>) -> KafkaError {
    let error = KafkaErrorKind::Unavailable.because(message);
    error.hint("check that all of Kafka's brokers are running, and try again")
}

pub(super) fn bad_config(message: impl Into<String>) -> KafkaError {
    KafkaErrorKind::Config.because(message)
}
