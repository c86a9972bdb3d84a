//! The hint for a command that needs the lock of a directory which a server has.

use std::ffi::OsString;

use crate::cli::reporting::output::quoted;
use crate::cli::system::running_server::RunningServer;

/// The flags of `append` that only apply to a directory. Each takes a value.
const OF_A_DIRECTORY: [&str; 5] =
    ["-d", "--dir", "--fsync", "--segment-bytes", "--max-record-bytes"];

/// Suggests the same command line for the server.
pub(crate) fn through_server(words: &[OsString], server: RunningServer) -> String {
    let command = with_server(words, &server.grpc.to_string());
    let command = Vec::from_iter(command.iter().map(|word| quoted(word))).join(" ");
    let hint = format!("a server has the directory, so use `proglog {command}`");
    if server.is_protected {
        return format!(
            "{hint}, with your flags for TLS and the login, such as --tls-ca and --user"
        );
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
        if OF_A_DIRECTORY.contains(&&*text) {
            flags.next();
        } else if !OF_A_DIRECTORY.contains(&name) && !text.starts_with("-d") {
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
        ] {
            let words = Vec::from_iter(typed.split(' ').map(OsString::from));
            assert_eq!(with_server(&words, "h:1"), Vec::from_iter(meant.split(' ')), "{typed}");
        }
    }
}
