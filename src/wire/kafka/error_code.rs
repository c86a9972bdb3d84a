//! Kafka's error codes, by the names in its specification.

/// The message with `UNKNOWN_TOPIC_OR_PARTITION` for a staged topic. It must not change, since a backup tells by it
/// that the topic isn't deleted.
pub(crate) const BEING_RESTORED: &str = "the topic is being restored";

/// An error code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ErrorCode {
    pub(crate) number: i16,
    pub(crate) name: &'static str,
}

/// An error code with its reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Failure {
    pub(crate) code: ErrorCode,
    /// The reason, for the server's log and for responses that have a message field. It is `None` if the error is a
    /// regular step of the protocol, such as `REBALANCE_IN_PROGRESS`, and the failure isn't logged then.
    pub(crate) message: Option<String>,
    /// The indexes of the offending records in their batch.
    pub(crate) records: Vec<usize>,
    /// True if the cause may go away by itself. A producer's next batch could then succeed while this one is being
    /// retried, and so overtake it.
    pub(crate) is_transient: bool,
    /// True if a stop or a change of the leader is the cause. Only the client gets the message then.
    pub(crate) is_interruption: bool,
}

impl ErrorCode {
    pub(crate) fn because(self, message: impl Into<String>) -> Failure {
        Failure { message: Some(message.into()), ..self.unlogged() }
    }

    pub(crate) fn unlogged(self) -> Failure {
        let is_transient =
            [NOT_LEADER_OR_FOLLOWER, REQUEST_TIMED_OUT, NETWORK_EXCEPTION].contains(&self);
        Failure {
            code: self,
            message: None,
            records: Vec::new(),
            is_transient,
            is_interruption: false,
        }
    }

    /// The alert `ProglogHighErrorRate` counts these codes.
    pub(crate) fn is_server_fault(self) -> bool {
        SERVER_FAULTS.contains(&self)
    }
}

impl Failure {
    /// The same failure with the code `new`, if it has the code `old`.
    pub(crate) fn replacing(self, old: ErrorCode, new: ErrorCode) -> Failure {
        if self.code == old { Failure { code: new, ..self } } else { self }
    }
}

const SERVER_FAULTS: [ErrorCode; 6] = [
    BROKER_NOT_AVAILABLE,
    COORDINATOR_NOT_AVAILABLE,
    CORRUPT_MESSAGE,
    KAFKA_STORAGE_ERROR,
    LEADER_NOT_AVAILABLE,
    REQUEST_TIMED_OUT,
];

/// Defines the error codes. A code may be followed by its default reason, which converting it to a [`Failure`] adds.
/// Codes without one are either regular steps of the protocol, or get their reason where they are raised.
macro_rules! codes {
    ($($name:ident = $number:literal $(: $reason:literal)?,)*) => {
        $(pub(crate) const $name: ErrorCode = ErrorCode { number: $number, name: stringify!($name) };)*

        impl From<ErrorCode> for Failure {
            fn from(code: ErrorCode) -> Failure {
                match code.number {
                    $($($number => code.because($reason),)?)*
                    _ => code.unlogged(),
                }
            }
        }
    };
}

codes! {
    NONE = 0,
    OFFSET_OUT_OF_RANGE = 1: "the offset is negative",
    CORRUPT_MESSAGE = 2,
    UNKNOWN_TOPIC_OR_PARTITION = 3: "the topic or the partition doesn't exist",
    LEADER_NOT_AVAILABLE = 5,
    NOT_LEADER_OR_FOLLOWER = 6,
    REQUEST_TIMED_OUT = 7,
    BROKER_NOT_AVAILABLE = 8,
    MESSAGE_TOO_LARGE = 10,
    OFFSET_METADATA_TOO_LARGE = 12,
    // A response with this code isn't sent. The connection is closed instead, which clients report with this code.
    NETWORK_EXCEPTION = 13,
    COORDINATOR_LOAD_IN_PROGRESS = 14,
    COORDINATOR_NOT_AVAILABLE = 15,
    NOT_COORDINATOR = 16,
    INVALID_TOPIC_EXCEPTION = 17,
    INVALID_REQUIRED_ACKS = 21,
    ILLEGAL_GENERATION = 22: "the group has rebalanced, so the member's generation is out of date",
    INCONSISTENT_GROUP_PROTOCOL = 23: "the member has no assignor in common with the group's other members, \
        or uses another protocol type",
    INVALID_GROUP_ID = 24,
    UNKNOWN_MEMBER_ID = 25: "the client isn't a member of the group: its session may have expired, \
        or it commits from outside while the group has members",
    INVALID_SESSION_TIMEOUT = 26: "use a session timeout from 1 s to 30 min",
    REBALANCE_IN_PROGRESS = 27,
    INVALID_COMMIT_OFFSET_SIZE = 28,
    TOPIC_AUTHORIZATION_FAILED = 29,
    GROUP_AUTHORIZATION_FAILED = 30: "this request needs the permission `consume` on the group",
    CLUSTER_AUTHORIZATION_FAILED = 31,
    INVALID_TIMESTAMP = 32,
    UNSUPPORTED_SASL_MECHANISM = 33,
    ILLEGAL_SASL_STATE = 34,
    UNSUPPORTED_VERSION = 35,
    TOPIC_ALREADY_EXISTS = 36,
    INVALID_PARTITIONS = 37,
    INVALID_REPLICATION_FACTOR = 38,
    INVALID_REPLICA_ASSIGNMENT = 39,
    INVALID_CONFIG = 40,
    NOT_CONTROLLER = 41,
    INVALID_REQUEST = 42,
    UNSUPPORTED_FOR_MESSAGE_FORMAT = 43,
    POLICY_VIOLATION = 44,
    OUT_OF_ORDER_SEQUENCE_NUMBER = 45,
    INVALID_PRODUCER_EPOCH = 47,
    INVALID_TXN_STATE = 48,
    INVALID_PRODUCER_ID_MAPPING = 49,
    INVALID_TRANSACTION_TIMEOUT = 50,
    TRANSACTIONAL_ID_AUTHORIZATION_FAILED = 53,
    SECURITY_DISABLED = 54,
    OPERATION_NOT_ATTEMPTED = 55,
    KAFKA_STORAGE_ERROR = 56,
    SASL_AUTHENTICATION_FAILED = 58,
    UNKNOWN_PRODUCER_ID = 59,
    NON_EMPTY_GROUP = 68: "the group has members: stop them first",
    GROUP_ID_NOT_FOUND = 69: "the group has neither members nor offsets",
    FETCH_SESSION_ID_NOT_FOUND = 70,
    INVALID_FETCH_SESSION_EPOCH = 71,
    UNSUPPORTED_COMPRESSION_TYPE = 76,
    MEMBER_ID_REQUIRED = 79,
    GROUP_MAX_SIZE_REACHED = 81: "the group can't grow: its members, or those of all groups together, \
        have reached their memory limit, or the catalog is full: use fewer members, or subscribe to fewer topics",
    FENCED_INSTANCE_ID = 82: "another member has joined with the same group.instance.id",
    NO_REASSIGNMENT_IN_PROGRESS = 85: "there is nothing to cancel, because a reassignment is complete at once",
    GROUP_SUBSCRIBED_TO_TOPIC = 86: "members of the group still subscribe to the topic: stop them first",
    INVALID_RECORD = 87,
    UNSTABLE_OFFSET_COMMIT = 88,
    PRODUCER_FENCED = 90,
    RESOURCE_NOT_FOUND = 91,
    DUPLICATE_RESOURCE = 92: "a request can name each user only once",
    UNACCEPTABLE_CREDENTIAL = 93,
    UNKNOWN_TOPIC_ID = 100: "no topic has this id",
    TRANSACTIONAL_ID_NOT_FOUND = 105: "no producer has used this transactional id, or it has expired",
    FENCED_MEMBER_EPOCH = 110: "the member's epoch isn't one that the group has given it, so it has to join again",
    UNRELEASED_INSTANCE_ID = 111: "another member has this group.instance.id: stop it, or wait until its session ends",
    UNSUPPORTED_ASSIGNOR = 112: "set group.remote.assignor to `uniform` or `range`",
    STALE_MEMBER_EPOCH = 113,
    MISMATCHED_ENDPOINT_TYPE = 114: "proglog has no separate controllers: ask for the brokers instead",
    TRANSACTION_ABORTABLE = 120,
    INVALID_REGULAR_EXPRESSION = 128,
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_alert_counts_the_faults_of_the_server() {
        let alerts = include_str!("../../../deploy/helm/proglog/files/alerts.yml");
        let names = super::SERVER_FAULTS.map(|code| code.name).join("|");
        assert!(alerts.contains(&format!("code=~\"{names}\"")), "{names}");
    }
}
