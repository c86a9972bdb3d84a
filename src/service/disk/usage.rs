//! The usage of one resource of a file system: its bytes, or its inodes.

use std::path::Path;

use rustix::fs::statvfs;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Usage {
    pub(crate) used: u64,
    pub(crate) available: u64,
}

impl Usage {
    /// The inodes of the file system that holds a directory. `None` if it can't be measured, or has no limit on them.
    pub(crate) fn of_inodes(dir: &Path) -> Option<Usage> {
        let stat = statvfs(dir).ok().filter(|stat| stat.f_files > 0)?;
        Some(Usage { used: stat.f_files.saturating_sub(stat.f_ffree), available: stat.f_ffree })
    }

    pub(crate) const fn total(self) -> u64 {
        self.used.saturating_add(self.available)
    }

    /// The used share in percent, rounded down.
    pub(crate) fn percent(self) -> u8 {
        let total = (u128::from(self.used) + u128::from(self.available)).max(1);
        u8::try_from(u128::from(self.used) * 100 / total).unwrap_or(100)
    }

    pub(super) fn ratio(self) -> f64 {
        self.used as f64 / self.total().max(1) as f64
    }
}
