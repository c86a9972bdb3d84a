//! The state of a server's bucket as JSON, for HTTP and the command line alike.

use serde::Serialize;

/// The state of the backup in a server's bucket, as the leader knows it.
#[derive(Clone, Debug, Default, Serialize, utoipa::ToSchema)]
pub(crate) struct BucketStatus {
    pub(crate) url: String,
    /// The number of the last cycle that this leader has committed; 0 before its first.
    pub(crate) cycle: u64,
    /// The time of the state that a restore would give, in RFC 3339; `null` until this leader has committed a cycle
    /// after the first upload of all logs.
    pub(crate) cut_time: Option<String>,
    /// How old that state is, if anything is known to have changed since. Otherwise 0. It is 4294967295 while it is
    /// unknown.
    pub(crate) age_seconds: u64,
    /// About the size on the disk of the records that the bucket lacked at the last cycle.
    pub(crate) waiting_bytes: u64,
    /// The size of the objects that the current manifest needs.
    pub(crate) stored_bytes: u64,
    /// Whether the server may not write, because the bucket has another server's backup or has lost this one's.
    pub(crate) fenced: bool,
    /// Whether the server evicts records.
    pub(crate) evicts: bool,
    /// Whether the server has stored ACL rules or users, which the bucket never gets. Left out if it has none.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schema(required = false)]
    pub(crate) omits_stored_access: bool,
    /// What is wrong, for people.
    pub(crate) problems: Vec<String>,
}

impl BucketStatus {
    /// It is so high that no script takes it for the age of a young backup.
    pub(crate) const UNKNOWN_AGE: u64 = u32::MAX as u64;

    pub(crate) fn known_age_seconds(&self) -> Option<u64> {
        (self.age_seconds != BucketStatus::UNKNOWN_AGE).then_some(self.age_seconds)
    }
}
