//! `proglog top`: watches a server or a directory. On a terminal it redraws the screen, elsewhere it prints
//! one line per sample.

mod directory;
mod draw;
mod http;
mod latency;
mod lines;
mod logs;
mod rates;
mod sample;
mod sampler;
mod scrape;
mod source;
mod terminal;
mod units;
mod view;

use std::io::{self, IsTerminal, Write};
use std::time::Duration;

use clap::Args;

use self::source::{SampleSource, WatchTarget};
use self::view::View;
use crate::cli::parsing::log_target::LogTarget;
use crate::cli::parsing::partition_args::PartitionArgs;
use crate::cli::parsing::server_args::{AuthArgs, parse_servers};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::suggestions::Scope;
use crate::cli::system::signals::stop_flag;
use crate::error::StableCode;
use crate::log::LogName;
use crate::text::time::parse_duration;
use crate::text::values::parse_positive;

const DETAILS: &str = "\
On a terminal it fills the screen; q, Esc or Ctrl-C ends it. Elsewhere, or with --count or --output json,
it prints one line per update. NO_COLOR turns colors off.

Rates and latencies are those since the last update; p50 and p99 are estimates from the buckets of the
server's histograms. A dash stands for an unknown value: a directory shows no reads and latencies, and a
server shows them only over HTTP.

If a server goes away, that is shown, and it is retried until it is back. Of several, as in
--http a:8080,b:8080, one is watched that can be reached, and named. With an ACL, --http
needs permission for `metrics`, and for `consume` to show the committed offset and why appends are
rejected.

Without --topic or --log, the rates cover all logs, the busiest topics are listed, and the state, the offsets
and the size are those of the default log. With an ACL, --server counts only the logs that you may see.
A topic has no offsets; --partition shows those of one partition. Latencies are always the whole server's.

A directory may be in use by a writer. Nothing is written to it, and no lock is held.

Examples:
  proglog top
  proglog top --http localhost:8080
  proglog top --http localhost:8080 --topic orders
  proglog top --http log.example:8080 --tls-ca ca.pem --token-file token --interval 5s
  proglog top --http localhost:8080 --output json | jq .append_records_per_s
  proglog top --count 2";

/// Watch rates, latencies, offsets and disk of a server or a directory
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(crate) struct TopArgs {
    /// Watch the server at this address over HTTP, which shows everything
    #[arg(long, env = "PROGLOG_HTTP", value_name = "HOST:PORT")]
    http: Option<String>,

    /// Watch the server at this address over gRPC, which shows offsets, segments and appends
    #[arg(long, env = "PROGLOG_SERVER", value_name = "HOST:PORT", value_parser = parse_servers)]
    server: Option<String>,

    /// Watch all partitions of this topic
    #[arg(short, long, value_name = "NAME", value_parser = LogName::parse_topic)]
    pub(crate) topic: Option<LogName>,

    #[command(flatten)]
    pub(crate) partition: PartitionArgs,

    /// Time between two updates
    #[arg(long, env = "PROGLOG_INTERVAL", value_name = "DURATION", default_value = "1s")]
    #[arg(value_parser = parse_interval)]
    interval: Duration,

    /// Print this many lines, then end
    #[arg(short = 'n', long, env = "PROGLOG_COUNT", value_name = "N", value_parser = parse_positive)]
    count: Option<u64>,

    #[command(flatten)]
    auth: AuthArgs,
}

/// The shortest interval. A shorter one would put load on what is watched.
const MIN_INTERVAL: Duration = Duration::from_millis(100);

fn parse_interval(text: &str) -> Result<Duration, String> {
    let interval = parse_duration(text)?;
    if interval < MIN_INTERVAL {
        return Err(format!("has to be at least {MIN_INTERVAL:?}"));
    }
    Ok(interval)
}

impl TopArgs {
    /// Removes the servers other than `target`.
    pub(crate) fn choose(&mut self, target: LogTarget) {
        if matches!(target, LogTarget::Directory | LogTarget::Server) {
            self.http = None;
        }
        if matches!(target, LogTarget::Directory | LogTarget::Http) {
            self.server = None;
        }
    }

    pub(crate) const fn is_of_directory(&self) -> bool {
        self.http.is_none() && self.server.is_none()
    }

    fn watch_target(&self, context: &Context) -> WatchTarget {
        match (&self.http, &self.server) {
            (Some(address), _) => WatchTarget::Http(address.clone()),
            (None, Some(address)) => WatchTarget::Grpc(address.clone()),
            (None, None) => WatchTarget::Directory(context.dir.clone()),
        }
    }
}

/// Watches until `--count` lines are printed, the reader of standard output is gone, or the user stops it.
pub(crate) fn run(args: TopArgs, context: &Context, out: &mut impl Write) -> anyhow::Result<Exit> {
    let target = args.watch_target(context);
    if !args.is_of_directory() {
        SampleSource::check_one_partition(&target, context, &args.auth)?;
    }
    let mut source = SampleSource::open(&target, context, &args.auth)?;
    let first = source.sample();
    let mut view = View::new(target, context.scope.clone(), args.interval);
    // If the first sample fails, that is an error, unless the server is just starting. Later failures are shown, since
    // the server may come back.
    view.take(match first {
        Err(failure)
            if ![StableCode::Starting, StableCode::AccessUnconfirmed].contains(&failure.code) =>
        {
            return Err(failure.into());
        }
        first => first,
    });

    let has_named_logs = context.scope == Scope::Unnamed && source.counts.n_logs() > 1;
    let stopping = stop_flag()?;
    let samples = sampler::start(source, args.interval)?;
    let is_dumb = std::env::var_os("TERM").is_none_or(|term| term == "dumb");
    let wants_lines = args.count.is_some() || context.is_json() || is_dumb;
    if wants_lines || !io::stdout().is_terminal() {
        if has_named_logs {
            context.note(
                "the rates cover all logs, but the offset and the size are the default log's",
            );
        }
        lines::run(&mut view, &samples, args.count, &stopping, context.is_json(), out)?;
    } else {
        terminal::run(&mut view, &samples, &stopping)?;
    }
    Ok(Exit::Done)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interval_is_not_too_short() {
        assert_eq!(parse_interval("100ms"), Ok(Duration::from_millis(100)));
        for bad in ["0s", "99ms", "-1s", "often"] {
            assert!(parse_interval(bad).is_err(), "{bad}");
        }
    }
}
