//! The bucket in which a server keeps its backup, and whether it evicts the records that the backup has.

use std::sync::Arc;
use std::time::Duration;

use clap::Args;

use crate::cli::parsing::bucket_args::CredentialArgs;
use crate::cli::reporting::failure::Failure;
use crate::service::{BucketSettings, ServedBucket};
use crate::text::time::parse_duration;
use crate::text::values::parse_bytes;

/// Records are evicted whatever their age from this many points below `--disk-low` on.
const PRESSURE_POINTS: u8 = 10;

const MIN_CACHE_BYTES: u64 = 1 << 20;
const MAX_INTERVAL: Duration = Duration::from_secs(24 * 3600);

#[derive(Args, Clone, Debug)]
pub(super) struct BucketArgs {
    /// Keep a backup in this S3 bucket: s3://NAME/PREFIX, the same on all nodes
    ///
    /// Endpoint, region and keys come from AWS_ENDPOINT_URL, AWS_REGION, AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and
    /// the other usual variables.
    // Appends never wait for the bucket.
    #[arg(long, env = "PROGLOG_BUCKET", value_name = "URL")]
    bucket: Option<String>,

    /// Upload what has changed this often; a loss of all machines costs the newer records
    #[arg(long, env = "PROGLOG_BUCKET_INTERVAL", value_name = "DURATION", default_value = "1m")]
    #[arg(value_parser = parse_duration)]
    bucket_interval: Duration,

    /// Keep older states of the backup for this time, for `restore --at`
    #[arg(long, env = "PROGLOG_BUCKET_KEEP", value_name = "DURATION", default_value = "3d")]
    #[arg(value_parser = parse_duration)]
    bucket_keep: Duration,

    /// The memory for records that are read from the bucket
    #[arg(long, env = "PROGLOG_BUCKET_CACHE", value_name = "SIZE", default_value = "128MiB")]
    #[arg(value_parser = parse_bytes)]
    bucket_cache: u64,

    /// Remove records from the disk once they are this old and in the bucket
    ///
    /// Clients can still read them, but the bucket has their only copy. Within 10 points of --disk-low, the oldest
    /// records go whatever their age. Compacted logs stay on the disk.
    #[arg(long, env = "PROGLOG_LOCAL_AGE", value_name = "DURATION", value_parser = parse_duration)]
    local_age: Option<Duration>,

    #[command(flatten)]
    credentials: CredentialArgs,
}

impl BucketArgs {
    /// The server's bucket, if it has one. No request is sent yet.
    pub(super) fn open(&self, disk_low: u8) -> Result<Option<Arc<ServedBucket>>, Failure> {
        let Some(url) = &self.bucket else {
            let failure = Failure::usage("--local-age needs a bucket that keeps the records");
            return self.local_age.map_or(Ok(None), |_| {
                Err(failure.hint("add --bucket, or use --retain-age to remove them"))
            });
        };
        if self.bucket_interval.is_zero() || self.bucket_interval > MAX_INTERVAL {
            return Err(Failure::usage("--bucket-interval has to be above 0, and at most 1d"));
        }
        if self.bucket_cache < MIN_CACHE_BYTES {
            return Err(Failure::usage("--bucket-cache has to be at least 1MiB"));
        }
        let settings = BucketSettings {
            interval: self.bucket_interval,
            keep: self.bucket_keep,
            cache_bytes: self.bucket_cache,
            local_age: self.local_age,
            pressure_percent: disk_low.saturating_sub(PRESSURE_POINTS),
            ..BucketSettings::default()
        };
        Ok(Some(ServedBucket::new(self.credentials.open(url)?, settings)))
    }
}
