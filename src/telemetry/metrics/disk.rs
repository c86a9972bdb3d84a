//! The metrics of the file system that holds the log.

use std::fmt;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;

use super::collectors::{Probe, gauge};

/// The used and the free space of a file system at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct DiskFigures {
    /// Bytes that this user can still write.
    pub free_bytes: u64,
    /// The total size of the disk.
    pub size_bytes: u64,
    /// The used fraction, from 0 to 1.
    pub used_ratio: f64,
    /// The high watermark: the used fraction at which appends are rejected, if one is set.
    pub high_ratio: Option<f64>,
}

pub(super) struct DiskCollector(pub(super) Probe<Option<DiskFigures>>);

impl fmt::Debug for DiskCollector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("DiskCollector")
    }
}

impl Collector for DiskCollector {
    /// Shows nothing if the file system can't be measured.
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let Some(disk) = (self.0)() else { return Ok(()) };
        gauge(
            &mut encoder,
            "proglog_disk_free_bytes",
            "Bytes that the server's user can still write to the file system of the log",
            disk.free_bytes as f64,
        )?;
        gauge(
            &mut encoder,
            "proglog_disk_size_bytes",
            "Size of the file system of the log",
            disk.size_bytes as f64,
        )?;
        gauge(
            &mut encoder,
            "proglog_disk_used_ratio",
            "Used fraction of the bytes or of the inodes of the log's file system, whichever is higher",
            disk.used_ratio,
        )?;
        let Some(high_ratio) = disk.high_ratio else { return Ok(()) };
        gauge(
            &mut encoder,
            "proglog_disk_high_ratio",
            "The used fraction at which appends are rejected (`--disk-high`); absent if that is turned off",
            high_ratio,
        )
    }
}
