//! `--topic` as another name for `--log`, for the commands that have no flag of that name with its own meaning.
//!
//! It has no variable and no key in the configuration file: a topic that is set there for `read` would silently narrow
//! a nightly backup.

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches};

use crate::cli::reporting::failure::Failure;
use crate::log::LogChoice;

pub(crate) const ID: &str = "log_alias";

/// The flag, which also holds for the subcommands of its command.
pub(crate) fn flag() -> Arg {
    let flag = Arg::new(ID).short('t').long("topic").value_name("NAME").global(true);
    flag.value_parser(LogChoice::parse).help("Another name for --log").display_order(0)
}

/// The log that the flag names, if it is given.
pub(crate) fn typed(matches: &ArgMatches) -> Result<Option<LogChoice>, Failure> {
    let command = matches.subcommand().map(|(_, command)| command);
    let log = command.and_then(|command| command.try_get_one::<LogChoice>(ID).ok()?);
    if log.is_some() && matches.value_source("log") == Some(ValueSource::CommandLine) {
        return Err(Failure::usage("--topic is another name for --log here").hint("leave one out"));
    }
    Ok(log.cloned())
}
