//! The flags and help of `read`.

use std::ffi::OsString;

use clap::Args;

use super::decoding::DecodeArgs;
use super::filter_args::FilterArgs;
use crate::cli::parsing::local_time;
use crate::cli::parsing::partition_args::PartitionArgs;
use crate::cli::parsing::server_args::ServerArgs;
use crate::cli::parsing::typed_flags::TypedFlags;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::log::{Cursor, GroupChange, LogChoice, LogName};
use crate::records::time_span::TimeSpan;
use crate::text::format::RecordFormat;
use crate::text::offset_spec::OffsetSpec;
use crate::text::read_range::SpanEnd;
use crate::text::time::{display_time, now_us};
use crate::text::time_limit::TimeLimit;
use crate::text::time_of_day::TimeOfDay;
use crate::text::time_point::TimePoint;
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
  %n             the name of the log
  \\n \\t \\r \\0    a line end and other characters; \\\\ and %% stand for themselves
The delimiter follows each record, unless the format is `raw`, or a template that ends in \\n, \\0 or \\c.

Examples:
  proglog read --offset 10:20 --format json
  proglog read --grep ERROR --tail 10 --follow
  proglog read --since 22:00 --until 02:00 --format '%l %v'
  proglog read --grep ERROR -A 20 --tail 3
  proglog read --log web --log db --since 1h --format '%n %v'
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
and --tail count matches. A cursor moves past the other records, too. A search that couldn't look at some
records prints its matches, and then exits with 1.

-A, -B and -C print context as grep does. Context stays with its match up to the next match, and
`value` and templates print -- between records that aren't neighbours.

With --latest, filters select among the newest records, so they never return an older value. --follow then
goes on with every record that is appended.

With --decode, `value`, %v and %k print the JSON, `json` has both it and the stored bytes, and all other
formats use the stored bytes. --grep searches the JSON. --key matches the JSON, a string without its quotes,
or the stored bytes. --latest compares the stored bytes of keys.

With --topic the records of all partitions are merged by time, and JSON has their `partition`. Offsets in
numbers and cursors belong to one partition, so they need --partition. Several --log are merged in the same
way, and JSON has their `log`.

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

    /// A named log, or a topic's partition such as orders~0; repeat it to merge several logs by time [default: the
    /// default log, @default]
    // This takes the place of the global flag, which gets the first value.
    #[arg(id = "log", long = "log", env = "PROGLOG_LOG", value_name = "NAME", value_parser = LogChoice::parse)]
    log_choices: Vec<LogChoice>,

    /// Print only each key's newest record, unless it deletes the key; records without a key count as one key
    #[arg(long)]
    pub(super) latest: bool,

    /// Stop after this many records
    #[arg(short = 'n', long, env = "PROGLOG_COUNT", value_name = "N")]
    pub(super) count: Option<u64>,

    #[command(flatten)]
    pub(super) filter: FilterArgs,

    /// Wait for more records at the end; with --until, until that time has passed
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

    /// With --cursor or --group: a command that gets the records as its input; they are committed only if it exits
    /// with 0
    #[arg(last = true, value_name = "COMMAND")]
    pub(super) command: Vec<OsString>,

    // The heading of a group holds for all later flags without one of their own, so these groups come last.
    #[command(flatten)]
    pub(super) decoding: DecodeArgs,

    /// Read all partitions of this topic, merged by time
    #[arg(short, long, env = "PROGLOG_TOPIC", value_name = "NAME")]
    #[arg(value_parser = LogName::parse_topic, help_heading = "Topics")]
    pub(crate) topic: Option<LogName>,

    #[command(flatten, next_help_heading = "Topics")]
    pub(crate) partition: PartitionArgs,

    #[command(flatten, next_help_heading = "Reading from a server")]
    pub(crate) server: ServerArgs,

    /// The logs that are read, unless a topic is.
    #[arg(skip)]
    pub(super) logs: Vec<LogName>,

    #[arg(skip)]
    pub(crate) typed: TypedFlags,
}

impl ReadArgs {
    /// The values of `--log`, if it is repeated after the word `read`. Otherwise the context has the log.
    pub(crate) fn repeated_logs(&self) -> &[LogChoice] {
        if self.typed.has("--log") && self.log_choices.len() > 1 { &self.log_choices } else { &[] }
    }

    /// Derives the logs, the range, the filters and the format from the flags.
    pub(super) fn complete(&mut self, context: &Context) -> Result<(), Failure> {
        let mut logs = Vec::from_iter(self.topic.is_none().then(|| context.log.clone()));
        for choice in self.repeated_logs() {
            if !logs.contains(&choice.log) {
                logs.push(choice.log.clone());
            }
        }
        self.logs = logs;
        if context.is_json() {
            self.format.get_or_insert(RecordFormat::Json);
        }

        // The flags for a range override an offset from the environment or the configuration file.
        if self.range.is_given() {
            let offset = if self.typed.has("--offset") { self.offset } else { OffsetSpec::Start };
            self.offset = self.range.narrow(offset, self.cursor.is_some(), self.follow)?;
        }
        // Each partition and the filter have to mean the same moments.
        let now_us = now_us();
        self.offset = self.offset.fixed_at(now_us);
        let span = if self.commits() { TimeSpan::default() } else { self.offset.span(now_us) };
        self.filter.compile(span, self.decoding.is_wanted())
    }

    /// Rejects the flags that don't fit each other. `log` is the command's log.
    pub(super) fn check(&self, log: &LogName) -> Result<(), Failure> {
        self.check_format()?;
        let usage = |message: &str, hint: &str| Err(Failure::usage(message).hint(hint));
        let has_range = self.range.is_given() || self.offset != OffsetSpec::Start;
        if self.latest && (self.commits() || has_range) {
            let hint = "leave out --offset, --since, --until, --tail, --cursor and --group; `--last` prints the newest \
                        record";
            return usage("--latest reads the whole log", hint);
        }
        if self.filter.context().is_some() && (self.commits() || self.latest) {
            return usage(
                "a cursor, a group and --latest print no context",
                "leave out -A, -B and -C, or search with --since or --tail",
            );
        }

        let has_numbers = matches!(self.offset, OffsetSpec::From(_) | OffsetSpec::Range { .. });
        if self.logs.len() > 1 && (self.commits() || has_numbers) {
            return usage(
                "each log has its own offsets and cursors",
                "name one --log; for several, use --tail N, --since, or --offset with start, end, -N or @TIME",
            );
        }
        self.check_commits(log)?;
        if self.topic.is_some() && has_numbers {
            return usage(
                "each partition of a topic has its own offsets",
                "use --tail N, --since, or --offset with start, end, -N or @TIME; or read one partition, as with \
                 --partition 0",
            );
        }
        Ok(())
    }

    fn check_commits(&self, log: &LogName) -> Result<(), Failure> {
        let usage = |message: &str, hint: &str| Err(Failure::usage(message).hint(hint));
        match (&self.group, &self.cursor, &self.topic) {
            (Some(_), Some(_), _) => {
                usage("--cursor and --group both say where to start", "leave one out")
            }
            (Some(_), None, _) if self.range.n_last().is_some() => usage(
                "--tail would make a group skip records",
                "leave out --group; `--offset -N` starts a new group at the newest N records",
            ),
            (Some(_), None, None) if self.partition.number.is_some() => usage(
                "--group reads all partitions of a topic",
                "leave out --partition, or use --cursor",
            ),
            (Some(_), None, None) if !log.is_default() => usage(
                "--group needs a topic",
                &format!("use `--topic {}` in place of --log, or use --cursor", log.topic()),
            ),
            (Some(_), None, None) => {
                usage("--group needs a topic", "add --topic NAME; for one log, use --cursor")
            }
            (None, Some(_), Some(_)) => usage(
                "a cursor belongs to one log, not to a topic",
                "read one partition, as with --partition 0, or use --group instead of --cursor",
            ),
            (None, None, _) if !self.command.is_empty() => usage(
                "a command after `--` needs a cursor or a group",
                "name one with --cursor or --group, or use a pipe",
            ),
            (None, None, _) if self.batch_records.is_some() => usage(
                "--batch-records needs a cursor or a group",
                "name one with --cursor or --group, or use --count",
            ),
            _ => Ok(()),
        }
    }

    fn check_format(&self) -> Result<(), Failure> {
        let is_of_topic = self.topic.is_some() || self.partition.number.is_some();
        if self.format().has_position() && self.server.server.is_some() && !is_of_topic {
            let message = "%p is a position in a file, which a server doesn't report";
            return Err(Failure::usage(message).hint("read the server's directory instead"));
        }

        // With `--format raw`, `--chomp` would remove the last byte of a value.
        let flag = match self {
            _ if self.format().has_delimiter() => return Ok(()),
            ReadArgs { delimiter: Some(_), .. } => "--delimiter",
            ReadArgs { chomp: true, .. } => "--chomp",
            _ => return Ok(()),
        };
        let message = "is for formats that end a record with a delimiter: not json, not raw";
        Err(Failure::usage(format!("{flag} {message}")))
    }

    pub(super) fn format(&self) -> &RecordFormat {
        self.format.as_ref().unwrap_or(&RecordFormat::Value)
    }

    pub(super) fn delimiter(&self) -> u8 {
        self.delimiter.unwrap_or(b'\n')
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

    /// Whether the read may have several logs.
    pub(super) const fn merges(&self) -> bool {
        self.topic.is_some() || self.logs.len() > 1
    }

    /// What `--offset` means for a cursor or a group that exists.
    pub(super) const fn offset_without_start(&self) -> OffsetSpec {
        match self.offset {
            OffsetSpec::Range { to, .. } => OffsetSpec::Range { from: None, to },
            OffsetSpec::Times { to, .. } => OffsetSpec::Times { from: None, to },
            _ => OffsetSpec::Start,
        }
    }

    /// The time at which the range starts, in Unix microseconds.
    pub(super) fn start_time_us(&self) -> Option<u64> {
        self.offset.span(now_us()).since_us
    }

    /// The time at which the range ends, in Unix microseconds.
    pub(super) fn end_time_us(&self) -> Option<u64> {
        self.offset.span(now_us()).until_us
    }
}

// The flags of `read` that narrow its range: `--since`, `--until` and `--tail`. They describe one search, so they have
// no environment variables.

#[derive(Args, Clone, Debug)]
pub(super) struct RangeArgs {
    /// Only records from this time on
    ///
    /// A record counts by its own time, even if it came late and is stored under a later one. For a cursor or a group,
    /// a time is a position in the log.
    ///
    /// A time is a date (2026-12-19, '2026-12-19 22:00', RFC 3339), a Unix time, today, yesterday, or how long ago
    /// (90s, 1h30m, 2d). Here and in --until it may also be a time of day: 22:00 or 22:00:30 for the latest that has
    /// passed, 'today 22:00' or 'yesterday 22:00'. Without a zone, it is local time.
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = since)]
    since: Option<TimeLimit>,

    /// Only records before this time; a time of day is the first that follows --since, or with --follow the next one
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = until)]
    until: Option<TimeLimit>,

    /// Print only the last N matches, the oldest first; with --cursor, the same as --offset -N [default: 10]
    #[arg(long, value_name = "N", num_args = 0..=1, default_missing_value = "10")]
    #[arg(allow_negative_numbers = true, value_parser = tail)]
    tail: Option<TailLength>,

    /// Like --tail [default: 1]
    #[arg(long, value_name = "N", num_args = 0..=1, default_missing_value = "1")]
    #[arg(allow_negative_numbers = true, value_parser = tail, conflicts_with = "tail")]
    last: Option<TailLength>,
}

/// The value of `--tail`.
#[derive(Clone, Copy, Debug)]
enum TailLength {
    Last(u64),
    /// `+N` starts with the Nth record, as for `tail`.
    From(u64),
}

fn since(text: &str) -> Result<TimeLimit, String> {
    TimeLimit::since(text, local_time::zone)
}

fn until(text: &str) -> Result<TimeLimit, String> {
    TimeLimit::until(text, local_time::zone)
}

fn tail(text: &str) -> Result<TailLength, String> {
    let number = text.strip_prefix('-').unwrap_or(text).parse::<u64>();
    let number = number.map_err(|_| "use a number of records, such as 10".to_owned())?;
    Ok(if text.starts_with('+') {
        TailLength::From(number.saturating_sub(1))
    } else {
        TailLength::Last(number)
    })
}

impl RangeArgs {
    pub(super) const fn is_given(&self) -> bool {
        self.since.is_some() || self.until.is_some() || self.tail.is_some() || self.last.is_some()
    }

    /// The number of matches that `--tail` asks for.
    pub(super) fn n_last(&self) -> Option<u64> {
        match self.tail.or(self.last)? {
            TailLength::Last(n_records) => Some(n_records),
            TailLength::From(_) => None,
        }
    }

    /// The range that the flags leave of `offset`. A cursor skips nothing, so for it `--tail N` is `--offset -N`.
    pub(super) fn narrow(
        &self,
        offset: OffsetSpec,
        has_cursor: bool,
        follows: bool,
    ) -> Result<OffsetSpec, Failure> {
        let now_us = now_us();
        let mut spec = offset;
        if let Some(since) = self.since {
            let times = since.to_spec(|time| {
                moment(time, now_us, None)
                    .map(|from| OffsetSpec::Times { from: Some(from), to: None })
            })?;
            spec = join(spec, times, "--since")?;
        }
        if let Some(until) = self.until {
            // With `--follow`, a time of day that has passed would end the read at once.
            let start_us = spec.times(now_us).first().copied().or(follows.then_some(now_us));
            let times = until.to_spec(|time| {
                moment(time, now_us, start_us)
                    .map(|to| OffsetSpec::Times { from: None, to: Some(to) })
            })?;
            spec = join(spec, times, "--until")?;
        }

        match self.tail.or(self.last) {
            Some(TailLength::From(offset)) => join(spec, OffsetSpec::From(offset), "--tail"),
            Some(TailLength::Last(n_records)) if has_cursor => {
                join(spec, OffsetSpec::Newest(n_records), "--tail with a cursor")
            }
            _ => Ok(spec),
        }
    }
}

/// The moment that a time of day means in the local zone.
fn moment(time: TimeOfDay, now_us: u64, start_us: Option<u64>) -> Result<TimePoint, Failure> {
    local_time::zone().and_then(|zone| time.moment(&zone, now_us, start_us)).map_err(Failure::usage)
}

/// Adds what a flag says to a range. Two parts fit together only as the two ends of a span of time.
fn join(range: OffsetSpec, added: OffsetSpec, flag: &str) -> Result<OffsetSpec, Failure> {
    use OffsetSpec::{Start, Times};

    match (range, added) {
        (Start, _) => Ok(added),
        (Times { from: Some(from), to: None }, Times { from: None, to: Some(to) })
        | (Times { from: None, to: Some(to) }, Times { from: Some(from), to: None }) => {
            if to.is_before(from) {
                let [from, to] = [from, to].map(|time| display_time(time.to_micros(now_us())));
                let message = format!("the range ends at {to}, before it starts at {from}");
                return Err(Failure::usage(message).hint("--since needs the earlier time"));
            }
            Ok(Times { from: Some(from), to: Some(to) })
        }
        _ => Err(Failure::usage(format!("{flag} doesn't fit the range that another flag gives")).hint(
            "give the range either with --offset, or with --since and --until; without a cursor, `--tail 10` prints \
             the last 10 records of either",
        )),
    }
}

// Notes about typed flags of `read` that have no effect, or not the one that users of grep or kcat expect.

/// The flags that only change how decoded records look.
const DECODING_FLAGS: [&str; 3] = ["--decode", "--print-defaults", "--debezium-types"];

/// Reports the flags that other flags make useless.
pub(super) fn note(args: &ReadArgs, context: &Context) {
    let typed = &args.typed;
    if typed.has("--verbose") && typed.has("--grep") && !typed.has("--invert-match") {
        context
            .note("-v means --verbose, so the matches are printed; --invert-match leaves them out");
    }

    if matches!(&args.format, Some(RecordFormat::Template(it)) if it.has_size_without_value()) {
        context.note("%s prints the size of the value, unlike in kcat; %v prints the value itself");
    }
    match &args.format {
        Some(RecordFormat::Raw | RecordFormat::Hex | RecordFormat::Base64)
            if args.filter.decoded().is_none() =>
        {
            let when = "with this --format, which prints the stored bytes";
            typed.note_no_effect(&DECODING_FLAGS, when, context);
        }
        Some(RecordFormat::Template(template)) if !template.adds_delimiter() && !args.chomp => {
            let when = r"with a template that ends in \n, \0 or \c";
            typed.note_no_effect(&["--delimiter"], when, context);
        }
        _ => {}
    }
}

/// Reports a start in `--offset` that stored offsets override. `owner` has them, and `command` moves them.
pub(super) fn note_overridden_start(
    args: &ReadArgs,
    owner: &str,
    command: &str,
    context: &Context,
) {
    let subject = match args.offset {
        OffsetSpec::Range { from: None, .. } | OffsetSpec::Times { from: None, .. } => return,
        _ if args.typed.has("--since") => "",
        OffsetSpec::Range { to: Some(_), .. } | OffsetSpec::Times { to: Some(_), .. } => {
            "the start of "
        }
        _ => "",
    };
    let when = format!("here, since {owner} goes on where it has stopped; `{command}` moves it");
    if let Some(note) = args.typed.no_effect(&["--offset", "--since", "--tail", "--last"], &when) {
        context.note(&format!("{subject}{note}"));
    }
}
