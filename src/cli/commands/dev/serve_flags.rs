//! The flags that `dev` takes from `serve`. Their definitions are copied, so a new flag of `serve` is one of `dev`, too.
//! The values that were given are parsed again as a command line of `serve`, together with the defaults of `dev`.

use std::collections::BTreeMap;
use std::ffi::OsString;

use clap::builder::Resettable;
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args, Command, FromArgMatches, Id};

use crate::cli::commands::serve::{DevMode, ServeArgs};
use crate::cli::parsing::settings::without_environment;
use crate::cli::parsing::usage_error;
use crate::cli::reporting::failure::Failure;

pub(super) const KAFKA_ADDRESS: &str = "127.0.0.1:9092";

/// The defaults that differ from those of `serve`. A laptop's disk may well be fuller than a server's should be.
const DEFAULTS: [(&str, &str); 4] = [
    ("--kafka-addr", KAFKA_ADDRESS),
    ("--fsync", "never"),
    ("--disk-high", "100"),
    ("--grace", "1s"),
];

/// The flags whose default port is replaced if it is taken. Kafka's isn't, since the application under test would then
/// use the other broker.
const MOVABLE_PORTS: [&str; 2] = ["--http-addr", "--grpc-addr"];

/// The sections of the help, and the other flags, that only `serve` has.
const OMITTED_SECTIONS: [&str; 2] = ["Cluster", "Bucket"];
const OMITTED_FLAGS: [&str; 2] = ["--check-config", "--wal-bytes"];

/// The flags on the command line, each with its values. A switch has none.
#[derive(Clone, Debug)]
pub(super) struct ServeFlags(BTreeMap<String, Vec<OsString>>);

impl ServeFlags {
    /// The arguments for the server. With `takes_free_ports`, that applies to each address that isn't given.
    pub(super) fn to_serve(&self, takes_free_ports: bool) -> Result<ServeArgs, Failure> {
        let mut defaults = BTreeMap::from(DEFAULTS);
        if takes_free_ports {
            defaults.extend(
                ["--kafka-addr", "--http-addr", "--grpc-addr"].map(|flag| (flag, "127.0.0.1:0")),
            );
        }
        let mut flags = self.0.clone();
        for (flag, value) in defaults {
            flags.entry(flag.to_owned()).or_insert_with(|| vec![value.into()]);
        }
        let words = flags.iter().flat_map(|(flag, values)| words_of(flag, values));
        let mut args = serve_command()
            .try_get_matches_from(words)
            .and_then(|matches| ServeArgs::from_arg_matches(&matches))
            .map_err(|error| Failure::usage(usage_error::message(&error)))?;
        let movable_ports =
            MOVABLE_PORTS.into_iter().filter(|flag| !flags.contains_key(*flag)).collect();
        args.dev = Some(DevMode { movable_ports });
        Ok(args)
    }
}

fn words_of(flag: &str, values: &[OsString]) -> Vec<OsString> {
    if values.is_empty() {
        return vec![flag.into()];
    }
    values
        .iter()
        .map(|value| OsString::from_iter([flag.into(), "=".into(), value.clone()]))
        .collect()
}

fn serve_command() -> Command {
    without_environment(ServeArgs::augment_args(Command::new("serve"))).no_binary_name(true)
}

fn flag_of(arg: &Arg) -> String {
    format!("--{}", arg.get_long().unwrap_or_default())
}

fn is_shared(arg: &&Arg) -> bool {
    !OMITTED_SECTIONS.contains(&arg.get_help_heading().unwrap_or_default())
        && !OMITTED_FLAGS.contains(&flag_of(arg).as_str())
}

/// A flag of `serve`, as `dev` defines it.
fn adapted(arg: &Arg) -> Arg {
    let flag = flag_of(arg);
    // A default doesn't satisfy a flag that requires another one, so only the second parse checks that.
    let mut arg = arg.clone().requires(Resettable::<Id>::Reset);
    if let Some((_, value)) = DEFAULTS.into_iter().find(|(other, _)| *other == flag) {
        arg = arg.default_value(value);
    }
    if flag == "--kafka-addr" {
        arg = arg.help("Where Kafka's clients connect; port 0 takes any free one");
    }
    arg
}

impl Args for ServeFlags {
    fn augment_args(command: Command) -> Command {
        command.args(serve_command().get_arguments().filter(is_shared).map(adapted))
    }

    fn augment_args_for_update(command: Command) -> Command {
        ServeFlags::augment_args(command)
    }
}

impl FromArgMatches for ServeFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<ServeFlags, clap::Error> {
        let mut flags = BTreeMap::new();
        for arg in serve_command().get_arguments().filter(is_shared) {
            let id = arg.get_id().as_str();
            if matches.value_source(id) == Some(ValueSource::CommandLine) {
                let values =
                    if arg.get_action().takes_values() { matches.get_raw(id) } else { None };
                flags.insert(
                    flag_of(arg),
                    values.into_iter().flatten().map(OsString::from).collect(),
                );
            }
        }
        Ok(ServeFlags(flags))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.0.extend(ServeFlags::from_arg_matches(matches)?.0);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_default_ports_of_http_and_grpc_are_movable() {
        let movable = |flag: &str| {
            let flags = ServeFlags([(flag.to_owned(), vec!["127.0.0.1:8080".into()])].into());
            flags.to_serve(false).expect("valid").dev.expect("the mode").movable_ports
        };
        assert_eq!(movable("--health-addr"), ["--http-addr", "--grpc-addr"]);
        assert_eq!(movable("--http-addr"), ["--grpc-addr"]);
    }
}
