//! The metrics of the file system that holds the log.

use std::fmt;

use super::collectors::Scrape;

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
    pub(super) fn encode(self, out: &mut Scrape<'_>) -> fmt::Result {
        let help = "Bytes that the server's user can still write to the file system of the log";
        out.gauge("proglog_disk_free_bytes", help, self.free_bytes as f64)?;
        let help = "Size of the file system of the log";
        out.gauge("proglog_disk_size_bytes", help, self.size_bytes as f64)?;
        let help = "Used fraction of the bytes or of the inodes of the log's file system, whichever is higher";
        out.gauge("proglog_disk_used_ratio", help, self.used_ratio)?;
        let Some(high_ratio) = self.high_ratio else { return Ok(()) };
        let help = "The used fraction at which appends are rejected (`--disk-high`); absent if that is turned off";
        out.gauge("proglog_disk_high_ratio", help, high_ratio)
    }
}
