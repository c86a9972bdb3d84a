//! What the parts of one `read` share: its flags, its directory or server, and what it couldn't read or search.

use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::sync::Arc;

use super::args::ReadArgs;
use super::decoding::Decoder;
use super::renderer::Renderer;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::counted;
use crate::cli::system::stop::Stop;
use crate::cli::target::{Gap, ScanRequest, Scanned, Take, Target};
use crate::error::StableCode;
use crate::log::{LogEntry, Offset};

/// Why the records of tombstones are missing.
const DISCARDED: &str = "discarded by a repair or marked as lost by a backup";

/// The place of a record among those of all partitions. The fields are in the order by which they are merged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct MergePlace {
    /// The stored time, or 0 without one.
    pub(super) time_us: u64,
    /// The index of the partition among those that are read.
    pub(super) index: usize,
    pub(super) offset: Offset,
}

impl MergePlace {
    pub(super) const LAST: MergePlace =
        MergePlace { time_us: u64::MAX, index: usize::MAX, offset: Offset(u64::MAX) };
}

pub(super) struct ReadSource<'a> {
    pub(super) args: &'a ReadArgs,
    pub(super) context: &'a Context,
    pub(super) target: Target,
    pub(super) stop: Stop,
    /// With `--decode`: one for the topic, or one for each log.
    decoders: Vec<Arc<Decoder>>,
    /// Whether a damaged record was skipped.
    pub(super) has_skipped: Cell<bool>,
    /// The records of which a search with `--decode` has seen only bytes.
    n_undecoded: Cell<u64>,
    /// What else a search has missed, each with its hint.
    missed: RefCell<Vec<(String, &'static str)>>,
}

impl<'a> ReadSource<'a> {
    pub(super) fn new(
        args: &'a ReadArgs,
        context: &'a Context,
        target: Target,
        stop: Stop,
        decoders: Vec<Arc<Decoder>>,
    ) -> ReadSource<'a> {
        ReadSource {
            args,
            context,
            target,
            stop,
            decoders,
            has_skipped: Cell::new(false),
            n_undecoded: Cell::new(0),
            missed: RefCell::default(),
        }
    }

    pub(super) fn renderer(&self, log: &LogEntry) -> Renderer {
        let index = self.args.logs.iter().position(|name| *name == log.name).unwrap_or(0);
        Renderer::new(self.args, &log.name, self.decoders.get(index).cloned())
    }

    /// Like [`Target::scan`], but ends at a signal, and names the log in a failure.
    pub(super) fn scan(
        &self,
        log: &LogEntry,
        request: &ScanRequest<'_>,
        take: Take<'_>,
    ) -> Result<Scanned, Failure> {
        self.stop.check()?;
        self.target.scan(log, request, take).map_err(|failure| self.in_log(log, failure))
    }

    /// If several logs may be read, names this one in a failure, and in the commands of its hint.
    pub(super) fn in_log(&self, log: &LogEntry, mut failure: Failure) -> Failure {
        if !self.args.merges() {
            return failure;
        }
        failure.message = format!("{}: {}", log.name, failure.message);
        self.context.of_log(&log.name).complete_hint(failure).field("log", log.name.as_str())
    }

    /// Notes the part of a gap that is among the `wanted` offsets. `consequence` ends the sentence.
    pub(super) fn report(
        &self,
        log: &LogEntry,
        gap: Gap,
        wanted: &Range<Offset>,
        consequence: &str,
    ) {
        let first = gap.offsets.start.max(wanted.start);
        let end = gap.offsets.end.min(wanted.end);
        let offsets = match end.since(first) {
            0 => return,
            1 => format!("offset {first} was"),
            _ => format!("offsets {first} to {} were", end.0 - 1),
        };
        self.has_skipped.set(self.has_skipped.get() || gap.damage.is_some());
        let why = gap.damage.map_or(DISCARDED.to_owned(), |damage| format!("skipped: {damage}"));
        let prefix = if self.args.merges() { format!("{}: ", log.name) } else { String::new() };
        self.context.note(&format!("{prefix}{offsets} {why}{consequence}"));
    }

    /// Counts a record that was asked for, but whose searched part couldn't be decoded.
    pub(super) fn count_undecoded(&self) {
        self.n_undecoded.set(self.n_undecoded.get() + 1);
    }

    /// Lets the search fail at its end. With `--follow` that may be far off, so there is a note at once.
    pub(super) fn miss(&self, what: String, hint: &'static str) {
        if self.args.follow {
            self.context.note(&format!("{what}; {hint}"));
        }
        self.missed.borrow_mut().push((what, hint));
    }

    /// Ends a read that has printed all that it could.
    pub(super) fn finish(self) -> Result<Exit, Failure> {
        self.decoders.iter().for_each(|decoder| decoder.finish());
        let mut missed = self.missed.into_inner();
        if self.n_undecoded.get() > 0 {
            let records = counted(self.n_undecoded.get(), "record");
            let hint = "without --grep and --key, `--decode --format json` shows the cause for each record";
            missed.push((format!("{records} couldn't be decoded"), hint));
        }

        let has_skipped = self.has_skipped.get();
        if missed.is_empty() {
            return Ok(if has_skipped { Exit::Damaged } else { Exit::Done });
        }
        let (causes, hints): (Vec<String>, Vec<&str>) = missed.into_iter().unzip();
        let message = format!("the search may have missed matches: {}", causes.join("; "));
        let failure = Failure::new(StableCode::IncompleteSearch, message).hint(hints.join("; "));
        Err(if has_skipped { failure.exit(Exit::Damaged) } else { failure })
    }
}

/// The log's new start, if a scan from `start` has failed because the log no longer has its first records.
pub(super) fn raised_start(failure: &Failure, start: Offset) -> Option<Offset> {
    let lowest = Offset(failure.fields.get("lowest")?.as_u64()?);
    (failure.code == StableCode::OffsetOutOfRange && lowest > start).then_some(lowest)
}
