//! The flags and help of `read`.

use std::ffi::OsString;
use std::sync::Arc;

use clap::Args;

use super::decoding::{DecodeArgs, Decoder};
use super::filter_args::FilterArgs;
use super::range_args::RangeArgs;
use crate::cli::parsing::local_time;
use crate::cli::parsing::partition_args::PartitionArgs;
use crate::cli::parsing::server_args::ServerArgs;
use crate::cli::parsing::typed_flags::TypedFlags;
use crate::cli::reporting::failure::Failure;
use crate::log::{Cursor, GroupChange, LogName};
use crate::text::format::RecordFormat;
use crate::text::offset_spec::OffsetSpec;
use crate::text::read_range::SpanEnd;
use crate::text::time::now_us;
use crate::text::values::{parse_delimiter, parse_positive};

const DETAILS: &str = "\
Offsets:
  start          the first record still kept (the default)
  end            after the newest record; for --follow
  N              from offset N on; nothing yet, if N is the next offset
  -N             the newest N records; an offset without a record counts, too
  A:B            from A up to, not including, B; also A: and :B
  @TIME          from that time on: any time of --since, except a time of day
  @TIME:TIME     from one time up to, not including, another

A format with a percent sign is a template:
  %v %b          the value; the same in base64
  %k %h          the key; the headers as name:value,...
  %o %s          the offset; the size
  %t %l %T       the own time in UTC; the same in local time; the stored time in microseconds
  %p             the position in the segment's store; with --topic, the partition
  \\n \\t \\r \\0    a line end and other characters; \\\\ and %% stand for themselves
The delimiter follows each record, unless the format is `raw`, or a template that ends in \\n, \\0 or \\c.

Examples:
  proglog read --offset 10:20 --format json
  proglog read --grep ERROR --tail 10 --follow
  proglog read --since 22:00 --until 02:00 --format '%l %v'
  proglog read --since 1h | grep -C 3 ERROR
  proglog read --grep ERROR --format %o | wc -l
  proglog read --key order-7 --grep refund -i
  proglog read --topic orders --key order-7 --format '%p %o %v'
  proglog read -t orders -p 2 --offset 100:110
  proglog read --topic orders --decode --grep 4711
  proglog read --log prices --latest --format '%k %v'
  proglog read --chomp > lines              gives back a file whose last line had no end
  proglog read -n 1 --format raw > photo.jpg
  proglog read --follow --server localhost:8400
  proglog read --cursor backup >> lines     only what is new since the last time
  proglog read --cursor mailer -- ./send    the cursor moves only if ./send succeeds
  proglog read --topic orders --group mailer

Filters select among the records of --offset, --since and --until, and all of them have to match. --count
and --tail count matches. A cursor moves past the other records, too.

With --latest, filters select among the newest records, so they never return an older value. --follow then
goes on with every record that is appended.

With --decode, `value`, %v and %k print the JSON, `json` has both it and the stored bytes, and all other
formats use the stored bytes. --grep searches the JSON. --key matches the JSON, a string without its quotes,
or the stored bytes. --latest compares the stored bytes of keys.

With --topic the records of all partitions are merged by time, and JSON has their `partition`. Offsets in
numbers and cursors belong to one partition, so they need --partition.

With --cursor or --group, the start of --offset counts only the first time. After a crash records may come again,
but none is skipped. A pipe hides the failure of its reader, so let proglog run a COMMAND instead. It
isn't run if nothing is new, and with --follow it is run each time that there are new records. A COMMAND
that exits with 0 has consumed its input, even without reading it. If proglog dies, COMMAND is ended.";

/// Print records from an offset on
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(crate) struct ReadArgs {
    /// What to read: start, end, N, -N, A:B, A:, :B, @TIME, @TIME:TIME
    #[arg(short, long, env = "PROGLOG_OFFSET", value_name = "OFFSET", default_value = "start")]
    #[arg(allow_hyphen_values = true, value_parser = local_time::offset_spec)]
    pub(super) offset: OffsetSpec,

    #[command(flatten)]
    pub(super) range: RangeArgs,

    /// Read all partitions of this topic, merged by time
    #[arg(short, long, env = "PROGLOG_TOPIC", value_name = "NAME")]
    #[arg(value_parser = LogName::parse_topic)]
    pub(crate) topic: Option<LogName>,

    #[command(flatten)]
    pub(crate) partition: PartitionArgs,

    /// Print only each key's newest record, unless it deletes the key; records without a key count as one key
    #[arg(long)]
    pub(super) latest: bool,

    /// Stop after this many records
    #[arg(short = 'n', long, env = "PROGLOG_COUNT", value_name = "N")]
    pub(super) count: Option<u64>,

    #[command(flatten)]
    pub(super) filter: FilterArgs,

    /// Wait for more records at the end
    #[arg(short, long)]
    pub(super) follow: bool,

    /// value, json, base64, hex, raw, or a template such as '%o %v' [default: value, or json with --output json]
    #[arg(long, env = "PROGLOG_FORMAT", value_name = "FORMAT", value_parser = RecordFormat::parse)]
    #[arg(help_heading = "Output")]
    pub(super) format: Option<RecordFormat>,

    /// The byte that ends a record: a character, \n, \t, \0 or 0x1F [default: \n]
    #[arg(long, env = "PROGLOG_DELIMITER", value_name = "BYTE", value_parser = parse_delimiter)]
    #[arg(help_heading = "Output")]
    pub(super) delimiter: Option<u8>,

    /// Print no delimiter after the last record
    #[arg(long, conflicts_with = "follow")]
    #[arg(help_heading = "Output")]
    pub(super) chomp: bool,

    /// Skip damaged records, and report which are missing; exits with 3 if any were skipped
    #[arg(long)]
    pub(super) skip_corrupt: bool,

    /// Start at this cursor, and move it past the printed records; creates it if need be
    #[arg(long, env = "PROGLOG_CURSOR", value_name = "NAME", value_parser = Cursor::parse_name)]
    #[arg(help_heading = "Continuing where the last read ended")]
    pub(super) cursor: Option<String>,

    /// With --topic: start at this consumer group's offsets, and commit the printed records; creates the group if need
    /// be, and fails while it has members
    #[arg(long, value_name = "NAME", value_parser = GroupChange::parse_name)]
    #[arg(help_heading = "Continuing where the last read ended")]
    pub(super) group: Option<String>,

    /// With --cursor or --group: commit after at most N records, and run COMMAND for each batch [default: whenever the
    /// end is reached]
    #[arg(long, value_name = "N", value_parser = parse_positive)]
    #[arg(help_heading = "Continuing where the last read ended")]
    pub(super) batch_records: Option<u64>,

    /// With --cursor or --group: a command that gets the records as its input; they are committed only if it exits with 0
    #[arg(last = true, value_name = "COMMAND")]
    pub(super) command: Vec<OsString>,

    // A heading in the help holds for all arguments after it, so these two groups come last.
    #[command(flatten, next_help_heading = "Reading from a server")]
    pub(crate) server: ServerArgs,

    #[command(flatten)]
    pub(super) decoding: DecodeArgs,

    #[arg(skip)]
    pub(super) decoder: Option<Arc<Decoder>>,

    #[arg(skip)]
    pub(crate) typed: TypedFlags,
}

impl ReadArgs {
    /// Makes `offset` the range of all flags. They override an offset from the environment or the configuration file.
    pub(super) fn narrow_offset(&mut self) -> Result<(), Failure> {
        if self.range.is_given() {
            let offset = if self.typed.has("--offset") { self.offset } else { OffsetSpec::Start };
            self.offset = self.range.narrow(offset, self.cursor.is_some())?;
        }
        if self.span_end() == SpanEnd::Search {
            // The range and the filter have to mean the same moments.
            let now_us = now_us();
            self.offset = self.offset.fixed_at(now_us);
            self.filter.set_span(self.offset.span(now_us));
        }
        Ok(())
    }

    /// A cursor and a group skip nothing, so for them a time is a position. Other reads search by own time.
    pub(super) const fn span_end(&self) -> SpanEnd {
        if self.commits() { SpanEnd::Position } else { SpanEnd::Search }
    }

    /// Whether the read needs no cursor and ends by itself, so that it can do without the catalog.
    pub(crate) const fn only_prints(&self) -> bool {
        !self.commits() && !self.follow
    }

    /// Whether the read begins at stored offsets, and moves them.
    pub(super) const fn commits(&self) -> bool {
        self.cursor.is_some() || self.group.is_some()
    }

    /// Whether records are filtered after a scan has returned them, so that the scan can't count the matches.
    pub(super) fn filters_decoded(&self) -> bool {
        self.decoder.as_ref().is_some_and(|decoder| decoder.has_filter())
    }

    /// Whether the command ends at an open transaction, instead of waiting for it.
    pub(super) const fn ends_at_stable_offset(&self) -> bool {
        !self.follow || matches!(self.offset, OffsetSpec::Times { to: Some(_), .. })
    }
}
