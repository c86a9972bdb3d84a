//! `proglog truncate`: removes the oldest segments.

#[cfg(feature = "program")]
mod server;

use std::io::Write;

use clap::Args;
use serde::Serialize;

use crate::cli::parsing::local_time;
use crate::cli::parsing::server_args::ServerArgs;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{binary_bytes, counted, print_json};
use crate::cli::reporting::recovery_notes;
use crate::cli::system::{log_dir, named_log};
use crate::log::{Log, LogConfig, LogError, LogReader, Offset, SegmentInfo, held_before};
use crate::text::time::now_us;
use crate::text::time_point::TimePoint;
use crate::text::values::parse_bytes;

const DETAILS: &str = "\
Only whole segments are removed: one that holds a record at OFFSET or later stays as it is, so some
older records may stay, too. The next offset empties the log, and offsets continue. Records that a
holding cursor hasn't read stay.

With --server it needs `admin`, and `consume` for a time. PROGLOG_SERVER and the configuration file
count only if the directory holds no standalone log.

Examples:
  proglog truncate --before 100000 --dry-run
  proglog truncate --before @-30d
  proglog truncate --before @2026-11-01            local time
  proglog truncate --before @2026-11-01T00:00:00Z
  proglog --log orders truncate --before @-7d --server localhost:8400";

/// Remove the oldest segments
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(crate) struct TruncateArgs {
    /// Remove segments whose records are all before this offset or @TIME
    #[arg(long, env = "PROGLOG_BEFORE", value_name = "OFFSET|@TIME", value_parser = TruncatePoint::parse)]
    before: TruncatePoint,

    /// Let holding cursors keep at most this much
    #[arg(long, env = "PROGLOG_HOLD_BYTES", value_name = "SIZE", default_value = "10GiB")]
    #[arg(value_parser = parse_bytes)]
    hold_bytes: u64,

    /// Only show what would be removed
    #[arg(short = 'n', long)]
    dry_run: bool,

    #[command(flatten)]
    pub(crate) server: ServerArgs,
}

/// The value of `--before`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TruncatePoint {
    Offset(u64),
    Time(TimePoint),
}

impl TruncatePoint {
    fn parse(text: &str) -> Result<TruncatePoint, String> {
        match text.strip_prefix('@') {
            Some(time) => local_time::time_point(time).map(TruncatePoint::Time),
            None => text.parse().map(TruncatePoint::Offset).map_err(|_| {
                let is_time = local_time::time_point(text).is_ok();
                let example = if is_time { text } else { "-30d" };
                format!("`{text}` is neither an offset nor a time such as @{example}")
            }),
        }
    }

    fn resolve(
        self,
        at_time: impl Fn(u64) -> Result<Offset, LogError>,
    ) -> Result<Offset, LogError> {
        match self {
            TruncatePoint::Offset(offset) => Ok(Offset(offset)),
            TruncatePoint::Time(time) => at_time(time.to_micros(now_us())),
        }
    }
}

/// Removes segments, or shows which would be removed.
pub(crate) fn run(
    args: TruncateArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    if let TruncatePoint::Time(time) = args.before {
        local_time::note(context, [time]);
    }
    #[cfg(feature = "program")]
    if let Some(address) = &args.server.server {
        return server::truncate(address, &args, context, out);
    }
    let removed = if args.dry_run {
        let (log, before) = look(&args, context)?;
        Removal::predict(&log.segments(), unheld(&args, context, &log.segments(), before)?)
    } else {
        truncate(&args, context)?
    };
    if context.is_json() {
        print_json(out, &removed.document(args.dry_run))?;
    } else {
        writeln!(out, "{}", removed.sentence(args.dry_run))?;
        out.flush()?;
    }
    Ok(Exit::Done)
}

/// Opens the log for reading, and finds the offset that `--before` names, which has to be in the log.
fn look(args: &TruncateArgs, context: &Context) -> anyhow::Result<(LogReader, Offset)> {
    let log = LogReader::open(&context.dir)?;
    log_dir::check(&log, &context.dir)?;
    let before = args.before.resolve(|time| log.offset_at_time(time))?;
    check(before, log.lowest_offset(), log.next_offset())?;
    Ok((log, before))
}

/// Lowers `before` as far as cursors hold records.
fn unheld(
    args: &TruncateArgs,
    context: &Context,
    segments: &[SegmentInfo],
    before: Offset,
) -> Result<Offset, LogError> {
    let hold = named_log::find(context)?.1.hold();
    let held = held_before(segments, before, hold, args.hold_bytes);
    if let Some(hold) = hold.filter(|_| held < before) {
        context.note(&format!(
            "a cursor holds the records from offset {hold} on; `proglog cursors list` shows it"
        ));
    }
    Ok(held)
}

/// Adds a hint if a server has the log open, because then only that server can remove segments.
fn explain(error: LogError, before: Offset) -> anyhow::Error {
    let LogError::InUse { dir } = &error else { return error.into() };
    let message =
        format!("{} is in use by another writer, and only that can remove segments", dir.display());
    let hint = format!(
        "if that is a server, ask it: `proglog truncate --before {before} --server HOST:PORT`; if it is another \
         command, wait until it ends"
    );
    Failure { message, ..Failure::from(&error) }.hint(hint).into()
}

fn truncate(args: &TruncateArgs, context: &Context) -> anyhow::Result<Removal> {
    // Look first: opening for writing would create a log that doesn't exist.
    let (_, before) = look(args, context)?;
    let opened = named_log::open(context, &LogConfig::default());
    let (log, _lock) = opened.map_err(|error| explain(error, before))?;
    recovery_notes::print(context, log.recovery());
    let removed = truncate_log(&log, args, context);
    let closed = log.close();
    let removed = removed?;
    closed?;
    Ok(removed)
}

fn truncate_log(log: &Log, args: &TruncateArgs, context: &Context) -> Result<Removal, LogError> {
    let before = args.before.resolve(|time| log.offset_at_time(time))?;
    check(before, log.lowest_offset(), log.next_offset())?;
    let segments = log.segments();
    let lowest = log.trim(unheld(args, context, &segments, before)?)?;
    Ok(Removal::between(&segments, lowest))
}

/// Rejects an offset past the end of the log. It is probably a typing error, and would remove more than was meant.
fn check(before: Offset, lowest: Offset, next: Offset) -> Result<(), LogError> {
    if before > next {
        return Err(LogError::OutOfRange { offset: before, lowest, next });
    }
    Ok(())
}

/// What was removed, or would be.
#[derive(Debug, PartialEq, Eq)]
struct Removal {
    segments: u64,
    records: u64,
    bytes: u64,
    lowest: Offset,
}

impl Removal {
    /// What truncating before `before` removes.
    fn predict(segments: &[SegmentInfo], before: Offset) -> Removal {
        let lowest = segments
            .iter()
            .take_while(|segment| segment.next_offset <= before)
            .last()
            .map(|segment| segment.next_offset);
        let first = segments.first().map(|segment| segment.base_offset);
        Removal::between(segments, lowest.or(first).unwrap_or_default())
    }

    /// The segments that lie before the lowest offset.
    fn between(segments: &[SegmentInfo], lowest: Offset) -> Removal {
        let gone = segments.iter().take_while(|segment| segment.base_offset < lowest);
        let mut removed = Removal { segments: 0, records: 0, bytes: 0, lowest };
        for segment in gone {
            removed.segments += 1;
            removed.records += segment.next_offset.since(segment.base_offset);
            removed.bytes += segment.store_bytes + segment.index_bytes;
        }
        removed
    }

    fn sentence(&self, dry_run: bool) -> String {
        if self.segments == 0 {
            let lowest = self.lowest.0;
            return format!(
                "nothing to remove: no segment is wholly before it; the log starts at offset {lowest}"
            );
        }
        let (verb, starts) =
            if dry_run { ("would remove", "would start") } else { ("removed", "starts") };
        format!(
            "{verb} {}, {}, {}; the log {starts} at offset {}",
            counted(self.segments, "segment"),
            counted(self.records, "record"),
            binary_bytes(self.bytes),
            self.lowest.0
        )
    }

    const fn document(&self, dry_run: bool) -> TruncateDocument {
        TruncateDocument {
            dry_run,
            segments: self.segments,
            records: self.records,
            bytes: self.bytes,
            lowest_offset: self.lowest.0,
        }
    }
}

/// What was removed, as JSON.
#[derive(Serialize)]
struct TruncateDocument {
    dry_run: bool,
    segments: u64,
    records: u64,
    bytes: u64,
    lowest_offset: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn segments() -> Vec<SegmentInfo> {
        let segment = |base: u64, next: u64| SegmentInfo {
            base_offset: Offset(base),
            next_offset: Offset(next),
            store_bytes: 100,
            index_bytes: 12,
        };
        vec![segment(10, 20), segment(20, 30), segment(30, 35)]
    }

    #[test]
    fn only_segments_wholly_before_it_go() {
        for (before, lowest, n_segments) in [
            (0, 10, 0),
            (10, 10, 0),
            (19, 10, 0),
            (20, 20, 1),
            (29, 20, 1),
            (30, 30, 2),
            (34, 30, 2),
        ] {
            let removed = Removal::predict(&segments(), Offset(before));
            assert_eq!((removed.lowest.0, removed.segments), (lowest, n_segments), "{before}");
            assert_eq!(removed.bytes, 112 * n_segments);
            assert_eq!(removed.records, 10 * n_segments);
        }
        assert_eq!(Removal::predict(&segments(), Offset(35)).records, 25);
        assert_eq!(Removal::predict(&[], Offset(0)).segments, 0);
    }

    #[test]
    fn sentences_say_how_much() {
        let removed = Removal::predict(&segments(), Offset(30));
        assert_eq!(
            removed.sentence(true),
            "would remove 2 segments, 20 records, 224 B; the log would start at offset 30"
        );
        assert_eq!(
            removed.sentence(false),
            "removed 2 segments, 20 records, 224 B; the log starts at offset 30"
        );
    }

    #[test]
    fn before_is_an_offset_or_a_time() {
        assert_eq!(TruncatePoint::parse("5"), Ok(TruncatePoint::Offset(5)));
        assert!(matches!(TruncatePoint::parse("@-30d"), Ok(TruncatePoint::Time(_))));
        assert!(matches!(
            TruncatePoint::parse("@2026-12-19"),
            Ok(TruncatePoint::Time(TimePoint::InZone(_)))
        ));
        assert!(TruncatePoint::parse("-5").is_err());
        assert!(
            TruncatePoint::parse("2026-12-19").expect_err("no @").ends_with("such as @2026-12-19")
        );
        assert!(TruncatePoint::parse("@soon").is_err());
    }
}
