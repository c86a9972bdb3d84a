//! Disk usage, and the watermarks at which appends are rejected.
//!
//! On a full disk nothing works that has to write there. Rejecting appends earlier leaves headroom for what frees
//! space: retention, and operators. Inodes count as bytes do.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io, mem};

use rustix::fs::statvfs;
use thiserror::Error;

use super::ServiceError;
use crate::locks::Mutex;
use crate::telemetry::DiskFigures;

/// The used and the free space of a file system.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskUse {
    /// Bytes that are in use.
    pub used_bytes: u64,
    /// Bytes that any user can still write. The reserve for root is neither in these nor in the used ones.
    pub available_bytes: u64,
    /// All bytes, those reserved for root included.
    pub size_bytes: u64,
}

impl DiskUse {
    /// The used share in percent, as `df` computes it, but rounded down.
    #[must_use]
    pub fn used_percent(&self) -> u8 {
        self.bytes().percent()
    }

    pub(crate) const fn bytes(&self) -> Usage {
        Usage { used: self.used_bytes, available: self.available_bytes }
    }

    /// The bytes that a restore may still write; negative if the disk is too full for one. A restore stops at the low
    /// watermark, and at least five points below the high one, so that the other logs go on.
    pub(crate) fn room_for_restore(&self, watermarks: Option<Watermarks>) -> i64 {
        let percent = watermarks.map_or(99, |marks| marks.low.min(marks.high.saturating_sub(5)));
        let limit = i128::from(self.bytes().total()) * i128::from(percent) / 100;
        (limit - i128::from(self.used_bytes)).clamp(i64::MIN.into(), i64::MAX.into()) as i64
    }

    /// The usage as it will be once a file of this size is removed.
    fn without(self, n_bytes: u64) -> DiskUse {
        let n_bytes = n_bytes.min(self.used_bytes);
        DiskUse {
            used_bytes: self.used_bytes - n_bytes,
            available_bytes: self.available_bytes.saturating_add(n_bytes),
            ..self
        }
    }

    /// Measures the file system that holds a directory.
    ///
    /// # Errors
    /// `statvfs` failed.
    pub fn measure(dir: &Path) -> io::Result<DiskUse> {
        let stat = statvfs(dir)?;
        let bytes = |n_blocks: u64| n_blocks.saturating_mul(stat.f_frsize);
        Ok(DiskUse {
            used_bytes: bytes(stat.f_blocks.saturating_sub(stat.f_bfree)),
            available_bytes: bytes(stat.f_bavail),
            size_bytes: bytes(stat.f_blocks),
        })
    }

    /// Returns the disk metrics, with the high watermark.
    #[must_use]
    pub fn figures(&self, watermarks: Option<Watermarks>) -> DiskFigures {
        DiskFigures {
            free_bytes: self.available_bytes,
            size_bytes: self.size_bytes,
            used_ratio: self.bytes().ratio(),
            high_ratio: watermarks.map(|watermarks| f64::from(watermarks.high) / 100.0),
        }
    }
}

/// The metrics of the file system that holds a directory. Its used ratio is what the watermarks are compared with.
pub(crate) fn disk_figures(dir: &Path, watermarks: Option<Watermarks>) -> Option<DiskFigures> {
    let figures = DiskUse::measure(dir).ok()?.figures(watermarks);
    let inodes_ratio = Usage::of_inodes(dir).map_or(0.0, Usage::ratio);
    Some(DiskFigures { used_ratio: figures.used_ratio.max(inodes_ratio), ..figures })
}

/// The disk usage at which appends stop and resume. The two differ for hysteresis, so that the state doesn't flap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Watermarks {
    high: u8,
    low: u8,
}

/// The error for watermarks in the wrong order, or at which appends would never stop or never resume.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error(
    "watermarks of {high} % and {low} % can't work: the low one has to be below the high one, which is at most 99 %"
)]
pub struct WatermarkError {
    high: u8,
    low: u8,
}

impl Watermarks {
    /// Makes appends stop at `high` percent, and resume below `low` percent.
    ///
    /// # Errors
    /// `low` is 0 or not below `high`, or `high` is over 99.
    pub fn new(high: u8, low: u8) -> Result<Watermarks, WatermarkError> {
        if low == 0 || low >= high || high > 99 {
            return Err(WatermarkError { high, low });
        }
        Ok(Watermarks { high, low })
    }

    /// Whether appends are to be rejected. Between the watermarks, that stays as it was.
    fn is_over(self, was_over: bool, used_percent: u8) -> bool {
        used_percent >= if was_over { self.low } else { self.high }
    }

    /// The bytes or inodes above the high watermark.
    pub(crate) fn headroom(self, usage: Usage) -> u64 {
        let headroom = u128::from(usage.total()) * u128::from(100 - self.high) / 100;
        u64::try_from(headroom).unwrap_or(u64::MAX)
    }

    pub(crate) fn rejection(self, used_percent: u8) -> ServiceError {
        ServiceError::disk_nearly_full(used_percent, self.low)
    }
}

/// The last measurement of a disk, and what follows from it.
#[derive(Clone, Debug, Default)]
pub(crate) struct DiskLevel {
    pub(crate) usage: Option<DiskUse>,
    pub(crate) inodes: Option<Usage>,
    pub(crate) watermarks: Option<Watermarks>,
    /// Why appends are rejected before they reach a log, if they are: the disk is nearly full.
    pub(crate) rejection: Option<ServiceError>,
}

impl DiskLevel {
    /// The used share of the bytes or of the inodes, whichever is higher.
    pub(crate) fn used_percent(&self) -> Option<u8> {
        self.usage.map(|usage| usage.used_percent()).max(self.inodes.map(Usage::percent))
    }

    /// Applies the watermarks to a measurement. Returns whether appends have stopped or resumed, and logs that.
    pub(crate) fn note(
        &mut self,
        usage: DiskUse,
        inodes: Option<Usage>,
        watermarks: Option<Watermarks>,
    ) -> bool {
        let was_over = self.rejection.is_some();
        self.usage = Some(usage);
        self.inodes = inodes;
        self.watermarks = watermarks;
        let used_percent = self.used_percent().unwrap_or_default();
        let over = watermarks.filter(|watermarks| watermarks.is_over(was_over, used_percent));
        self.rejection = over.map(|watermarks| watermarks.rejection(used_percent));
        let cause = if used_percent > usage.used_percent() { " by its inodes" } else { "" };
        match (was_over, over) {
            (false, Some(Watermarks { low, .. })) => tracing::warn!(
                used_percent,
                "READ-ONLY: the disk is {used_percent} % full{cause}; appends are accepted again below {low} %"
            ),
            (true, None) => tracing::info!(
                used_percent,
                "the disk is {used_percent} % full: appends are accepted again"
            ),
            _ => return false,
        }
        true
    }
}

/// How the disk of a log is watched.
pub struct DiskWatch {
    /// Measures the disk.
    pub gauge: Box<dyn Fn() -> io::Result<DiskUse> + Send>,
    /// The usage at which appends stop and resume. With `None` they stop when the disk is full.
    pub watermarks: Option<Watermarks>,
    /// The time between two measurements.
    pub pause: Duration,
}

impl DiskWatch {
    /// Watches the file system that holds a directory, every second.
    #[must_use]
    pub fn of_dir(dir: PathBuf, watermarks: Option<Watermarks>) -> DiskWatch {
        let gauge = Box::new(move || DiskUse::measure(&dir));
        DiskWatch { gauge, watermarks, pause: Duration::from_secs(1) }
    }
}

impl fmt::Debug for DiskWatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let DiskWatch { gauge: _, watermarks, pause } = self;
        f.debug_struct("DiskWatch").field("watermarks", watermarks).field("pause", pause).finish()
    }
}

/// Measures the disk of a standalone server or of a node.
#[derive(Debug)]
pub(crate) struct DiskCheck {
    pub(crate) watch: DiskWatch,
    dir: PathBuf,
    temporary: TemporaryBytes,
    /// The size of the temporary file at the last measurement.
    pub(crate) temporary_bytes: u64,
    has_warned: bool,
    /// Whether the last measurement has reached the high watermark.
    was_high: bool,
}

impl DiskCheck {
    pub(crate) const fn new(
        watch: DiskWatch,
        dir: PathBuf,
        temporary: TemporaryBytes,
    ) -> DiskCheck {
        DiskCheck { watch, dir, temporary, temporary_bytes: 0, has_warned: false, was_high: false }
    }

    /// Like [`DiskCheck::measure`]. If the disk has just reached the high watermark, `release` first frees the space
    /// that logs have only reserved, since that is no reason to reject appends.
    pub(crate) fn measure_needed(
        &mut self,
        release: impl FnOnce(),
    ) -> Option<(DiskUse, Option<Usage>)> {
        let high = self.watch.watermarks.map_or(100, |watermarks| watermarks.high);
        let mut measured = self.measure()?;
        if measured.0.used_percent() >= high && !self.was_high {
            release();
            measured = self.measure()?;
        }
        self.was_high = measured.0.used_percent() >= high;
        Some(measured)
    }

    /// The usage of bytes, without the packer's temporary file, and of inodes. A failure is logged once, and should
    /// change nothing: neither rejecting nor accepting appends is known to be right.
    fn measure(&mut self) -> Option<(DiskUse, Option<Usage>)> {
        let temporary_bytes = self.temporary.total.lock();
        self.temporary_bytes = *temporary_bytes;
        let measured = (self.watch.gauge)().map(|usage| usage.without(*temporary_bytes));
        drop(temporary_bytes);
        if let (Err(error), false) = (&measured, self.has_warned) {
            tracing::warn!(%error, "can't tell how full the disk is");
        }
        self.has_warned = measured.is_err();
        Some((measured.ok()?, Usage::of_inodes(&self.dir)))
    }
}

/// The usage of one resource of a file system: its bytes, or its inodes.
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

    fn ratio(self) -> f64 {
        self.used as f64 / self.total().max(1) as f64
    }
}

// The size of the temporary files of a pass and of a repair, which doesn't count towards the watermarks.
//
// Such a file is gone when its work ends. If it counted, it could take the disk above the high watermark for a moment,
// and appends would then stay rejected until the disk fell below the low one.

/// Shared by the writer of a file, which sets its size, and the measurement of the disk.
#[derive(Clone, Debug, Default)]
pub(crate) struct TemporaryBytes {
    /// The size of all files, which stays as it is while the disk is measured. Locked before `own`.
    total: Arc<Mutex<u64>>,
    own: Arc<Mutex<u64>>,
}

impl TemporaryBytes {
    /// A size that is set independently of this one, and adds to the same total.
    pub(crate) fn for_another_file(&self) -> TemporaryBytes {
        TemporaryBytes { total: Arc::clone(&self.total), own: Arc::default() }
    }

    pub(crate) fn set(&self, n_bytes: u64) {
        let mut total = self.total.lock();
        *total -= mem::replace(&mut *self.own.lock(), n_bytes);
        *total += n_bytes;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn disk(used_bytes: u64, available_bytes: u64) -> DiskUse {
        DiskUse {
            used_bytes,
            available_bytes,
            size_bytes: used_bytes.saturating_add(available_bytes),
        }
    }

    #[test]
    fn metrics_show_the_share_that_watermarks_are_compared_with() {
        let disk = DiskUse { size_bytes: 1000, ..disk(700, 200) };
        let figures = disk.figures(Watermarks::new(75, 50).ok());
        assert_eq!((figures.free_bytes, figures.size_bytes), (200, 1000));
        assert_eq!((figures.used_ratio * 900.0).round(), 700.0);
        assert_eq!((figures.high_ratio, disk.figures(None).high_ratio), (Some(0.75), None));
        let here = DiskUse::measure(Path::new("/")).expect("a file system");
        assert!(here.size_bytes >= here.available_bytes);
    }

    #[test]
    fn a_percent_counts_once_it_is_full() {
        for (used, available, percent) in [
            (0, 0, 0),
            (0, 10, 0),
            (10, 0, 100),
            (949, 51, 94),
            (950, 50, 95),
            (u64::MAX, u64::MAX, 50),
            (u64::MAX, 0, 100),
        ] {
            assert_eq!(disk(used, available).used_percent(), percent, "{used}, {available}");
        }
    }

    #[test]
    fn between_the_marks_it_stays_as_it_was() {
        let marks = Watermarks::new(95, 90).expect("good ones");
        for (percent, was_over, is_over) in [
            (89, false, false),
            (90, false, false),
            (94, false, false),
            (95, false, true),
            (100, false, true),
            (100, true, true),
            (94, true, true),
            (90, true, true),
            (89, true, false),
        ] {
            assert_eq!(marks.is_over(was_over, percent), is_over, "{percent}, {was_over}");
        }
    }

    #[test]
    fn inodes_count_as_bytes_do() {
        let mut level = DiskLevel::default();
        for (n_used, used_percent) in [(10, None), (96, Some(96)), (91, Some(91)), (89, None)] {
            let inodes = Usage { used: n_used, available: 100 - n_used };
            level.note(disk(20, 80), Some(inodes), Watermarks::new(95, 90).ok());
            let found =
                level.rejection.as_ref().and_then(|rejection| rejection.number("used_percent"));
            assert_eq!(found, used_percent, "{n_used}");
        }
    }

    #[test]
    fn the_temporary_file_of_a_pass_does_not_count() {
        let temporary = TemporaryBytes::default();
        let watch = DiskWatch {
            gauge: Box::new(|| Ok(disk(98, 2))),
            ..DiskWatch::of_dir("/".into(), None)
        };
        let mut check = DiskCheck::new(watch, "/".into(), temporary.clone());
        for (n_bytes, used_percent) in [(7, 91), (0, 98)] {
            temporary.set(n_bytes);
            assert_eq!(check.measure().expect("measured").0.used_percent(), used_percent);
        }
    }

    #[test]
    fn invalid_watermarks_are_rejected() {
        for (high, low) in [(90, 90), (90, 91), (100, 90), (1, 0), (0, 0)] {
            let error = Watermarks::new(high, low).expect_err("rejected");
            assert!(error.to_string().contains(&format!("{high} % and {low} %")), "{error}");
        }
        Watermarks::new(99, 1).expect("accepted");
    }

    #[test]
    fn a_real_disk_can_be_measured() {
        let dir = tempfile::tempdir().expect("a directory");
        let watch = DiskWatch::of_dir(dir.path().to_owned(), None);
        let disk = (watch.gauge)().expect("measured");
        assert!(disk.available_bytes > 0, "{disk:?}");
        let nowhere = DiskWatch::of_dir(dir.path().join("nowhere"), None);
        assert!((nowhere.gauge)().is_err());
    }
}
