//! The metrics of the file system that holds the log.

use std::fmt;

use prometheus_client::encoding::DescriptorEncoder;

use super::collectors::gauge;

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

impl DiskFigures {
    pub(super) fn encode(self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        gauge(
            encoder,
            "proglog_disk_free_bytes",
            "Bytes that the server's user can still write to the file system of the log",
            self.free_bytes as f64,
        )?;
        gauge(
            encoder,
            "proglog_disk_size_bytes",
            "Size of the file system of the log",
            self.size_bytes as f64,
        )?;
        gauge(
            encoder,
            "proglog_disk_used_ratio",
            "Used fraction of the bytes or of the inodes of the log's file system, whichever is higher",
            self.used_ratio,
        )?;
        let Some(high_ratio) = self.high_ratio else { return Ok(()) };
        gauge(
            encoder,
            "proglog_disk_high_ratio",
            "The used fraction at which appends are rejected (`--disk-high`); absent if that is turned off",
            high_ratio,
        )
    }
}
