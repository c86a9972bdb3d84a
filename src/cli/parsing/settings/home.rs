//! `~` and variables in paths that no shell has expanded, as in a configuration file.

use std::any::TypeId;
use std::env;
use std::path::{Path, PathBuf};

use clap::Arg;

/// Replaces `~` in `text` by the home directory, if `arg` takes a path.
pub(super) fn expanded(arg: &Arg, text: String) -> Result<String, String> {
    if arg.get_value_parser().type_id() != TypeId::of::<PathBuf>() {
        return Ok(text);
    }
    expand(text, env::home_dir().as_deref())
}

/// Replaces `~` in the log's directory by the home directory. Shells don't do it in `--dir=~/log`, nor does a unit
/// file. If there is a directory with the name `~`, that one is used.
pub(crate) fn directory(dir: &Path) -> PathBuf {
    if Path::new("~").exists() {
        return dir.to_owned();
    }
    below(dir, env::home_dir().as_deref())
}

fn below(dir: &Path, home: Option<&Path>) -> PathBuf {
    match (dir.strip_prefix("~"), home.filter(|home| home.is_absolute())) {
        (Ok(rest), Some(home)) => home.join(rest),
        _ => dir.to_owned(),
    }
}

fn expand(text: String, home: Option<&Path>) -> Result<String, String> {
    if text.starts_with("$HOME") || text.starts_with("${") {
        return Err(format!(
            "`{text}`: variables aren't replaced in this file; write the whole path"
        ));
    }
    let Some(rest) = text.strip_prefix('~') else { return Ok(text) };
    if !rest.is_empty() && !rest.starts_with('/') {
        return Err(format!("`{text}`: only ~/ is the home directory; write ./{text} for a file"));
    }
    match home.filter(|home| home.is_absolute()).and_then(Path::to_str) {
        Some(home) => Ok(format!("{}{rest}", home.trim_end_matches('/'))),
        None => Err(format!("`{text}`: there is no home directory here; write the whole path")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expand(text: &str, home: Option<&str>) -> Result<String, String> {
        super::expand(text.to_owned(), home.map(Path::new))
    }

    #[test]
    fn a_tilde_that_no_shell_has_replaced_is_the_home_directory() {
        for (dir, home, meant) in [
            ("~/log", Some("/home/a"), "/home/a/log"),
            ("./~/log", Some("/home/a"), "./~/log"),
            ("~b/log", Some("/home/a"), "~b/log"),
            ("~/log", Some(""), "~/log"),
            ("~/log", None, "~/log"),
        ] {
            assert_eq!(below(dir.as_ref(), home.map(Path::new)), Path::new(meant), "{dir}");
        }
    }

    #[test]
    fn a_tilde_is_the_home_directory() {
        for (text, path) in [
            ("~/log", "/home/a/log"),
            ("~", "/home/a"),
            ("/x/~", "/x/~"),
            ("./~", "./~"),
            ("log", "log"),
        ] {
            assert_eq!(expand(text, Some("/home/a")).as_deref(), Ok(path), "{text}");
        }
        assert_eq!(expand("~/log", Some("/")).as_deref(), Ok("/log"));
        for (text, home, said) in [
            ("~b/log", Some("/home/a"), "only ~/"),
            ("~/log", None, "no home directory"),
            ("~/log", Some(""), "no home directory"),
            ("$HOME/log", Some("/home/a"), "aren't replaced"),
            ("${HOME}/log", Some("/home/a"), "aren't replaced"),
        ] {
            let message = expand(text, home).expect_err(text);
            assert!(message.contains(said), "{text}: {message}");
        }
    }
}
