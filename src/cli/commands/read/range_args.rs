//! The flags of `read` that narrow its range: `--since`, `--until` and `--tail`. They describe one search, so they have
//! no environment variables.

use clap::Args;

use crate::cli::parsing::local_time;
use crate::cli::reporting::failure::Failure;
use crate::text::offset_spec::OffsetSpec;
use crate::text::time::{display_time, now_us};
use crate::text::time_limit::TimeLimit;
use crate::text::time_of_day::TimeOfDay;
use crate::text::time_point::TimePoint;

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
    tail: Option<Tail>,

    /// Like --tail [default: 1]
    #[arg(long, value_name = "N", num_args = 0..=1, default_missing_value = "1")]
    #[arg(allow_negative_numbers = true, value_parser = tail, conflicts_with = "tail")]
    last: Option<Tail>,
}

/// The value of `--tail`.
#[derive(Clone, Copy, Debug)]
enum Tail {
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

fn tail(text: &str) -> Result<Tail, String> {
    let number = text.strip_prefix('-').unwrap_or(text).parse::<u64>();
    let number = number.map_err(|_| "use a number of records, such as 10".to_owned())?;
    Ok(if text.starts_with('+') {
        Tail::From(number.saturating_sub(1))
    } else {
        Tail::Last(number)
    })
}

impl RangeArgs {
    /// Whether any of the flags is given.
    pub(super) const fn is_given(&self) -> bool {
        self.since.is_some() || self.until.is_some() || self.tail.is_some() || self.last.is_some()
    }

    /// The number of matches that `--tail` asks for.
    pub(super) fn n_last(&self) -> Option<u64> {
        match self.tail.or(self.last)? {
            Tail::Last(n_records) => Some(n_records),
            Tail::From(_) => None,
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
            Some(Tail::From(offset)) => join(spec, OffsetSpec::From(offset), "--tail"),
            Some(Tail::Last(n_records)) if has_cursor => {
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
