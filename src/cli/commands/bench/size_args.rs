//! Flags for the size of a benchmark.

use clap::Args;

use super::workload::Workload;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::counted;
use crate::text::values::{parse_bytes, parse_positive};

/// The amount of work.
#[derive(Args, Clone, Debug)]
pub(crate) struct SizeArgs {
    /// Records to append or read [default: 10000 to append, 100000 to read]
    #[arg(long, env = "PROGLOG_RECORDS", value_name = "N", conflicts_with = "bytes")]
    #[arg(value_parser = parse_positive)]
    records: Option<u64>,

    /// The total size of the records, instead of their number
    #[arg(long, env = "PROGLOG_BYTES", value_name = "SIZE", value_parser = parse_bytes)]
    bytes: Option<u64>,

    /// Size of a record's value
    #[arg(long, env = "PROGLOG_SIZE", value_name = "SIZE", default_value = "1KiB")]
    #[arg(value_parser = parse_bytes)]
    pub(super) size: u64,

    /// Threads that work at once
    #[arg(long, env = "PROGLOG_THREADS", value_name = "N", default_value = "1")]
    #[arg(value_parser = parse_positive)]
    threads: u64,
}

impl SizeArgs {
    pub(super) fn n_records(&self, default_records: u64) -> u64 {
        let by_bytes = self.bytes.map(|bytes| bytes.div_ceil(self.size.max(1)));
        by_bytes.or(self.records).unwrap_or(default_records)
    }

    pub(super) fn workload(&self, default_records: u64, batch: u64) -> Result<Workload, Failure> {
        let n_records = self.n_records(default_records);
        if self.threads > n_records {
            return Err(Failure::usage(format!(
                "{} can't share {}: use more --records",
                counted(self.threads, "thread"),
                counted(n_records, "record")
            )));
        }
        Ok(Workload { n_records, record_bytes: self.size, batch, threads: self.threads })
    }
}
