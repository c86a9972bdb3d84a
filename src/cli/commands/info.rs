//! `proglog info`: shows the state of a log without reading all of it.

#[cfg(feature = "program")]
mod server;

use std::io::{self, Write};
use std::path::Path;

use clap::Args;
use serde::Serialize;

use crate::cli::parsing::server_args::ServerArgs;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::output::{binary_bytes, counted, exact_bytes, print_json};
use crate::cli::system::log_dir;
use crate::log::{Checksums, LogReader, Recovery};
use crate::text::printable::printable;
use crate::text::time::display_time;

const DETAILS: &str = "\
Reads only the oldest and the newest record and the ends of each segment, so it is quick for a log of
any size. `proglog verify` reads everything.

Examples:
  proglog info
  proglog info --output json | jq .next_offset
  proglog info --server localhost:8400";

/// Show offsets, times, segments and state of a log
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(crate) struct InfoArgs {
    #[command(flatten)]
    pub(crate) server: ServerArgs,

    /// With --server: show a node's own offsets at once, also without a leader; they may be stale
    #[cfg(feature = "program")]
    #[arg(long)]
    allow_unconfirmed: bool,
}

/// Prints the state of the log.
pub(crate) fn run(args: InfoArgs, context: &Context, out: &mut impl Write) -> anyhow::Result<Exit> {
    let info = match args.server.server.clone() {
        #[cfg(feature = "program")]
        Some(address) if args.allow_unconfirmed => server::unconfirmed(&address, &args.server)?,
        #[cfg(feature = "program")]
        Some(address) => server::info(&address, &args.server)?,
        None => Info::of(&context.dir)?,
    };
    if context.is_json() {
        print_json(out, &info)?;
    } else {
        info.print(out)?;
    }
    Ok(Exit::Done)
}

/// The fields that are printed, in this order.
#[derive(Debug, Serialize)]
struct Info {
    #[serde(skip_serializing_if = "Option::is_none")]
    dir: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    server: Option<String>,
    lowest_offset: u64,
    next_offset: u64,
    records: u64,
    first_time: Option<String>,
    last_time: Option<String>,
    segments: u64,
    bytes: u64,
    /// `null` for an empty log.
    checksummed: Option<&'static str>,
    state: &'static str,
    damaged: u64,
    writer: bool,
    #[serde(flatten)]
    serving: Option<Serving>,
}

/// Fields that only a server has.
#[derive(Debug, Serialize)]
struct Serving {
    durability: &'static str,
    max_record_bytes: u64,
    /// The code of the failure for which appends are refused.
    refusal: Option<String>,
    /// Whether the offsets may be stale.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    unconfirmed: bool,
}

impl Info {
    fn of(dir: &Path) -> anyhow::Result<Info> {
        let log = LogReader::open(dir)?;
        log_dir::check(&log, dir)?;
        let (lowest, next) = (log.lowest_offset(), log.next_offset());
        let ends = log.ends()?;
        let recovery = log.recovery();
        Ok(Info {
            dir: Some(dir.display().to_string()),
            server: None,
            lowest_offset: lowest.0,
            next_offset: next.0,
            records: next.since(lowest),
            first_time: ends.first_timestamp_us.map(display_time),
            last_time: ends.last_timestamp_us.map(display_time),
            segments: log.segments().len() as u64,
            bytes: log.size_bytes(),
            checksummed: ends.checksums.map(Checksums::as_str),
            state: state(&recovery, log.has_writer()),
            damaged: recovery.damage.len() as u64 + recovery.damage_untold,
            writer: log.has_writer(),
            serving: None,
        })
    }

    fn print(&self, out: &mut impl Write) -> io::Result<()> {
        let none = || "-".to_owned();
        let place = match (&self.dir, &self.server) {
            (Some(dir), _) => ("directory", dir.clone()),
            (None, server) => ("server", server.clone().unwrap_or_default()),
        };
        let rows = [
            place,
            ("lowest offset", self.lowest_offset.to_string()),
            ("next offset", self.next_offset.to_string()),
            ("records", self.records.to_string()),
            ("first time", self.first_time.clone().unwrap_or_else(none)),
            ("last time", self.last_time.clone().unwrap_or_else(none)),
            ("segments", self.segments.to_string()),
            ("size", binary_bytes(self.bytes)),
            ("checksums", self.checksummed.map_or_else(none, str::to_owned)),
            ("state", self.state_sentence()),
            ("writer", if self.writer { "at work" } else { "none" }.to_owned()),
        ];
        let serving = self.serving.iter().flat_map(Serving::rows);
        for (name, value) in rows.into_iter().chain(serving) {
            writeln!(out, "{:15}{}", format!("{name}:"), printable(&value))?;
        }
        out.flush()
    }

    fn state_sentence(&self) -> String {
        match self.state {
            "damaged" => format!(
                "damaged in {}; `proglog verify` lists them",
                counted(self.damaged, "place")
            ),
            "needs_recovery" => "needs recovery; the next writer does it".into(),
            state => state.into(),
        }
    }
}

impl Serving {
    fn rows(&self) -> Vec<(&'static str, String)> {
        let mut rows = vec![
            ("durability", self.durability.to_owned()),
            ("max record", exact_bytes(self.max_record_bytes)),
            (
                "appends",
                self.refusal.as_ref().map_or("taken".into(), |code| format!("refused: {code}")),
            ),
        ];
        if self.unconfirmed {
            rows.push(("offsets", "unconfirmed; other nodes may have more".to_owned()));
        }
        rows
    }
}

/// The state of a log in one word. While a writer has the log open, it may just be writing the ends of the files, so
/// they aren't judged.
pub(crate) fn state(recovery: &Recovery, has_writer: bool) -> &'static str {
    let needs_recovery = !recovery.torn_tails.is_empty()
        || !recovery.rebuilt_indexes.is_empty()
        || !recovery.removed_segments.is_empty();
    match () {
        () if !recovery.damage.is_empty() => "damaged",
        () if has_writer => "open",
        () if needs_recovery => "needs_recovery",
        () => "clean",
    }
}
