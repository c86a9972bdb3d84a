//! The series of a server's bucket.

use std::fmt;

use super::collectors::Scrape;

/// A server's use of its bucket at one moment.
#[derive(Debug, Default)]
pub(crate) struct BucketStats {
    /// `None` if the server has no bucket.
    pub(crate) requests: Option<BucketRequests>,
    /// `None` unless the server leads.
    pub(crate) writer: Option<WriterStats>,
    pub(crate) n_problems: u64,
}

/// The numbers of requests to the bucket.
#[derive(Debug)]
pub(crate) struct BucketRequests {
    pub(crate) by_method: Vec<(&'static str, u64)>,
    pub(crate) n_failed: u64,
}

/// The state of the backup.
#[derive(Debug)]
pub(crate) struct WriterStats {
    /// `None` if it is unknown.
    pub(crate) age_seconds: Option<u64>,
    pub(crate) waiting_bytes: u64,
    pub(crate) stored_bytes: u64,
    pub(crate) is_fenced: bool,
}

impl BucketStats {
    pub(super) fn encode(self, out: &mut Scrape<'_>) -> fmt::Result {
        let BucketStats { requests, writer, n_problems } = self;
        if writer.is_some() || n_problems > 0 {
            let help = "Problems that `proglog bucket status` lists. After an unconfirmed change of `--bucket`, every \
                node has this metric, even without a bucket";
            out.gauge("proglog_bucket_problems", help, n_problems as f64)?;
        }

        let Some(BucketRequests { by_method, n_failed }) = requests else { return Ok(()) };
        let series =
            Vec::from_iter(by_method.into_iter().map(|(name, n)| (vec![("method", name)], n)));
        let help = "Requests to the bucket: `get`, `put`, `list` or `delete`. Retries and the further pages of a \
            listing don't count, so the bill may show a few more";
        out.counters("proglog_bucket_requests", help, &series, |count| *count)?;
        let help = "Requests to the bucket that have failed after their retries";
        out.counter("proglog_bucket_failed_requests", help, n_failed as f64)?;

        let Some(writer) = writer else { return Ok(()) };
        let help = "The age of the backup, if anything is known to have changed since; otherwise 0. `+Inf` while it \
            is unknown, as in the first moments after a start or a failover";
        let age = writer.age_seconds.map_or(f64::INFINITY, |seconds| seconds as f64);
        out.gauge("proglog_bucket_age_seconds", help, age)?;
        let help =
            "About the size on the disk of the records that the bucket lacked at the last cycle";
        out.gauge("proglog_bucket_waiting_bytes", help, writer.waiting_bytes as f64)?;
        let help = "The size of the objects of the current backup, without those that only older states need";
        out.gauge("proglog_bucket_stored_bytes", help, writer.stored_bytes as f64)?;
        let help = "1 if the server may not write to its bucket";
        out.flag("proglog_bucket_fenced", help, writer.is_fenced)
    }
}
