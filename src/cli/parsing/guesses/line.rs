//! The words of a command line: which are flags, and which are their values.

use std::ffi::{OsStr, OsString};

use clap::{Arg, Command};

/// Whether the next word is the value of this flag; `None` if no command has the flag.
pub(super) fn next_is_value(word: &str, commands: &[&Command]) -> Option<bool> {
    let find = |is_it: &dyn Fn(&Arg) -> bool| {
        commands.iter().flat_map(|command| command.get_arguments()).find(|arg| is_it(arg))
    };
    if let Some(long) = word.strip_prefix("--") {
        let name = long.split('=').next();
        let arg = find(&|arg| arg.get_long() == name)?;
        return Some(arg.get_action().takes_values() && !long.contains('='));
    }
    let mut letters = word.strip_prefix('-')?.chars();
    while let Some(letter) = letters.next() {
        if find(&|arg| arg.get_short() == Some(letter))?.get_action().takes_values() {
            return Some(letters.as_str().is_empty());
        }
    }
    Some(false)
}

/// Whether the word is one of these flags, and the value that is attached to it: `--since=1h`, `-n5`. In `flags`, `N`
/// stands for a bare number, and `-N` for one with a dash.
pub(super) fn value_of<'a>(flags: &[&str], word: &'a str) -> Option<Option<&'a str>> {
    flags.iter().find_map(|flag| match *flag {
        "N" => is_number(word).then_some(Some(word)),
        "-N" => word.strip_prefix('-').filter(|number| is_number(number)).map(Some),
        _ if *flag == word => Some(None),
        _ if flag.starts_with("--") => word.strip_prefix(flag)?.strip_prefix('=').map(Some),
        _ => word.strip_prefix(flag).filter(|value| is_number(value)).map(Some),
    })
}

/// Splits combined flags of `tail`: `-5f` and `-fn5` are two each.
pub(super) fn separated(word: &OsStr) -> Vec<OsString> {
    if let Some(number) = word.to_str().and_then(|word| word.strip_prefix("-fn"))
        && (number.is_empty() || is_number(number))
    {
        return vec!["-f".into(), format!("-n{number}").into()];
    }
    let text = word.to_str().and_then(|word| word.strip_suffix('f')).unwrap_or_default();
    match text.strip_prefix('-') {
        Some(number) if is_number(number) => vec![text.into(), "-f".into()],
        _ => vec![word.into()],
    }
}

pub(super) fn is_number(word: &str) -> bool {
    !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_digit())
}
