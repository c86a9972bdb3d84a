//! The flags of `append` that keep a service's log within its limits, and the logs for which they are refused.

use std::time::Duration;

use clap::Args;

use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::quoted;
use crate::cli::reporting::suggestions::fill_name;
use crate::error::StableCode;
use crate::log::{CatalogReader, LogSettings};
use crate::retention::Retention;
use crate::retention::rotation::{Obstacle, RotationConfig};
use crate::text::settings::{parse_retain_age, parse_retain_bytes_flag};
use crate::text::values::parse_bytes;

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
        Retention::default().with(&LogSettings {
            retain_age,
            retain_bytes,
            ..LogSettings::default()
        })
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
            fill_name(
                "`proglog logs set NAME --retain-bytes SIZE`",
                &context.log_in_hints().to_string(),
            )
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
