//! The offsets and the frames of a target's logs.

use std::ops::Range;
use std::time::Duration;

use super::Target;
use super::logs::entry_of;
use crate::cli::reporting::failure::Failure;
#[cfg(feature = "program")]
use crate::cli::system::blocking_client::resolve_on_server;
#[cfg(feature = "program")]
use crate::client::LogStatus;
use crate::error::StableCode;
use crate::log::{FrameForm, Frames, LogEntry, LogError, LogSummary, Offset, Purpose, ReadStop};
use crate::text::offset_spec::OffsetSpec;
use crate::text::read_range::{ReadRange, SpanEnd, resolve_in_directory};
use crate::text::time::now_us;

/// How long a writer may take to recover the last records after a crash. Readers don't see them meanwhile.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(3);

/// The records that a log holds now.
pub(crate) struct Bounds {
    /// From the log start offset to the stable offset.
    pub(crate) offsets: Range<Offset>,
    /// The offset of the next append.
    pub(crate) append_offset: Offset,
    /// Why that is beyond the stable offset, if it is.
    pub(crate) stop: Option<ReadStop>,
    /// Damage that opening the log has found.
    pub(crate) damage: Option<Failure>,
    /// The first of the offsets that a standalone log has lost before its oldest segment.
    pub(crate) first_lost: Option<Offset>,
    /// The average size of a record on a server's disk, or else 0.
    pub(crate) record_bytes: u64,
}

/// A range, and how far its log could be read at the same moment.
pub(crate) struct Resolved {
    pub(crate) range: ReadRange,
    pub(crate) stable_offset: Offset,
    /// Why that isn't the end of the log.
    pub(crate) stop: Option<ReadStop>,
}

impl Target {
    /// The offsets that `spec` stands for now.
    pub(crate) fn resolve(&self, log: &LogEntry, spec: OffsetSpec) -> Result<ReadRange, Failure> {
        self.resolve_at(log, spec, now_us())
    }

    /// Like [`Target::resolve`], with relative times that count from `now_us`.
    pub(crate) fn resolve_at(
        &self,
        log: &LogEntry,
        spec: OffsetSpec,
        now_us: u64,
    ) -> Result<ReadRange, Failure> {
        Ok(self.resolve_as(log, spec, SpanEnd::Position, now_us)?.range)
    }

    /// Like [`Target::resolve_at`], also for a search.
    pub(crate) fn resolve_as(
        &self,
        log: &LogEntry,
        spec: OffsetSpec,
        span_end: SpanEnd,
        now_us: u64,
    ) -> Result<Resolved, Failure> {
        Ok(match self {
            Target::Directory(dir) => {
                let reader = dir.refreshed(log)?;
                let start = match span_end {
                    // A cursor may point at an evicted record, and mustn't skip it.
                    SpanEnd::Position => reader.log_start()?,
                    SpanEnd::Search => reader.first_readable(),
                };
                let range = resolve_in_directory(spec, span_end, &reader, start, now_us)?;
                Resolved { range, stable_offset: reader.stable_offset(), stop: reader.stop() }
            }
            #[cfg(feature = "program")]
            Target::Server(server) => {
                let status = server.call(server.of(log).info(&spec.times(now_us)))?;
                let gaps = server.gaps_for(spec, &log.name)?;
                let range = resolve_on_server(spec, span_end, &status, &gaps, now_us)?;
                Resolved { range, stable_offset: status.next, stop: status.stop() }
            }
        })
    }

    /// The readable offsets of a listed log. A summary only says that a log can't be read, so the log is asked for the
    /// failure.
    pub(crate) fn offsets(&self, log: &LogSummary) -> Result<Range<Offset>, Failure> {
        if log.n_segments == 0 {
            return Ok(self.bounds(&entry_of(log), Offset(0))?.offsets);
        }
        Ok(if self.root().is_some() { log.first_local } else { log.lowest }..log.next)
    }

    /// Where and why reading stops before the end of a listed log, if it does.
    pub(crate) fn stop(&self, log: &LogSummary) -> Option<ReadStop> {
        match self {
            _ if log.next >= log.append_offset => None,
            Target::Directory(dir) => dir.reader(&entry_of(log)).ok()?.stop(),
            #[cfg(feature = "program")]
            Target::Server(_) => Some(ReadStop::Open { offset: log.next }),
        }
    }

    /// The offsets of a log, of which the records before `seen` were read earlier.
    pub(crate) fn bounds(&self, log: &LogEntry, seen: Offset) -> Result<Bounds, Failure> {
        match self {
            Target::Directory(dir) => {
                let reader = dir.existing(log)?;
                if reader.has_writer() && reader.append_offset() < seen {
                    reader.wait_for(Offset(seen.0 - 1), RECOVERY_TIMEOUT)?;
                }
                let inventory = reader.inventory()?;
                let damage = inventory.damage(Purpose::Read).next().cloned();
                let damage = damage.map(|damage| LogError::Corrupt(damage).into());
                let offsets = reader.first_readable()..reader.stable_offset();
                let stop = reader.stop();
                let first_lost = inventory.first_lost();
                let append_offset = reader.append_offset();
                Ok(Bounds { offsets, append_offset, stop, damage, first_lost, record_bytes: 0 })
            }
            #[cfg(feature = "program")]
            Target::Server(server) => {
                let status = server.call(server.of(log).info(&[]))?;
                let stop = status.stop();
                let LogStatus { append_offset, first_lost, .. } = status;
                let damage = status.refusal.filter(|(code, _)| code == StableCode::Damaged.name());
                let damage = damage.map(|(_, message)| {
                    Failure::new(StableCode::Damaged, message)
                        .hint("`proglog verify` says what to do, and works while the server runs")
                });
                let offsets = status.lowest..status.next;
                let record_bytes = status.size_bytes / append_offset.since(status.lowest).max(1);
                Ok(Bounds { offsets, append_offset, stop, damage, first_lost, record_bytes })
            }
        }
    }

    /// The first frames of a range within the bounds: at least one, unless the range is empty.
    pub(crate) fn frames(&self, log: &LogEntry, range: Range<Offset>) -> Result<Frames, Failure> {
        self.frames_as(log, range, FrameForm::Expanded)
    }

    /// Like [`Target::frames`], in either form.
    pub(crate) fn frames_as(
        &self,
        log: &LogEntry,
        range: Range<Offset>,
        form: FrameForm,
    ) -> Result<Frames, Failure> {
        match self {
            Target::Directory(dir) => {
                let reader = dir.reader(log)?;
                let offset = range.start;
                let frames = reader.frames_as(range, form)?;

                // A node's packs leave out truncated records, which a copy must not take for compacted ones.
                let lowest = if frames.begin_with(offset) {
                    offset
                } else {
                    dir.catalog()?.trimmed_to(log)?
                };
                if offset < lowest {
                    let next = reader.append_offset();
                    return Err(LogError::OutOfRange { offset, lowest, next }.into());
                }
                Ok(frames)
            }
            #[cfg(feature = "program")]
            Target::Server(server) => server.call(server.of(log).frames(range, form)),
        }
    }
}
