//! The flags and help of `append`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::parser::ValueSource;
use clap::{ArgMatches, Args, ValueEnum};

use crate::cli::parsing::log_args::LogArgs;
use crate::cli::parsing::server_args::ServerArgs;
use crate::cli::parsing::typed_flags::TypedFlags;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{exact_bytes, quoted};
use crate::cli::reporting::suggestions::fill_name;
use crate::error::StableCode;
use crate::log::{CatalogReader, Header, LogConfig, LogName, LogSettings};
use crate::records::partitioner::{PartitionChoice, Partitioner};
use crate::retention::Retention;
use crate::retention::rotation::{Obstacle, RotationConfig};
use crate::text::decode::InputFormat;
use crate::text::settings::{parse_retain_age, parse_retain_bytes_flag};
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

/// Flags that change the records, by their ids in clap, and their names in the note.
const SHAPING: [(&str, &str); 4] = [
    ("key", "--key (PROGLOG_KEY)"),
    ("header", "--header (PROGLOG_HEADER)"),
    ("format", "--format (PROGLOG_FORMAT)"),
    ("delimiter", "--delimiter (PROGLOG_DELIMITER)"),
];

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
            let hint = "leave out --delimiter (also PROGLOG_DELIMITER)";
            return Err(Failure::usage(message).hint(hint));
        }
        if self.key_separator.is_some() && !has_lines {
            let hint = "leave out -K; records in JSON have a field `key`";
            return Err(Failure::usage("-K is for --format line").hint(hint));
        }
        if self.empty_as_null && self.format == InputFormat::Json {
            let hint = r#"leave out -Z, and write a null value as "value":null"#;
            return Err(Failure::usage("-Z is not for --format json").hint(hint));
        }

        if let Some(topic) = &self.topic
            && self.expect_offset.or(self.first_offset).is_some()
        {
            let message = "--expect-offset and --first-offset are for one log: each partition has its own offsets";
            return Err(Failure::usage(message)
                .hint(format!("name one partition, as with --log {}", topic.alone())));
        }
        if self.topic.as_ref().is_some_and(LogName::is_default) {
            let message = "the default log has no partitions";
            return Err(Failure::usage(message).hint("leave out --topic"));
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

    /// Remembers which flags about the records come from the environment, so that a note can name them. The user may
    /// not know of a variable in the shell's profile, or in a file of a service manager.
    pub(crate) fn note_environment(&mut self, matches: &ArgMatches) {
        let Some((_, matches)) = matches.subcommand() else { return };
        let is_set = |id: &str| matches.value_source(id) == Some(ValueSource::EnvVariable);
        let set = SHAPING.iter().filter(|(id, _)| is_set(id));
        self.from_environment = set.map(|(_, flag)| *flag).collect();
    }

    /// Reports the flags that other flags make useless.
    pub(super) fn note_unused(&self, context: &Context) {
        let note = |flag, when| self.typed.note_no_effect(&[flag], when, context);
        if self.topic.is_none() {
            note("--partitioner", "without --topic");
        } else if matches!(self.partition, Some(PartitionChoice::Number(_))) {
            note("--partitioner", "if --partition names a partition");
        }
        if self.server.server.is_some() {
            note("--max-timestamp-ahead", "with --server, since the server's own flag counts");
        }
        if !self.rotation.is_on() {
            note("--hold-bytes", "without --rotate");
        }
        if self.timestamp == TimestampSource::Input && self.format != InputFormat::Json {
            note("--timestamp", "without --format json, since no other input has times");
        }
    }

    /// Reports the flags that a log's own settings override. `config` is the one in force.
    pub(super) fn note_overridden(&self, config: &LogConfig, context: &Context) {
        for (flag, given, used) in [
            ("--segment-bytes", self.log.segment_bytes, config.segment_bytes),
            ("--max-record-bytes", self.log.max_record_bytes, config.max_record_bytes),
        ] {
            if given != used {
                let when =
                    format!("here, since the log's own settings make it {}", exact_bytes(used));
                self.typed.note_no_effect(&[flag], &when, context);
            }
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

/// The flags that make `append` remove records have no variables, since those of a server would reach every script.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "A service's log")]
pub(super) struct RotationArgs {
    /// Keep the log within its limits, and the service that writes to the pipe alive
    ///
    /// Without this flag, no record is removed.
    #[arg(long)]
    rotate: bool,

    /// Remove the default log's oldest segments once it is larger than this; implies --rotate
    ///
    /// At least seven eighths of this size stay.
    #[arg(long, value_name = "SIZE")]
    #[arg(allow_negative_numbers = true, value_parser = parse_retain_bytes_flag)]
    retain_bytes: Option<u64>,

    /// Remove the default log's segments whose newest record is older than this; implies --rotate
    #[arg(long, value_name = "DURATION")]
    #[arg(allow_negative_numbers = true, value_parser = parse_retain_age)]
    retain_age: Option<Duration>,

    /// With --rotate: compress full segments, unless the log has a setting of its own
    #[arg(long)]
    compress: bool,

    /// With --rotate: let holding cursors keep at most this much beyond the limits
    #[arg(long, env = "PROGLOG_HOLD_BYTES", value_name = "SIZE", default_value = "10GiB")]
    #[arg(value_parser = parse_bytes)]
    hold_bytes: u64,
}

impl RotationArgs {
    /// Whether the command rotates its log.
    pub(super) const fn is_on(&self) -> bool {
        self.rotate || self.retain_bytes.is_some() || self.retain_age.is_some()
    }

    /// The flag that has turned rotation on, for messages.
    pub(super) const fn flag(&self) -> &'static str {
        match (self.retain_bytes, self.retain_age) {
            (Some(_), _) => "--retain-bytes",
            (None, Some(_)) => "--retain-age",
            (None, None) => "--rotate",
        }
    }

    pub(super) fn limits(&self) -> Retention {
        let RotationArgs { retain_age, retain_bytes, .. } = *self;
        let settings = LogSettings { retain_age, retain_bytes, ..LogSettings::default() };
        Retention::default().with(&settings)
    }

    pub(super) fn to_config(&self, segment_bytes: u64) -> RotationConfig {
        let RotationArgs { compress, hold_bytes, .. } = *self;
        RotationConfig { limits: self.limits(), compresses: compress, hold_bytes, segment_bytes }
    }

    /// Rejects flags that don't go with each other, or with this log.
    pub(super) fn check(&self, context: &Context) -> Result<(), Failure> {
        let log = &context.log;
        if self.compress && !self.is_on() {
            let hint = "add --rotate, which also applies the log's limits; or run `proglog pack --compress` afterwards";
            return Err(Failure::usage("--compress needs --rotate").hint(hint));
        }
        if log.is_default() || (self.retain_bytes.is_none() && self.retain_age.is_none()) {
            return Ok(());
        }
        let flag = self.flag();
        let value = if self.retain_bytes.is_some() { "SIZE" } else { "DURATION" };
        let hint = format!(
            "store the limit with `proglog logs set NAME {flag} {value}`, and append with --rotate"
        );
        Err(Failure::usage(format!("{flag} is for the default log: {log} has its own limits"))
            .hint(fill_name(&hint, &context.log_in_hints().to_string())))
    }

    /// Notes if the log would grow without a limit, which is rarely what `--rotate` is meant for.
    pub(super) fn note_no_limit(&self, settings: &LogSettings, context: &Context) {
        let has_flag = self.retain_bytes.is_some() || self.retain_age.is_some();
        if !self.rotate || has_flag || settings.retention_limits().is_some() {
            return;
        }
        let remedy = if context.log.is_default() {
            "--retain-bytes or --retain-age".to_owned()
        } else {
            let log = context.log_in_hints().to_string();
            fill_name("`proglog logs set NAME --retain-bytes SIZE`", &log)
        };
        context
            .note(&format!("the log has no limit, so nothing is removed; set one with {remedy}"));
    }

    /// Refuses a log that can't be rotated safely. This comes before the log is opened, which would change a backup.
    pub(super) fn check_log(&self, context: &Context) -> Result<(), Failure> {
        // A directory may not exist yet. Opening the log reports any other problem, or else the first round does.
        let Ok(root) = context.root.canonicalize() else { return Ok(()) };
        let Ok(reader) = CatalogReader::open(&root) else { return Ok(()) };
        let Ok(catalog) = reader.load() else { return Ok(()) };
        let Ok(entry) = catalog.get(&context.log) else { return Ok(()) };

        let Some(obstacle) = Obstacle::find(&reader, &catalog, entry) else {
            if self.compress && entry.settings.compress == Some(false) {
                context.note(
                    "--compress has no effect here, since the log's own settings turn it off",
                );
            }
            return Ok(());
        };
        let dir = quoted(context.root.as_os_str());
        let hint = match obstacle {
            Obstacle::Backup => {
                format!("append to a copy of it: run `proglog -d NEW_DIR restore {dir}`, and promote that")
            }
            Obstacle::Bucket | Obstacle::Compacted => {
                "leave its limits to a server, or give the service a directory of its own with --dir".to_owned()
            }
            Obstacle::NamedLog => {
                "name the directory that has `logs` with --dir, and the log with --log".to_owned()
            }
        };
        let message = format!("{} can't be used in {dir}: {obstacle}", self.flag());
        Err(Failure::new(StableCode::CannotRotate, message).hint(hint))
    }
}
