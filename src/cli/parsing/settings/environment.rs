//! Values from the environment. A variable that is empty counts as unset, because compose files and unit files pass on
//! unset ones like that. If a variable is wrong, the error names it.

use std::collections::BTreeSet;
use std::env;
use std::ffi::{OsStr, OsString};

use clap::builder::{OsStr as ClapOsStr, Resettable};
use clap::parser::ValueSource;
use clap::{ArgMatches, Command};

use crate::cli::parsing::usage_error;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;

/// Parses `words` and the environment.
///
/// # Errors
/// clap's own, or a [`Failure`] if a variable is to blame.
pub(crate) fn matches(command: Command, words: &[OsString]) -> anyhow::Result<ArgMatches> {
    let command = without(command, &is_empty);
    let mut error = match command.clone().try_get_matches_from(words) {
        Ok(matches) => return Ok(matches),
        Err(error) => error,
    };
    let variable = error.use_stderr().then(|| to_blame(&command, words, &error)).flatten();
    let Some(variable) = variable else { return Err(error.into()) };
    usage_error::escape(&mut error);
    let hint = format!("{variable} is set in the environment: correct it there, or unset it");
    Err(Failure::usage(usage_error::message(&error)).hint(hint).into())
}

/// Adds the names of variables to a usage error that was found after parsing. Its message names flags and values, which
/// may come from the environment.
pub(crate) fn name_variables(failure: Failure, command: Command, words: &[OsString]) -> Failure {
    if failure.exit != Exit::Usage {
        return failure;
    }
    let command = without(command, &is_empty);
    let Ok(matches) = command.clone().try_get_matches_from(words) else { return failure };
    let mut variables = taken(&command, &matches);
    variables.retain(|(flag, variable)| is_about(&failure.message, flag, variable));
    if variables.is_empty() {
        return failure;
    }
    let variables: Vec<String> = variables.into_iter().map(|(_flag, variable)| variable).collect();
    let named = format!("set in the environment: {}", variables.join(", "));
    let hint = failure.hint.as_ref().map_or(named.clone(), |hint| format!("{hint}; {named}"));
    failure.hint(hint)
}

/// The flags whose values come from the environment, each with its variable.
fn taken(command: &Command, matches: &ArgMatches) -> Vec<(String, String)> {
    let of_environment = command.get_arguments().filter(|arg| {
        matches.value_source(arg.get_id().as_str()) == Some(ValueSource::EnvVariable)
    });
    let mut taken: Vec<_> = of_environment
        .filter_map(|arg| Some((format!("--{}", arg.get_long()?), arg.get_env()?.to_str()?.into())))
        .collect();
    if let Some((name, matches)) = matches.subcommand()
        && let Some(subcommand) = command.find_subcommand(name)
    {
        taken.extend(self::taken(subcommand, matches));
    }
    taken
}

/// Whether the message names the flag, or the value of the variable.
fn is_about(message: &str, flag: &str, variable: &str) -> bool {
    let is_flag = |end: &str| !end.starts_with(|c: char| c == '-' || c.is_ascii_alphanumeric());
    let value = env::var(variable).unwrap_or_default();
    message.split(flag).skip(1).any(is_flag)
        || message.contains(&format!("`{value}`"))
        || message.contains(&format!(" {value}: "))
}

/// Removes all environment variables from `command`.
pub(crate) fn without_environment(command: Command) -> Command {
    without(command, &|_| true)
}

/// The variable that causes the error: without it, there is another error or none. clap doesn't say where a value comes
/// from.
fn to_blame(command: &Command, words: &[OsString], error: &clap::Error) -> Option<String> {
    let message_with_it = usage_error::message(error);
    let mut variables = BTreeSet::new();
    collect_set(command, &mut variables);
    let is_to_blame = |variable: &&OsString| {
        let command = without(command.clone(), &|name| name == variable.as_os_str());
        let parsed = command.try_get_matches_from(words);
        parsed.map_or_else(|error| usage_error::message(&error) != message_with_it, |_| true)
    };
    let variable = variables.iter().find(is_to_blame)?;
    Some(variable.to_string_lossy().into_owned())
}

fn collect_set(command: &Command, variables: &mut BTreeSet<OsString>) {
    let names = command.get_arguments().filter_map(|arg| arg.get_env());
    variables.extend(names.filter(|name| env::var_os(name).is_some()).map(OsStr::to_owned));
    command.get_subcommands().for_each(|subcommand| collect_set(subcommand, variables));
}

/// Removes the environment variables that `is_meant` selects from `command`.
fn without(command: Command, is_meant: &dyn Fn(&OsStr) -> bool) -> Command {
    let command = command.mut_args(|arg| {
        let is_meant = arg.get_env().is_some_and(is_meant);
        if is_meant { arg.env(Resettable::<ClapOsStr>::Reset) } else { arg }
    });
    command.mut_subcommands(|subcommand| without(subcommand, is_meant))
}

fn is_empty(name: &OsStr) -> bool {
    env::var_os(name).is_some_and(|value| value.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_about_a_flag_or_its_value() {
        // PATH is set for every test, and never to this.
        let is_about = |message| is_about(message, "--tls-key", "PATH");
        assert!(is_about("--tls-cert needs --tls-key"));
        assert!(is_about("--tls-key needs a file"));
        assert!(!is_about("--tls-key-file needs a file"));
        assert!(!is_about("--tls-cert needs a file"));
    }
}
