//! Completes the commands that hints suggest, so that they work as printed.
//!
//! In a hint, a command stands between backticks and begins with `proglog`. Its flags state its target:
//! - With `-d DIR`, it is about that directory, such as a backup, and gets nothing from the caller.
//! - With `--server`, it keeps that server. With `--log`, `--topic` or `--all`, it keeps those logs.
//! - A `backup` is about all logs, since the restore that follows it replaces all.
//! - The rest of its target is the caller's, and [`complete`] adds the flags for it that the command accepts.

use std::ffi::OsStr;
use std::path::Path;

use super::output::quoted;
use crate::log::{LogChoice, LogName};

pub(crate) const DIR: &str = "--dir";
pub(crate) const SERVER: &str = "--server";
pub(crate) const LOG: &str = "--log";
pub(crate) const TOPIC: &str = "--topic";

/// The flags with which each command names its target. The first row that fits counts. The commands without a row
/// take none, or never mean the caller's directory, as `restore` and `serve` in a hint.
const TARGET_FLAGS: [(&str, &[&str]); 25] = [
    ("append", &[DIR, SERVER, LOG, TOPIC]),
    ("read", &[DIR, SERVER, LOG, TOPIC]),
    ("info", &[DIR, SERVER, LOG, TOPIC]),
    ("verify", &[DIR, LOG, TOPIC]),
    ("repair", &[DIR, LOG, TOPIC]),
    ("truncate", &[DIR, SERVER, LOG, TOPIC]),
    ("pack", &[DIR, LOG]),
    ("dump-index", &[DIR, LOG, TOPIC]),
    ("top", &[DIR, SERVER, LOG, TOPIC]),
    ("cursors", &[DIR, SERVER, LOG]),
    ("backup", &[DIR, SERVER, LOG]),
    ("logs", &[DIR, SERVER]),
    ("topics restore --cancel", &[SERVER]),
    ("topics restore --replace", &[SERVER]),
    ("topics restore", &[]),
    ("topics", &[DIR, SERVER]),
    ("groups", &[DIR, SERVER]),
    ("transactions", &[DIR, SERVER]),
    ("promote", &[DIR]),
    ("cluster init", &[DIR]),
    ("cluster recover", &[DIR]),
    ("cluster forget", &[DIR]),
    ("cluster", &[SERVER]),
    ("bucket verify", &[]),
    ("bucket", &[SERVER]),
];

/// The directory or the server of a command, as flags with a space before each.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PlaceFlags {
    /// Empty for the default directory.
    Directory(String),
    /// With the flags for TLS and the login.
    Server(String),
}

impl Default for PlaceFlags {
    fn default() -> PlaceFlags {
        PlaceFlags::Directory(String::new())
    }
}

impl PlaceFlags {
    pub(crate) fn directory(path: &Path) -> PlaceFlags {
        PlaceFlags::Directory(flag(DIR, path.as_os_str()))
    }
}

/// The logs that a command was given.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Scope {
    /// Neither a log nor a topic.
    #[default]
    Unnamed,
    /// One log, which may be the default one.
    Log(LogChoice),
    Topic(LogName),
}

/// The flags with which a command names its target. `command` is its words after `proglog`.
pub(crate) fn target_flags(command: &str) -> &'static [&'static str] {
    let begins_with = |name: &str| {
        command.strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
    };
    TARGET_FLAGS.iter().find(|(name, _)| begins_with(name)).map_or(&[], |(_, flags)| *flags)
}

/// The subcommands that accept a flag.
pub(crate) fn commands_with(flag: &str) -> Vec<&'static str> {
    TARGET_FLAGS.iter().filter(|(_, flags)| flags.contains(&flag)).map(|(name, _)| *name).collect()
}

/// A flag and its value, after a space.
pub(crate) fn flag(name: &str, value: &OsStr) -> String {
    let separator = if value.as_encoded_bytes().starts_with(b"-") { '=' } else { ' ' };
    format!(" {name}{separator}{}", quoted(value))
}

/// Gives each command in a text the flags for `place` and `scope`, unless it states its own.
pub(crate) fn complete(text: &str, place: &PlaceFlags, scope: &Scope) -> String {
    let mut completed = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once("`proglog ") {
        // A quoted name may contain a backtick.
        let mut ends = after.match_indices('`').map(|(end, _)| end);
        let Some(end) = ends.find(|end| shlex::split(&after[..*end]).is_some()) else { break };
        let command = complete_command(&after[..end], place, scope);
        completed.push_str(&format!("{before}`proglog {command}`"));
        rest = &after[end + 1..];
    }
    completed + rest
}

/// Puts a name in the place of `NAME` in the commands of a text.
pub(crate) fn fill_name(text: &str, name: &str) -> String {
    let name = quoted(name.as_ref());
    let fill = |part: &str| match part.split_once(" NAME") {
        Some((before, after)) if part.starts_with("proglog ") => {
            // Without the separator, the name would be taken for a flag.
            if name.trim_start_matches(['\'', '"']).starts_with('-') {
                format!("{before}{after} -- {name}")
            } else {
                format!("{before} {name}{after}")
            }
        }
        _ => part.to_owned(),
    };
    Vec::from_iter(text.split('`').map(fill)).join("`")
}

fn complete_command(command: &str, place: &PlaceFlags, scope: &Scope) -> String {
    // A quoted name may contain the separator of the operands.
    let mut separators = command.match_indices(" -- ").map(|(start, _)| start);
    let separator = separators.find(|start| shlex::split(&command[..*start]).is_some());
    let (head, operands) = command.split_at(separator.unwrap_or(command.len()));
    let words = shlex::split(head).unwrap_or_default();
    let has = |flag: &str| words.iter().any(|word| word.split('=').next() == Some(flag));
    if has("-d") || has(DIR) || has("--help") {
        return command.to_owned();
    }
    let accepts = |flag: &str| target_flags(command).contains(&flag);

    let logs = match scope {
        _ if has(LOG) || has(TOPIC) || has("--all") || command.starts_with("backup ") => {
            String::new()
        }
        Scope::Log(log) if accepts(LOG) => name_flag(LOG, &log.to_string()),
        Scope::Topic(topic) if accepts(TOPIC) => name_flag(TOPIC, topic.as_str()),
        _ => String::new(),
    };
    let place = match place {
        _ if has(SERVER) => "",
        PlaceFlags::Directory(flags) if accepts(DIR) => flags,
        PlaceFlags::Server(flags) if accepts(SERVER) => flags,
        // A client doesn't know the server's directory. Without a flag, the command would take the default one.
        PlaceFlags::Server(_) if accepts(DIR) => " --dir SERVER_DIR",
        _ => "",
    };
    format!("{head}{logs}{place}{operands}")
}

/// `--log` for this log, whether or not its topic has other partitions.
pub(crate) fn log_flag(log: &LogName) -> String {
    name_flag(LOG, &log.alone().to_string())
}

/// Like [`flag`]. No name of a log needs quotes.
fn name_flag(flag: &str, name: &str) -> String {
    let separator = if name.starts_with('-') { '=' } else { ' ' };
    format!(" {flag}{separator}{name}")
}

/// Removes the user and the password from each URL in a text. Hints repeat what was typed, and end up in logs.
pub(crate) fn without_passwords(text: &str) -> String {
    let strip = |word: &str| {
        let (scheme, rest) = word.split_once("://")?;
        let (login, host) = rest.rsplit_once('@')?;
        login.contains(':').then(|| format!("{scheme}://{host}"))
    };
    text.split_inclusive(char::is_whitespace)
        .map(|word| strip(word).unwrap_or_else(|| word.to_owned()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn completed(command: &str, place: &PlaceFlags) -> String {
        let scope = Scope::Log(LogChoice::parse("t~1").expect("a name"));
        let text = complete(&format!("`proglog {command}`"), place, &scope);
        assert_eq!(complete(&text, place, &scope), text, "a second layer changes nothing");
        text["`proglog ".len()..text.len() - 1].to_owned()
    }

    #[test]
    fn a_command_gets_the_flags_that_it_accepts_and_lacks() {
        let dir = PlaceFlags::directory(Path::new("my logs"));
        let server = PlaceFlags::Server(" --server h:1".to_owned());
        for (command, place, expected) in [
            ("verify", &dir, "verify --log t~1 --dir 'my logs'"),
            ("verify --all", &dir, "verify --all --dir 'my logs'"),
            ("verify", &server, "verify --log t~1 --dir SERVER_DIR"),
            ("topics list", &server, "topics list --server h:1"),
            ("cluster status", &dir, "cluster status"),
            ("cluster init", &dir, "cluster init --dir 'my logs'"),
            ("-d backup logs delete t --yes", &server, "-d backup logs delete t --yes"),
            ("truncate --server HOST:PORT", &dir, "truncate --server HOST:PORT --log t~1"),
            ("cursors set 'a`b' 1", &server, "cursors set 'a`b' 1 --log t~1 --server h:1"),
            ("backup --server ADDR DEST", &server, "backup --server ADDR DEST"),
            ("groups describe 'a -- b'", &server, "groups describe 'a -- b' --server h:1"),
            ("transactions abort -- -x", &server, "transactions abort --server h:1 -- -x"),
        ] {
            assert_eq!(completed(command, place), expected);
        }
    }

    #[test]
    fn a_name_is_filled_in_as_one_operand() {
        for (name, command) in [
            ("t", "logs set t --compact"),
            ("a b", "logs set 'a b' --compact"),
            ("-t", "logs set --compact -- -t"),
        ] {
            let text = fill_name("NAME: `proglog logs set NAME --compact`", name);
            assert_eq!(text, format!("NAME: `proglog {command}`"));
        }
    }

    #[test]
    fn a_url_loses_only_its_login() {
        let text = "`proglog bucket verify s3://KEY:a/b@bucket/x` or https://h:1/ for t@1";
        let expected = "`proglog bucket verify s3://bucket/x` or https://h:1/ for t@1";
        assert_eq!(without_passwords(text), expected);
    }
}
