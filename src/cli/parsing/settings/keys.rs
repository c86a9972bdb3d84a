//! The keys of the configuration file: their names, and the lines that set them.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::Arg;

use crate::cli::parsing::log_alias;

/// A configuration file whose values are in use, and the lines of its keys.
#[derive(Debug)]
pub(crate) struct ConfigFile {
    pub(super) path: PathBuf,
    /// Line numbers by key, with the key's table, as in `serve.http-addr`.
    pub(super) lines: BTreeMap<String, usize>,
}

pub(super) fn dotted(subcommands: &[String], name: &str) -> String {
    subcommands.iter().map(String::as_str).chain([name]).collect::<Vec<_>>().join(".")
}

/// The flag's key in the file. `None` for flags that only make sense on the command line.
pub(super) fn key_of(arg: &Arg) -> Option<&str> {
    if arg.get_id() == log_alias::ID {
        return None;
    }
    arg.get_long().filter(|long| {
        !matches!(
            *long,
            "config"
                | "check-config"
                | "help"
                | "version"
                | "since"
                | "until"
                | "tail"
                | "last"
                | "yes"
                | "accept-loss"
                | "force"
                | "as"
                | "skip-offsets"
                | "kafka"
                | "final"
        )
    })
}
