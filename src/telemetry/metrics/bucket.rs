//! The series of a server's bucket.

use std::fmt;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::MetricType;

use super::collectors::{Probe, counter, family, gauge};

/// A server's use of its bucket at one moment.
#[derive(Debug)]
pub(crate) struct BucketStats {
    /// The number of requests, by their kind.
    pub(crate) n_requests: [(&'static str, u64); 4],
    pub(crate) n_failed_requests: u64,
    /// `None` unless the server leads.
    pub(crate) writer: Option<WriterStats>,
}

/// The state of the backup.
#[derive(Debug)]
pub(crate) struct WriterStats {
    pub(crate) age_seconds: u64,
    pub(crate) waiting_bytes: u64,
    pub(crate) stored_bytes: u64,
    pub(crate) is_fenced: bool,
    pub(crate) n_problems: u64,
}

pub(super) struct BucketCollector(pub(super) Probe<BucketStats>);

impl fmt::Debug for BucketCollector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("BucketCollector")
    }
}

impl Collector for BucketCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let BucketStats { n_requests, n_failed_requests, writer } = (self.0)();
        let n_requests = n_requests.map(|(method, count)| (vec![("method", method)], count));
        let series = n_requests.iter().map(|(labels, count)| (labels, *count));
        family(
            &mut encoder,
            ("proglog_bucket_requests", "Requests to the bucket"),
            series,
            MetricType::Counter,
        )?;
        let help = "Requests to the bucket that have failed after their retries";
        counter(&mut encoder, "proglog_bucket_failed_requests", help, n_failed_requests as f64)?;
        let Some(writer) = writer else { return Ok(()) };
        let gauges = [
            (
                "proglog_bucket_age_seconds",
                "The age of the backup if anything has changed since, or 0",
                writer.age_seconds,
            ),
            (
                "proglog_bucket_waiting_bytes",
                "Bytes of records that the bucket lacked at the last cycle",
                writer.waiting_bytes,
            ),
            (
                "proglog_bucket_stored_bytes",
                "Bytes of the objects that the current manifest needs",
                writer.stored_bytes,
            ),
            (
                "proglog_bucket_fenced",
                "1 if the server may not write to its bucket",
                writer.is_fenced.into(),
            ),
            (
                "proglog_bucket_problems",
                "Problems that the status of the bucket lists",
                writer.n_problems,
            ),
        ];
        gauges
            .into_iter()
            .try_for_each(|(name, help, value)| gauge(&mut encoder, name, help, value as f64))
    }
}
