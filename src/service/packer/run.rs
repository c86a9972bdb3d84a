//! Runs one pass for a server, at a low CPU priority and within the free disk space. Stops the pass if the log's
//! settings or holds change in a way that affects it.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::{io, panic, thread};

use super::keep_from;
use crate::error::StableCode;
use crate::log::{LogEntry, LogError, Offset, PackOptions, PackProgress, Packed, PassControl};
use crate::platform;
use crate::service::backend::{LogTable, ServedLog};
use crate::service::{DiskUse, ServiceError, TemporaryBytes};

/// The nice value of a pass. Requests get the CPU first, but a pass still gets about a tenth of a busy core.
const PASS_NICENESS: i32 = 10;

/// A pass leaves a hundredth of the disk free for appends, within these bounds. While appends are rejected, it leaves
/// only the lower bound, so that cursors and logs can still be changed or deleted.
const MIN_SPARE_BYTES: u64 = 64 << 10;
const MAX_SPARE_BYTES: u64 = 256 << 20;

/// Whether passes may run: while the server accepts appends, or rejects them only for lack of space. A server that
/// rejects appends for any other reason is failing, or is cut off from its cluster and may not know the newest holds.
pub(super) fn may_pack(table: &dyn LogTable) -> bool {
    table.accepts_appends() || table.lacks_space()
}

/// Whether appends to a log are rejected because the disk is full or nearly full.
pub(crate) fn lacks_space(table: &dyn LogTable, log: &dyn ServedLog) -> bool {
    table.lacks_space()
        || matches!(log.problem(), Some(ServiceError { code: StableCode::DiskFull, .. }))
}

/// How many more bytes a new pack may take on the disk of `dir`.
pub(crate) fn free_bytes_for_pack(table: &dyn LogTable, dir: &Path, lacks_space: bool) -> u64 {
    // If the disk can't be measured, only a failed write shows that it is full.
    let Ok(disk) = DiskUse::measure(dir) else { return u64::MAX };
    let spare_bytes = if lacks_space { MIN_SPARE_BYTES } else { usual_spare_bytes(table, &disk) };
    disk.available_bytes.saturating_sub(spare_bytes)
}

/// How many bytes have to be freed on the disk of `dir` for a pack of this size; 0 if the disk can't be measured.
/// Freeing them may let appends resume, so this leaves the usual space for those.
pub(crate) fn bytes_to_free_for_pack(table: &dyn LogTable, dir: &Path, pack_bytes: u64) -> u64 {
    let Ok(disk) = DiskUse::measure(dir) else { return 0 };
    pack_bytes.saturating_add(usual_spare_bytes(table, &disk)).saturating_sub(disk.available_bytes)
}

fn usual_spare_bytes(table: &dyn LogTable, disk: &DiskUse) -> u64 {
    table.min_free_bytes() + (disk.size_bytes / 100).clamp(MIN_SPARE_BYTES, MAX_SPARE_BYTES)
}

/// One pass over one log.
pub(super) struct PassRun<'a> {
    table: &'a dyn LogTable,
    log: &'a dyn ServedLog,
    /// The log's settings and cursors when the pass began.
    entry: &'a LogEntry,
    temporary: &'a TemporaryBytes,
    dir: PathBuf,
    /// The pass may remove records below this offset.
    keep_from: Offset,
}

impl<'a> PassRun<'a> {
    pub(super) fn new(
        table: &'a dyn LogTable,
        log: &'a dyn ServedLog,
        entry: &'a LogEntry,
        temporary: &'a TemporaryBytes,
    ) -> PassRun<'a> {
        PassRun { table, log, entry, temporary, dir: PathBuf::new(), keep_from: Offset(0) }
    }

    /// Runs the pass, and keeps the log open until it ends. If the pass compacts, this sets `options.keep_from`.
    pub(super) fn run(
        mut self,
        options: &mut PackOptions,
        compact_before: Option<Offset>,
        hold_bytes: u64,
    ) -> Result<Packed, LogError> {
        let log = self.log;
        let mut packed = Packed::default();
        log.with_files(&mut |files| {
            if let Some(limit) = compact_before {
                options.keep_from = keep_from::of_pass(files, self.entry, limit, hold_bytes)?;
                self.keep_from = options.keep_from;
            }
            self.dir = files.path().to_owned();
            packed = with_low_priority(|| log.pack(files, options, &mut self))
                .map_err(|error| LogError::io("start a thread to pack", files.path(), error))??;
            Ok(())
        })?;
        report(self.entry, &packed);
        Ok(packed)
    }

    /// Whether the log still has the settings and the holds that the pass was planned for.
    fn is_plan_valid(&self) -> bool {
        let Ok(catalog) = self.table.refresh_catalog() else { return false };
        let now = catalog.find(&self.entry.name, Some(self.entry.id));
        now.is_ok_and(|now| !now.outdates_pass(self.entry, self.keep_from))
    }
}

impl PassControl for PassRun<'_> {
    fn check(&mut self, _: PackProgress) -> ControlFlow<()> {
        if may_pack(self.table) && !self.log.is_pass_in_the_way() && self.is_plan_valid() {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        }
    }

    fn free_bytes(&mut self) -> u64 {
        free_bytes_for_pack(self.table, &self.dir, lacks_space(self.table, self.log))
    }

    fn set_temporary_bytes(&mut self, n_bytes: u64) {
        self.temporary.set(n_bytes);
    }
}

/// Runs `work` at a low priority on a temporary thread. The packer's own thread can't be used, because a thread can't
/// raise its priority again, and the threads that it starts would inherit the low one.
pub(super) fn with_low_priority<T: Send>(work: impl FnOnce() -> T + Send) -> io::Result<T> {
    thread::scope(|scope| {
        let worker =
            thread::Builder::new().name("proglog-pass".to_owned()).spawn_scoped(scope, || {
                // A sandbox may forbid this. The pass then runs at the normal priority, and only competes more with
                // requests for the CPU.
                let _ = platform::lower_thread_priority(PASS_NICENESS);
                work()
            })?;
        Ok(worker.join().unwrap_or_else(|payload| panic::resume_unwind(payload)))
    })
}

fn report(entry: &LogEntry, packed: &Packed) {
    if packed.n_segments > 0 {
        tracing::info!(
            log = entry.name.as_str(),
            segments = packed.n_segments,
            removed = packed.n_removed,
            bytes_before = packed.bytes_before,
            bytes_after = packed.bytes_after,
            "packed sealed segments"
        );
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn only_the_pass_gets_a_lower_priority() {
        let niceness = || rustix::process::getpriority_process(None).expect("a nice value");
        let own = niceness();
        assert_eq!(with_low_priority(niceness).expect("a thread"), (own + PASS_NICENESS).min(19));
        assert_eq!(niceness(), own);
    }
}
