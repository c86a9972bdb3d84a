//! The value of each flag, and where it comes from: the command line, the environment, the file, or the default.

use std::any::TypeId;
use std::fmt;
use std::path::PathBuf;

use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Command};
use serde::Serialize;
use toml::Value;

use super::keys::{ConfigFile, dotted, key_of};

/// The flags of a subcommand and the global ones, with their final values.
#[derive(Clone, Debug, Default)]
pub(crate) struct Settings {
    /// The configuration file that was read.
    pub(crate) file: Option<PathBuf>,
    /// Global flags first, each level in the order of its help.
    pub(crate) all: Vec<ConfigurableFlag>,
}

/// A flag that may be set in a configuration file.
#[derive(Clone, Debug)]
pub(crate) struct ConfigurableFlag {
    /// The table of its subcommand, as `serve` or `bench.append`; empty for global flags.
    pub(crate) table: String,
    pub(crate) key: String,
    /// `None` if the flag isn't set and has no default.
    pub(crate) value: Option<Value>,
    pub(crate) source: SettingSource,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "source", rename_all = "snake_case")]
pub(crate) enum SettingSource {
    CommandLine,
    Environment { variable: String },
    File { path: String, line: usize },
    Default,
}

impl Settings {
    /// The settings of the subcommand in `matches`. `command` has to be without the defaults from the file.
    pub(crate) fn of(
        command: &Command,
        matches: &ArgMatches,
        file: Option<&ConfigFile>,
    ) -> Settings {
        let mut settings = Settings { file: file.map(|file| file.path.clone()), all: Vec::new() };
        let mut command = command;
        let mut matches = matches;
        let mut subcommands = Vec::new();
        loop {
            for (arg, key) in command.get_arguments().filter_map(|arg| Some((arg, key_of(arg)?))) {
                settings.all.push(ConfigurableFlag {
                    table: subcommands.join("."),
                    key: key.to_owned(),
                    value: value(arg, matches),
                    source: source(arg, matches, file, &dotted(&subcommands, key)),
                });
            }
            let below = matches.subcommand().and_then(|(name, matches)| {
                command.find_subcommand(name).map(|command| (command, matches))
            });
            let Some(below) = below else { return settings };
            (command, matches) = below;
            subcommands.push(command.get_name().to_owned());
        }
    }
}

fn source(
    arg: &Arg,
    matches: &ArgMatches,
    file: Option<&ConfigFile>,
    dotted: &str,
) -> SettingSource {
    match matches.value_source(arg.get_id().as_str()) {
        Some(ValueSource::CommandLine) => SettingSource::CommandLine,
        Some(ValueSource::EnvVariable) => {
            let variable = arg.get_env().unwrap_or_default();
            SettingSource::Environment { variable: variable.to_string_lossy().into_owned() }
        }
        // To clap, values from the file are defaults.
        _ => file
            .and_then(|file| {
                let line = *file.lines.get(dotted)?;
                Some(SettingSource::File { path: file.path.display().to_string(), line })
            })
            .unwrap_or(SettingSource::Default),
    }
}

/// The value as it would be written in a configuration file.
fn value(arg: &Arg, matches: &ArgMatches) -> Option<Value> {
    let id = arg.get_id().as_str();
    match arg.get_action() {
        ArgAction::SetTrue => Some(matches.get_flag(id).into()),
        ArgAction::Count => Some(i64::from(matches.get_count(id)).into()),
        action => {
            let texts = matches.get_raw(id)?;
            let mut values = texts.map(|text| scalar(arg, &text.to_string_lossy()));
            if matches!(action, ArgAction::Append) {
                Some(Value::Array(values.collect()))
            } else {
                values.next_back()
            }
        }
    }
}

/// The text as a number, if the flag takes numbers, else as a string.
fn scalar(arg: &Arg, text: &str) -> Value {
    let numbers = [TypeId::of::<u8>(), TypeId::of::<u32>(), TypeId::of::<u64>()];
    let is_number = numbers.iter().any(|number| arg.get_value_parser().type_id() == *number);
    match text.parse::<i64>() {
        Ok(number) if is_number && number.to_string() == text => number.into(),
        _ => text.into(),
    }
}

impl ConfigurableFlag {
    /// The key with its table, as errors name it: `serve.http-addr`.
    pub(crate) fn dotted(&self) -> String {
        let table = (!self.table.is_empty()).then(|| self.table.clone());
        dotted(table.as_slice(), &self.key)
    }
}

impl fmt::Display for SettingSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SettingSource::CommandLine => f.write_str("command line"),
            SettingSource::Environment { variable } => write!(f, "environment {variable}"),
            SettingSource::File { path, line } => write!(f, "{path}, line {line}"),
            SettingSource::Default => f.write_str("default"),
        }
    }
}
