//! The flags and help of `append`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use crate::cli::parsing::log_args::LogArgs;
use crate::cli::parsing::server_args::ServerArgs;
use crate::log::Header;
use crate::text::decode::InputFormat;
use crate::text::time::parse_duration;
use crate::text::values::{parse_bytes, parse_delimiter, parse_header, parse_positive};

const EXAMPLES: &str = "\
Examples:
  echo hello | proglog append
  proglog append access.log                       each line is a record
  proglog append --format raw photo.jpg           the file is one record
  proglog append -k user-7 -H source:web < lines
  proglog read --format json | proglog --dir copy append --format json
  tail -f app.log | proglog append --fsync interval:1s
  tail -f app.log | proglog append --server localhost:8400

A line ends with its delimiter alone: a carriage return before it belongs to the record. The last line
needs no delimiter. With --format json, blank lines are skipped. If a record is invalid, the ones before
it are appended, and the message names its line.";

/// Append records: each line of the files, or of standard input
#[derive(Args, Clone, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct AppendArgs {
    /// Files to read; `-` or none is standard input
    #[arg(value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,

    /// The command that appends the words in `files`, if they are no files.
    #[arg(skip)]
    pub(crate) meant_record: Option<String>,

    /// The format of the input
    #[arg(long, env = "PROGLOG_FORMAT", value_enum, default_value = "line")]
    pub(super) format: InputFormat,

    /// The byte that ends a record of --format line: a character, \n, \t, \0 or 0x1F [default: \n]
    #[arg(long, env = "PROGLOG_DELIMITER", value_name = "BYTE", value_parser = parse_delimiter)]
    pub(super) delimiter: Option<u8>,

    /// Key of each record (with --format json: of those without one)
    #[arg(short, long, env = "PROGLOG_KEY")]
    pub(super) key: Option<OsString>,

    /// Header of each record (with --format json: of those without any), also as NAME=VALUE; repeatable
    #[arg(short = 'H', long, env = "PROGLOG_HEADER", value_name = "NAME:VALUE")]
    #[arg(value_parser = parse_header)]
    pub(super) header: Vec<Header>,

    /// Append only if the first record gets this offset, else exit with 5
    #[arg(long, env = "PROGLOG_EXPECT_OFFSET", value_name = "N")]
    pub(super) expect_offset: Option<u64>,

    /// Start a new log at this offset, as for a copy of a log whose oldest records are gone
    ///
    /// If the log has records already, the next one has to get this offset, else the exit code is 5.
    #[arg(long, env = "PROGLOG_FIRST_OFFSET", value_name = "N")]
    pub(super) first_offset: Option<u64>,

    #[command(flatten)]
    pub(crate) server: ServerArgs,

    #[command(flatten)]
    pub(super) log: LogArgs,

    /// Maximum number of records in one write
    #[arg(long, env = "PROGLOG_BATCH_RECORDS", value_name = "N", default_value = "10000")]
    #[arg(value_parser = parse_positive)]
    pub(super) batch_records: u64,

    /// Maximum size of one write; a single larger record is still written
    #[arg(long, env = "PROGLOG_BATCH_BYTES", value_name = "SIZE", default_value = "1MiB")]
    #[arg(value_parser = parse_bytes)]
    pub(super) batch_bytes: u64,

    /// How long a batch that isn't full waits for more input
    #[arg(long, env = "PROGLOG_LINGER", value_name = "DURATION", default_value = "0s")]
    #[arg(value_parser = parse_duration)]
    pub(super) linger: Duration,

    /// Print the offset of each record, one per line, once it is acknowledged
    #[arg(long)]
    pub(super) print_offsets: bool,

    /// Flags about the records that the environment sets, to be named in a note.
    #[arg(skip)]
    pub(super) from_environment: Vec<&'static str>,
}
