//! The hint for a command that needs the lock of a directory which a server has.

use std::ffi::OsString;

use crate::cli::reporting::output::quoted;
use crate::cli::system::running_server::RunningServer;
use crate::log::LogChoice;

/// The flags of `append` that only apply to a directory. Each takes a value.
const OF_A_DIRECTORY: [&str; 5] =
    ["-d", "--dir", "--fsync", "--segment-bytes", "--max-record-bytes"];

/// The flags of a pipe that rotates its log, with a value and without one.
const LIMITS: [&str; 3] = ["--retain-bytes", "--retain-age", "--hold-bytes"];
const SWITCHES: [&str; 2] = ["--rotate", "--compress"];

/// Suggests the same command line for the server.
pub(crate) fn through_server(words: &[OsString], log: &LogChoice, server: RunningServer) -> String {
    let mut command = with_server(words, &server.grpc.to_string());
    // Only a pipe takes the name of a topic for its first partition.
    for at in 0..command.len() {
        if command[at].to_string_lossy().starts_with("--log=") {
            command[at] = format!("--log={log}").into();
        } else if at > 0 && command[at - 1] == "--log" {
            command[at] = log.to_string().into();
        }
    }
    let command = Vec::from_iter(command.iter().map(|word| quoted(word))).join(" ");
    let mut hint = format!("a server has the directory, so use `proglog {command}`");
    if server.is_protected {
        hint += ", with your flags for TLS and the login, such as --tls-ca and --user";
    }
    let is_of_pipe = |word: &OsString| {
        LIMITS.iter().chain(&SWITCHES).any(|flag| word.to_string_lossy().starts_with(flag))
    };
    if words.iter().any(is_of_pipe) {
        hint += ". The server then applies its own limits; to keep those of the pipe, stop the server instead";
    }
    hint
}

/// The words after the program's name, with `--server` in place of the flags for a directory.
fn with_server(words: &[OsString], address: &str) -> Vec<OsString> {
    let n_before_files = words.iter().position(|word| word == "--").unwrap_or(words.len());
    let (flags, files) = words.split_at(n_before_files);
    let mut command = Vec::new();
    let mut flags = flags.iter().skip(1);
    while let Some(word) = flags.next() {
        let text = word.to_string_lossy();
        let name = text.split('=').next().unwrap_or_default();
        if OF_A_DIRECTORY.contains(&name) || LIMITS.contains(&name) {
            if name == text {
                flags.next();
            }
        } else if name == "--first-offset" {
            // In a log that exists, both flags demand the same.
            command.push(text.replacen("first", "expect", 1).into());
        } else if !SWITCHES.contains(&name) && !text.starts_with("-d") {
            command.push(word.clone());
        }
    }
    command.extend(["--server".into(), address.into()]);
    command.extend_from_slice(files);
    command
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_server_takes_the_place_of_the_directory() {
        for (typed, meant) in [
            ("proglog append", "append --server h:1"),
            ("proglog -d x append -k a --fsync never f", "append -k a f --server h:1"),
            ("proglog -dx append --segment-bytes=1MiB -- -d", "append --server h:1 -- -d"),
            ("proglog append --retain-bytes 1GiB --compress -k a", "append -k a --server h:1"),
            ("proglog append --rotate --retain-age=1d --hold-bytes 1GiB", "append --server h:1"),
            ("proglog append --first-offset 7", "append --expect-offset 7 --server h:1"),
        ] {
            let words = Vec::from_iter(typed.split(' ').map(OsString::from));
            assert_eq!(with_server(&words, "h:1"), Vec::from_iter(meant.split(' ')), "{typed}");
        }
    }
}
