//! Converts the status of a bucket to and from its protobuf message.

use crate::text::bucket_status::BucketStatus;
use crate::wire::v1;

/// Both types have the same fields, so one list serves both directions.
macro_rules! convert {
    ($from:path => $to:path) => {
        impl From<$from> for $to {
            fn from(status: $from) -> Self {
                Self {
                    url: status.url,
                    cycle: status.cycle,
                    cut_time: status.cut_time,
                    age_seconds: status.age_seconds,
                    waiting_bytes: status.waiting_bytes,
                    stored_bytes: status.stored_bytes,
                    fenced: status.fenced,
                    evicts: status.evicts,
                    omits_stored_access: status.omits_stored_access,
                    problems: status.problems,
                }
            }
        }
    };
}

convert!(BucketStatus => v1::BucketStatus);
convert!(v1::BucketStatus => BucketStatus);
