//! The flags for the settings of a log or a topic.

use clap::parser::ValueSource;
use clap::{ArgMatches, Args};

use crate::log::{LogSettings, SettingsChange};
use crate::text::settings::{parse_retain_age, parse_retain_bytes};
use crate::text::values::parse_bytes;

/// The settings of a log. They have no environment variables, whose names would clash with the server's.
#[derive(Args, Clone, Debug)]
pub(crate) struct SettingsArgs {
    /// Let a server remove records older than this; `unlimited` keeps all, `default` follows its flag
    #[arg(long, value_name = "DURATION", allow_negative_numbers = true, value_parser = age)]
    retain_age: Option<Setting>,

    /// Let a server remove the oldest segments beyond this size; or `unlimited`, or `default`
    #[arg(long, value_name = "SIZE", allow_negative_numbers = true, value_parser = retained_bytes)]
    retain_bytes: Option<Setting>,

    /// Start a new segment before one gets larger than this; or `default`
    #[arg(long, value_name = "SIZE", value_parser = bytes)]
    segment_bytes: Option<Setting>,

    /// Reject records larger than this, which a server's own limit caps; or `default`
    #[arg(long, value_name = "SIZE", value_parser = bytes)]
    max_record_bytes: Option<Setting>,
}

/// `None` follows the writer's flag.
#[derive(Clone, Copy, Debug)]
struct Setting(Option<u64>);

fn setting(text: &str, parse: fn(&str) -> Result<u64, String>) -> Result<Setting, String> {
    (text != "default").then(|| parse(text)).transpose().map(Setting)
}

fn age(text: &str) -> Result<Setting, String> {
    setting(text, |text| parse_retain_age(text).map(LogSettings::age_to_ms))
}

fn retained_bytes(text: &str) -> Result<Setting, String> {
    setting(text, parse_retain_bytes)
}

fn bytes(text: &str) -> Result<Setting, String> {
    setting(text, parse_bytes)
}

impl SettingsArgs {
    pub(crate) fn change(&self) -> SettingsChange {
        let settings =
            [self.retain_age, self.retain_bytes, self.segment_bytes, self.max_record_bytes];
        SettingsChange(settings.map(|setting| Some(setting?.0)))
    }

    /// Drops settings that come from a configuration file: they are a server's, and not meant to be stored.
    pub(crate) fn keep_only_given(&mut self, matches: &ArgMatches) {
        for (id, setting) in [
            ("retain_age", &mut self.retain_age),
            ("retain_bytes", &mut self.retain_bytes),
            ("segment_bytes", &mut self.segment_bytes),
            ("max_record_bytes", &mut self.max_record_bytes),
        ] {
            setting.take_if(|_| matches.value_source(id) != Some(ValueSource::CommandLine));
        }
    }
}
