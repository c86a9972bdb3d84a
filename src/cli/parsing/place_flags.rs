//! Finds the flags that name a command's directory or server, so that its hints can name the same one.

use std::ffi::{OsStr, OsString};
use std::path::Path;

use clap::parser::ValueSource;
use clap::{ArgMatches, Command};

use super::log_target::LogTarget;
use crate::cli::reporting::suggestions::{DIR, PlaceFlags, SERVER, flag, target_flags};

pub(crate) const DEFAULT_DIR: &str = "./proglog-data";

/// The flags that name a directory or a server.
const PLACE_FLAGS: [&str; 4] = ["-d", DIR, SERVER, "--config"];

/// The flags that say how to log in to a server, or how to verify it. None has a secret as its value.
pub(crate) const LOGIN_FLAGS: [&str; 7] = [
    "--tls-ca",
    "--tls-server-name",
    "--client-cert",
    "--client-key",
    "--token-file",
    "--user",
    "--password-file",
];

/// The server that the environment or the configuration file names. `command` has the values of that file.
pub(crate) fn configured_server(command: Option<&Command>) -> Option<OsString> {
    let of_file = || {
        let args = command?.get_subcommands().flat_map(Command::get_arguments);
        args.filter(|arg| arg.get_id() == "server").find_map(|arg| arg.get_default_values().first())
    };
    let of_environment = std::env::var_os("PROGLOG_SERVER").filter(|value| !value.is_empty());
    of_environment.or_else(|| of_file().map(|value| value.as_os_str().to_owned()))
}

/// The flags for the server that a command uses. `None` if it has none.
pub(crate) fn of_server(matches: &ArgMatches, target: LogTarget) -> Option<PlaceFlags> {
    let (command, leaf) = leaf(matches);
    let address = match (value(leaf, SERVER), value(leaf, "--http")) {
        // The server's address for gRPC is unknown.
        (address, Some(_)) if address.is_none() || target == LogTarget::Http => {
            OsStr::new("HOST:PORT")
        }
        (Some(address), _) => address,
        (None, _) if target_flags(&command) == [SERVER] => OsStr::new("localhost:8400"),
        (None, _) => return None,
    };
    let login = LOGIN_FLAGS.into_iter().filter_map(|name| Some(flag(name, value(leaf, name)?)));
    Some(PlaceFlags::Server([server_flag(address), login.collect()].concat()))
}

/// `--server` for this address, without a login that was mistaken for a part of it.
pub(crate) fn server_flag(address: &OsStr) -> String {
    let address = address.to_string_lossy();
    flag(SERVER, address.rsplit('@').next().unwrap_or_default().as_ref())
}

/// The flags for the directory `root`. The default one needs none, unless a command could take another for it.
pub(crate) fn of_directory(matches: &ArgMatches, root: &Path, has_server: bool) -> PlaceFlags {
    let config = value(matches, "--config").map(|path| flag("--config", path));
    let is_default = root == Path::new(DEFAULT_DIR)
        && matches.value_source("dir") == Some(ValueSource::DefaultValue);
    if is_default && !has_server && config.is_none() {
        return PlaceFlags::default();
    }
    PlaceFlags::Directory([flag(DIR, root.as_os_str()), config.unwrap_or_default()].concat())
}

/// The words of the subcommand, such as `cluster status`, and its flags.
fn leaf(mut matches: &ArgMatches) -> (String, &ArgMatches) {
    let mut names = Vec::new();
    while let Some((name, below)) = matches.subcommand() {
        names.push(name);
        matches = below;
    }
    (names.join(" "), matches)
}

/// The value of a flag, wherever it comes from.
fn value<'a>(matches: &'a ArgMatches, flag: &str) -> Option<&'a OsStr> {
    let id = flag.trim_start_matches('-').replace('-', "_");
    matches.try_get_raw(&id).ok()??.next()
}

/// The words that name the place in a command line that can't be parsed.
pub(crate) fn typed(words: &[OsString]) -> Vec<OsString> {
    let is_kept = |flag: &str| PLACE_FLAGS.contains(&flag) || LOGIN_FLAGS.contains(&flag);
    let mut flags = Vec::new();
    let mut is_value = false;
    for word in words.iter().skip(1).take_while(|word| *word != "--") {
        let text = word.to_string_lossy();
        let name = text.split('=').next().unwrap_or_default();
        if is_kept(name) || text.starts_with("-d") || is_value {
            flags.push(word.clone());
        }
        is_value = !is_value && is_kept(&text);
    }
    flags
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flags_for_a_place_are_found_in_every_spelling() {
        let of = |words: &str| typed(&Vec::from_iter(words.split(' ').map(OsString::from)));
        assert_eq!(of("proglog -d x logs list"), ["-d", "x"]);
        assert_eq!(of("proglog -dx read --server h:1 -n 1"), ["-dx", "--server", "h:1"]);
        assert_eq!(of("proglog --dir=x read -- --server"), ["--dir=x"]);
    }
}
