//! `--config FILE`: values from a TOML file become the defaults of their flags. So the command line and the environment
//! win over the file, and every flag has a key without any code for it.
//!
//! ```toml
//! dir = "/var/lib/proglog"      # global flags at the top, by their long names
//! [append]                      # flags of a subcommand in a table with its name
//! fsync = "interval:1s"
//! ```

mod environment;
pub(crate) mod home;
mod keys;
mod near_misses;
mod sources;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read};
use std::ops::Range;
use std::path::Path;

use clap::builder::OsStr;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, ArgAction, Command};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use self::keys::{dotted, key_of};
use super::missing;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::error::StableCode;
use crate::text_file;

pub(crate) use self::environment::{matches, name_variables, without_environment};
pub(crate) use self::keys::ConfigFile;
pub(crate) use self::near_misses::warn_of_near_misses;
pub(crate) use self::sources::{ConfigurableFlag, SettingSource, Settings};

/// The subcommand that takes settings only from its command line, so that nothing points it at real data.
const ISOLATED: &str = "dev";

/// The most values in a list. Checking each takes a parse of a command line.
const MAX_LIST_VALUES: usize = 1000;

/// Whether the words name the subcommand that ignores the environment and reads no file.
pub(crate) fn is_isolated(command: fn() -> Command, words: &[OsString]) -> bool {
    // Most command lines are spared a second parse.
    if !words.iter().any(|word| word == ISOLATED) {
        return false;
    }
    let lenient = without_environment(command()).ignore_errors(true).disable_help_flag(true);
    lenient.try_get_matches_from(words).is_ok_and(|it| it.subcommand_name() == Some(ISOLATED))
}

/// Makes the values of the file the defaults of `command`.
pub(crate) fn with_config_file(
    command: Command,
    path: &Path,
) -> Result<(Command, ConfigFile), Failure> {
    with_config(command, path, &read(path)?)
}

fn with_config(
    command: Command,
    path: &Path,
    text: &str,
) -> Result<(Command, ConfigFile), Failure> {
    // Check values without the environment, so that its mistakes aren't blamed on the file.
    let root = without_environment(command.clone());
    let file = ConfigFile { path: path.into(), lines: BTreeMap::new() };
    let mut reader = ConfigReader { file, text, root, subcommands: Vec::new() };
    let table = DeTable::parse(text)
        .map_err(|error| reader.failure(error.span().unwrap_or_default(), error.message()))?;
    let command = reader.apply(command, table.get_ref())?;
    Ok((command, reader.file))
}

struct ConfigReader<'a> {
    /// Has the lines of the keys that were applied.
    file: ConfigFile,
    text: &'a str,
    /// The unchanged command, to check values with.
    root: Command,
    /// The path from the top to the command whose table is being applied.
    subcommands: Vec<String>,
}

impl ConfigReader<'_> {
    /// Applies one table to its command.
    fn apply(&mut self, mut command: Command, table: &DeTable<'_>) -> Result<Command, Failure> {
        for (key, value) in table {
            let name = key.get_ref().as_ref();
            if let DeValue::Table(table) = value.get_ref() {
                if missing::is_missing(name) {
                    continue;
                }
                let found = command.find_subcommand(name).filter(|it| has_table(it));
                let Some(subcommand) = found.cloned() else {
                    return Err(self.unknown(&command, key.span(), name));
                };
                self.subcommands.push(name.to_owned());
                let subcommand = self.apply(subcommand, table)?;
                self.subcommands.pop();
                command = command.mut_subcommand(name, |_| subcommand);
                continue;
            }

            let Some(arg) = find_arg(&command, name) else {
                return Err(self.unknown(&command, key.span(), name));
            };
            let values = self.values(arg, name, value)?;
            let id = arg.get_id().clone();
            let line = self.line(&key.span());
            self.file.lines.insert(dotted(&self.subcommands, name), line);
            command =
                command.mut_arg(id, |arg| arg.default_values(values.into_iter().map(OsStr::from)));
        }
        Ok(command)
    }

    /// The key's values as they would be written on the command line.
    fn values(
        &self,
        arg: &Arg,
        name: &str,
        value: &Spanned<DeValue<'_>>,
    ) -> Result<Vec<String>, Failure> {
        let list = match value.get_ref() {
            DeValue::Array(array) if matches!(arg.get_action(), ArgAction::Append) => {
                array.iter().collect()
            }
            _ => vec![value],
        };
        if list.len() > MAX_LIST_VALUES {
            let reason = format!(
                "it has {} values, but a list may have at most {MAX_LIST_VALUES}",
                list.len()
            );
            return Err(self.bad(value.span(), name, &reason));
        }

        let mut values = Vec::new();
        for value in list {
            let text = scalar(arg, value.get_ref()).and_then(|text| home::expanded(arg, text));
            let text = text.map_err(|reason| self.bad(value.span(), name, &reason))?;
            if let Some(reason) = self.rejection(arg, name, &text) {
                return Err(self.bad(value.span(), name, &reason));
            }
            values.push(text);
        }
        Ok(values)
    }

    /// Why the flag rejects a value, if it does. This is checked here because clap panics if a default is invalid.
    fn rejection(&self, arg: &Arg, name: &str, text: &str) -> Option<String> {
        if !arg.get_action().takes_values() {
            return None;
        }

        let words = std::iter::once("proglog".to_owned())
            .chain(self.subcommands.iter().cloned())
            .chain([format!("--{name}={text}")]);
        let error = self.root.clone().try_get_matches_from(words).err()?;
        let Some(ContextValue::String(blamed)) = error.get(ContextKind::InvalidArg) else {
            return None;
        };
        // clap names the flag as in the usage: `--fsync <POLICY>`.
        if blamed.split([' ', '=', '[']).next()?.strip_prefix("--") != Some(name) {
            return None;
        }

        match error.kind() {
            ErrorKind::ValueValidation => Some(
                std::error::Error::source(&error).map_or_else(String::new, ToString::to_string),
            ),
            ErrorKind::InvalidValue => Some(match error.get(ContextKind::ValidValue) {
                Some(ContextValue::Strings(valid)) if !valid.is_empty() => {
                    format!("`{text}` is not one of {}", valid.join(", "))
                }
                _ => format!("`{text}` is not a valid value"),
            }),
            _ => None,
        }
    }

    fn unknown(&self, command: &Command, span: Range<usize>, name: &str) -> Failure {
        let keys: Vec<&str> = command.get_arguments().filter_map(key_of).collect();
        let tables: Vec<String> = command
            .get_subcommands()
            .filter(|subcommand| has_table(subcommand) && has_keys(subcommand))
            .map(|subcommand| format!("[{}]", subcommand.get_name()))
            .collect();
        let message = format!("unknown key `{}`", dotted(&self.subcommands, name));
        let known = [keys.join(", "), tables.join(", ")];
        let known: Vec<String> = known.into_iter().filter(|names| !names.is_empty()).collect();
        self.failure(span, &message).hint(format!("known here: {}", known.join("; ")))
    }

    fn bad(&self, span: Range<usize>, name: &str, reason: &str) -> Failure {
        let key = dotted(&self.subcommands, name);
        self.failure(span, &format!("bad value for `{key}`: {reason}"))
    }

    fn failure(&self, span: Range<usize>, message: &str) -> Failure {
        let line = self.line(&span);
        let path = self.file.path.display().to_string();
        Failure::new(StableCode::Config, format!("{path}, line {line}: {message}"))
            .field("path", path)
            .field("line", line as u64)
    }

    fn line(&self, span: &Range<usize>) -> usize {
        let before = self.text.get(..span.start).unwrap_or(self.text);
        before.matches('\n').count() + 1
    }
}

fn find_arg<'a>(command: &'a Command, name: &str) -> Option<&'a Arg> {
    command.get_arguments().find(|arg| key_of(arg) == Some(name))
}

fn has_table(command: &Command) -> bool {
    command.get_name() != ISOLATED
}

fn has_keys(command: &Command) -> bool {
    command.get_arguments().any(|arg| key_of(arg).is_some())
        || command.get_subcommands().any(has_keys)
}

/// A TOML value as text, if the flag can take it.
fn scalar(arg: &Arg, value: &DeValue<'_>) -> Result<String, String> {
    let is_switch = matches!(arg.get_action(), ArgAction::SetTrue);
    match value {
        DeValue::Boolean(switch) if is_switch => Ok(switch.to_string()),
        _ if is_switch => Err("use true or false".into()),
        DeValue::Integer(number) if matches!(arg.get_action(), ArgAction::Count) => {
            let count: Result<u8, _> = number.to_string().parse();
            count.map(|count| count.to_string()).map_err(|_| "use a small number".into())
        }
        _ if matches!(arg.get_action(), ArgAction::Count) => Err("use a small number".into()),
        DeValue::String(text) => Ok(text.clone().into_owned()),
        DeValue::Integer(number) => integer(number.as_str(), number.radix()),
        DeValue::Float(number) => Ok(number.to_string()),
        DeValue::Boolean(_) => Err("it takes a value, not true or false".into()),
        DeValue::Datetime(_) => Err("write the time as a string".into()),
        DeValue::Array(_) => Err("it takes one value, not a list".into()),
        DeValue::Table(_) => Err("it takes one value, not a table".into()),
    }
}

fn integer(digits: &str, radix: u32) -> Result<String, String> {
    let number = i128::from_str_radix(digits, radix);
    number.map(|number| number.to_string()).map_err(|_| format!("`{digits}` is too large"))
}

/// The size limit of a configuration file.
const MAX_BYTES: u64 = 1 << 20;

/// Reads the whole file, in UTF-8, or in UTF-16 with a byte-order mark.
fn read(path: &Path) -> Result<String, Failure> {
    let bytes = read_bytes(path).map_err(|error| {
        let failure = Failure::io("read the configuration", path, &error);
        Failure { exit: Exit::Usage, code: StableCode::Config, ..failure }
    })?;
    let text = text_file::decode(&bytes).map_err(|error| {
        let path = path.display().to_string();
        Failure::new(StableCode::Config, format!("{path}: {error}")).field("path", path)
    });
    text.map(Cow::into_owned)
}

fn read_bytes(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(MAX_BYTES + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > MAX_BYTES {
        return Err(io::Error::other(
            "it is longer than 1 MiB, so it can't be a configuration file",
        ));
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests;
