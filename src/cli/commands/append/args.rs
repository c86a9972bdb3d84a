//! The flags and help of `append`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};

use super::rotation_args::RotationArgs;
use crate::cli::parsing::log_args::LogArgs;
use crate::cli::parsing::server_args::ServerArgs;
use crate::cli::parsing::typed_flags::TypedFlags;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::log::{Header, LogName};
use crate::records::partitioner::{PartitionChoice, Partitioner};
use crate::text::decode::InputFormat;
use crate::text::time::parse_duration;
use crate::text::values::{parse_bytes, parse_delimiter, parse_header, parse_hex, parse_positive};

const EXAMPLES: &str = "\
Examples:
  echo hello | proglog append
  proglog append access.log                       each line is a record
  ./service | proglog append --retain-bytes 1GiB --compress
  proglog append --format raw photo.jpg           the file is one record
  proglog append -k user-7 -H source:web < lines
  proglog read --format json | proglog --dir copy append --format json
  echo order-7:tea | proglog append --topic orders -K :
  echo order-7: | proglog append --topic orders -K : -Z      deletes the key
  tail -f app.log | proglog append --server localhost:8400

A line ends with its delimiter alone: a carriage return before it belongs to the record. The last line
needs no delimiter. With --format json, blank lines are skipped. If a record is invalid, the ones before
it are appended, and the message names its line.

With --rotate, a line that is too long becomes several records, and a full disk makes the command wait.
It continues after damage, and reads to the end of its input despite SIGTERM or SIGHUP; a second SIGINT
ends it. It waits two minutes for another pipe. A named log keeps to its own stored limits.

With --topic, a record goes to the partition of --partition, or else to the `partition` of its JSON, or
else to that of its key. Records without a key go to another partition with each batch. Each partition
keeps the order of the input. A batch isn't atomic across partitions, so an error says what each one has
stored. With --output json, it has the fields `partitions`, `stored_partitions`, `unknown_partitions`,
`line` and `last_line`.";

const MAX_RECORD_BYTES_HELP: &str =
    "Reject records larger than this, counting key and headers; --rotate splits such lines instead";

/// The value of `--timestamp`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum TimestampSource {
    /// The time in the record's JSON, if it has one.
    Input,
    /// The time of the append, as a replay needs.
    Now,
}

/// Append records: each line of the files, or of standard input
#[derive(Args, Clone, Debug)]
#[command(after_long_help = EXAMPLES)]
#[command(mut_arg("max_record_bytes", |flag| flag.help(MAX_RECORD_BYTES_HELP)))]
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

    // The help has the headings in this order. That of a group holds for all later flags without one of their own.
    #[command(flatten)]
    pub(super) rotation: RotationArgs,

    /// Key of each record (with --format json: of those without one)
    #[arg(short, long, env = "PROGLOG_KEY")]
    #[arg(help_heading = "Keys, times and headers")]
    pub(super) key: Option<OsString>,

    /// The same for a binary key, in hex digits
    #[arg(long, value_name = "HEX", value_parser = parse_hex, conflicts_with = "key")]
    #[arg(help_heading = "Keys, times and headers")]
    pub(super) key_hex: Option<Box<[u8]>>,

    /// Take each line's key from before the first SEPARATOR, such as : or \t
    ///
    /// A line without the separator is only a value. Blank lines are skipped.
    #[arg(short = 'K', long, value_name = "SEPARATOR", value_parser = parse_separator)]
    #[arg(help_heading = "Keys, times and headers")]
    pub(super) key_separator: Option<Box<[u8]>>,

    /// Store an empty value as null, which deletes its key in a compacted topic
    #[arg(short = 'Z', long)]
    #[arg(help_heading = "Keys, times and headers")]
    pub(super) empty_as_null: bool,

    /// Which time the records get; `now` ignores `timestamp` and `created_ms` in the input
    #[arg(long, value_enum, value_name = "SOURCE", default_value = "input")]
    #[arg(help_heading = "Keys, times and headers")]
    pub(super) timestamp: TimestampSource,

    /// How far in the future the timestamp of a record may be, in a directory
    ///
    /// Times never go back in a log, so all later records are stored under that time, too.
    #[arg(
        long,
        env = "PROGLOG_MAX_TIMESTAMP_AHEAD",
        value_name = "DURATION",
        default_value = "1h"
    )]
    #[arg(value_parser = parse_duration)]
    #[arg(help_heading = "Keys, times and headers")]
    pub(super) max_timestamp_ahead: Duration,

    /// Header of each record (with --format json: of those without any), also as NAME=VALUE; repeatable
    ///
    /// The name ends at the first : or =. Write those in a name as \: and \=.
    #[arg(short = 'H', long, env = "PROGLOG_HEADER", value_name = "NAME:VALUE")]
    #[arg(value_parser = |text: &str| parse_header(text.as_bytes()))]
    #[arg(help_heading = "Keys, times and headers")]
    pub(super) header: Vec<Header>,

    /// Append only if the first record gets this offset, else exit with 5
    #[arg(long, env = "PROGLOG_EXPECT_OFFSET", value_name = "N")]
    #[arg(help_heading = "Offsets")]
    pub(super) expect_offset: Option<u64>,

    /// Start a new log at this offset, as for a copy of a log whose oldest records are gone
    ///
    /// If the log has records already, the next one has to get this offset, else the exit code is 5.
    #[arg(long, env = "PROGLOG_FIRST_OFFSET", value_name = "N")]
    #[arg(help_heading = "Offsets")]
    pub(super) first_offset: Option<u64>,

    /// Print the offset of each record, one per line, once it is acknowledged; with --topic, after its partition
    #[arg(long)]
    #[arg(help_heading = "Offsets")]
    pub(super) print_offsets: bool,

    #[command(flatten, next_help_heading = "Syncs and sizes")]
    pub(super) log: LogArgs,

    /// Maximum number of records in one write to a log or a partition
    #[arg(long, env = "PROGLOG_BATCH_RECORDS", value_name = "N", default_value = "10000")]
    #[arg(value_parser = parse_positive)]
    #[arg(help_heading = "Syncs and sizes")]
    pub(super) batch_records: u64,

    /// Maximum size of one write; a single larger record is still written
    #[arg(long, env = "PROGLOG_BATCH_BYTES", value_name = "SIZE", default_value = "1MiB")]
    #[arg(value_parser = parse_bytes)]
    #[arg(help_heading = "Syncs and sizes")]
    pub(super) batch_bytes: u64,

    /// How long a batch that isn't full waits for more input from a pipe or a terminal
    #[arg(long, env = "PROGLOG_LINGER", value_name = "DURATION", default_value = "0s")]
    #[arg(value_parser = parse_duration)]
    #[arg(help_heading = "Syncs and sizes")]
    pub(super) linger: Duration,

    /// Append to the partitions of this topic
    #[arg(short, long, value_name = "NAME", value_parser = LogName::parse_topic)]
    #[arg(help_heading = "Topics")]
    pub(crate) topic: Option<LogName>,

    /// With --topic: the partition of all records; or `key`, to ignore the partitions that records name
    #[arg(short, long, value_name = "N|key", requires = "topic")]
    #[arg(value_parser = PartitionChoice::parse)]
    #[arg(help_heading = "Topics")]
    pub(super) partition: Option<PartitionChoice>,

    /// With --topic: how a key chooses its partition [default: murmur2, but fail if the newest keys fit only another]
    #[arg(long, env = "PROGLOG_PARTITIONER", value_enum)]
    #[arg(help_heading = "Topics")]
    pub(super) partitioner: Option<Partitioner>,

    #[command(flatten, next_help_heading = "Appending to a server")]
    pub(crate) server: ServerArgs,

    /// Flags about the records that the environment sets, to be named in a note.
    #[arg(skip)]
    pub(super) from_environment: Vec<&'static str>,

    #[arg(skip)]
    pub(crate) typed: TypedFlags,
}

impl AppendArgs {
    pub(crate) const fn rotates(&self) -> bool {
        self.rotation.is_on()
    }

    /// Rejects flags that don't go together. clap can't, since some of them may come from the environment.
    pub(super) fn check(&self, context: &Context) -> Result<(), Failure> {
        if self.rotation.is_on() {
            self.check_rotation()?;
        }
        self.rotation.check(context)?;

        let has_lines = self.format == InputFormat::Line;
        if self.delimiter.is_some() && !has_lines {
            let message = "--delimiter is for --format line: the other formats have their own";
            return Err(
                Failure::usage(message).hint("leave out --delimiter (also PROGLOG_DELIMITER)")
            );
        }
        if self.key_separator.is_some() && !has_lines {
            let hint = "leave out -K; records in JSON have a field `key`";
            return Err(Failure::usage("-K is for --format line").hint(hint));
        }
        if self.empty_as_null && self.format == InputFormat::Json {
            let hint = r#"leave out -Z, and write a null value as "value":null"#;
            return Err(Failure::usage("-Z is not for --format json").hint(hint));
        }

        if let Some(topic) =
            self.topic.as_ref().filter(|_| self.expect_offset.or(self.first_offset).is_some())
        {
            let message = "--expect-offset and --first-offset are for one log: each partition has its own offsets";
            return Err(Failure::usage(message)
                .hint(format!("name one partition, as with --log {}", topic.alone())));
        }
        if self.topic.as_ref().is_some_and(LogName::is_default) {
            return Err(
                Failure::usage("the default log has no partitions").hint("leave out --topic")
            );
        }

        match self.first_offset {
            Some(_) if self.server.server.is_some() => {
                Err(Failure::usage("--first-offset is for a directory, not for a server"))
            }
            Some(_) if !context.log.is_default() => {
                Err(Failure::usage("--first-offset is for a default log: a named one begins at 0"))
            }
            _ => Ok(()),
        }
    }

    /// Rejects the inputs and the targets that can't be rotated.
    fn check_rotation(&self) -> Result<(), Failure> {
        let only_for = |what: &str, hint: &str| {
            Err(Failure::usage(format!("{} is for {what}", self.rotation.flag())).hint(hint))
        };
        if self.server.server.is_some() {
            return only_for(
                "a directory: a server applies its own limits",
                "leave it out, or name a directory with --dir in place of --server (also PROGLOG_SERVER)",
            );
        }
        if self.topic.is_some() {
            return only_for(
                "one log, not for a topic",
                "name a log with --log in place of --topic",
            );
        }
        if self.format != InputFormat::Line {
            return only_for(
                "--format line: other records can't be split, and may bring times that expire at once",
                "leave out --format (also PROGLOG_FORMAT); a line of JSON is then stored as it is",
            );
        }
        Ok(())
    }
}

/// Parses the separator of `-K`: any text, or one byte in the spellings of `--delimiter`.
fn parse_separator(text: &str) -> Result<Box<[u8]>, String> {
    match parse_delimiter(text) {
        _ if text.is_empty() => Err("it can't be empty".to_owned()),
        Ok(byte) => Ok([byte].into()),
        Err(_) if text.contains('\\') => {
            Err(format!("`{text}` has an unknown escape: use \\t, \\0 or 0x1F alone"))
        }
        Err(_) => Ok(text.as_bytes().into()),
    }
}
