//! `append --rotate`: a thread keeps the log within its limits, and a full disk makes the pipe wait.

use std::cell::Cell;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::thread;

use super::pipe_state::PipeState;
use super::sink::{Part, Sink, Stored};
use crate::cli::reporting::failure::Failure;
use crate::error::StableCode;
use crate::log::{CatalogReader, Log, Offset, TimeRules};
use crate::retention::enforcer::TICK;
use crate::retention::rotation::{Appender, Rotation, RotationConfig};

/// A sink for one log, beside which the rounds of a [`Rotation`] run.
pub(super) struct RotatingSink<'a> {
    sink: &'a dyn Sink,
    log: &'a Log,
    state: &'a PipeState,
    /// Starts a round. The channel has no buffer, so sending waits until the previous round has ended.
    rounds: SyncSender<()>,
    /// The base offset of the active segment after the last batch.
    active: Cell<Offset>,
}

impl RotatingSink<'_> {
    /// Calls `append` with a sink that passes its batches on to `sink`, which writes to `log`. Returns after a last
    /// round.
    pub(super) fn run<T>(
        sink: &dyn Sink,
        log: &Log,
        config: RotationConfig,
        state: &PipeState,
        append: impl FnOnce(&RotatingSink<'_>) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let context = &state.context;
        log.keep_bounds();
        log.know_stores(&Default::default());
        let reader = CatalogReader::open(&context.root)?;
        // The first batches may fill the disk before the first round has run.
        reader.reserve_for_hold(&context.log);
        let (rounds, requests) = sync_channel(0);
        let work = move || {
            let name = context.log.clone();
            run_rounds(Rotation::new(log, name, reader, config, state), &requests);
        };

        thread::scope(|scope| {
            let started =
                thread::Builder::new().name("proglog-rotate".into()).spawn_scoped(scope, work);
            started.map_err(|error| Failure::io("start a thread for", log.path(), &error))?;
            let active = Cell::new(log.active_base());
            append(&RotatingSink { sink, log, state, rounds, active })
        })
    }

    /// Appends a part, and repeats that for as long as the disk is full and no signal ends the wait.
    fn append_part(&self, part: Part<'_>, expected: Option<Offset>) -> Result<Stored, Failure> {
        // If someone has deleted the log's files, the pipe has to end. Its lines would silently go nowhere.
        self.log.reject_if_store_is_lost();
        let stored = loop {
            match self.sink.append(&[part], expected).swap_remove(0) {
                Err(failure) if self.only_lacks_space(&failure) => self.wait_for_space(failure)?,
                stored => break stored?,
            }
        };
        if self.state.end_wait() {
            self.state.context.note("the disk has space again, and no line was lost");
        }

        // Without this wait, a flood would outrun the limit.
        let active = self.log.active_base();
        if self.active.replace(active) != active {
            let _ = self.rounds.send(());
        }
        Ok(stored)
    }

    /// Whether free space is all that the log needs. A sync that has failed for lack of it may have lost records.
    fn only_lacks_space(&self, failure: &Failure) -> bool {
        // A round that can't start a segment leaves the log rejecting appends, too.
        matches!(failure.code, StableCode::DiskFull | StableCode::Failed)
            && self.log.permanent_rejection().is_none()
    }

    /// Returns once the batch is worth repeating, or fails with `failure` after a signal.
    fn wait_for_space(&self, failure: Failure) -> Result<(), Failure> {
        if self.state.begin_wait() {
            self.state.warn(&format!(
                "{}; waiting for free space. The service blocks meanwhile, once the pipe is full",
                failure.message
            ));
        }
        loop {
            thread::sleep(TICK);
            match self.log.resume() {
                Err(error) if !error.is_full_disk() || self.log.permanent_rejection().is_some() => {
                    return Err(error.into());
                }
                _ if self.state.gives_up_wait() => return Err(failure),
                Err(_) => {}
                Ok(()) => return Ok(()),
            }
        }
    }
}

impl Sink for RotatingSink<'_> {
    fn append(&self, parts: &[Part<'_>], expected: Option<Offset>) -> Vec<Result<Stored, Failure>> {
        parts.iter().map(|part| self.append_part(*part, expected)).collect()
    }

    fn newest_time(&self, partition: u32) -> Option<u64> {
        self.sink.newest_time(partition)
    }

    fn time_rules(&self) -> TimeRules {
        self.sink.time_rules()
    }
}

/// Runs a round at the start, each second, at each request, and once more when the appender has ended.
fn run_rounds(mut rotation: Rotation<'_>, requests: &Receiver<()>) {
    rotation.run_round();
    loop {
        let request = requests.recv_timeout(TICK);
        rotation.run_round();
        if request == Err(RecvTimeoutError::Disconnected) {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};

    use rustix::io::Errno;

    use super::*;
    use crate::cli::reporting::context::Context;
    use crate::log::system::simulated::disk_call::Call;
    use crate::log::system::simulated::memory_disk::MemoryDisk;
    use crate::log::{Append, LogConfig};
    use crate::records::NewRecord;
    use crate::retention::Retention;

    struct Direct<'a>(&'a Log);

    impl Sink for Direct<'_> {
        fn append(&self, parts: &[Part<'_>], _: Option<Offset>) -> Vec<Result<Stored, Failure>> {
            let records = Vec::from_iter(parts[0].1.iter().map(NewRecord::borrowed));
            vec![self.0.append(&Append::new(&records)).map(|it| (it, 0)).map_err(Failure::from)]
        }

        fn newest_time(&self, _: u32) -> Option<u64> {
            None
        }
    }

    /// Appends one record, while the disk is full for the first call of this kind.
    fn append_despite(failing: Call) -> anyhow::Result<Offset> {
        let disk = MemoryDisk::new(true);
        let log = Log::open_on(Arc::new(disk.clone()), Path::new("/log"), LogConfig::default())?;
        let has_failed = AtomicBool::new(false);
        disk.intercept(move |call, path| {
            let fails = call == failing
                && path.ends_with("0.store")
                && !has_failed.swap(true, Ordering::SeqCst);
            if fails { Err(Errno::NOSPC.into()) } else { Ok(()) }
        });

        let root = tempfile::tempdir()?;
        let mut state = PipeState::default();
        state.context = Context { root: root.path().into(), quiet: true, ..Context::default() };
        let limits = Retention::default();
        let config = RotationConfig { limits, compresses: false, hold_bytes: 0, segment_bytes: 0 };
        RotatingSink::run(&Direct(&log), &log, config, &state, |sink| {
            sink.append_part((0, &[NewRecord::new("line")]), None)?;
            Ok(log.next_offset())
        })
    }

    #[test]
    fn a_write_is_repeated_after_a_full_disk_but_a_sync_is_not() {
        assert_eq!(append_despite(Call::Write).unwrap(), Offset(1));
        let error = append_despite(Call::Sync).unwrap_err().to_string();
        assert!(error.contains("sync"), "{error}");
    }
}
