//! Decides whether a word without a flag names a topic, one of its logs or a directory, as in `read orders`.

use std::ffi::{OsStr, OsString};
use std::path::Path;

use clap::Command;

use super::line::is_number;
use crate::cli::system::log_dir::is_log;
use crate::log::{LogChoice, LogName};
use crate::text::offset_spec::OffsetSpec;

/// Looks up whether the directory or the server of the command line has this topic.
pub(crate) type IsTopic<'a> = &'a dyn Fn(&LogName) -> bool;

/// The topic or the log that a word names. A directory with a log comes first, and a word that is no file can't be
/// meant as a directory.
pub(super) fn as_log_name(word: &OsStr, is_topic: IsTopic<'_>) -> Option<LogChoice> {
    let text = word.to_str().filter(|text| OffsetSpec::parse(text).is_err() && *text != "help")?;
    let name = LogChoice::parse(text).ok().filter(|_| !is_log(word))?;
    let looks_like_file = Path::new(word).exists() || text.contains('.');
    (!looks_like_file || is_topic(&name.log.topic_name())).then_some(name)
}

/// Whether a command line has a whole topic, and an offset or a cursor, which belong to one partition.
pub(super) fn needs_partition(root: &Command, words: Vec<OsString>) -> bool {
    let Ok(matches) = root.clone().try_get_matches_from(words) else { return false };
    match matches.subcommand() {
        Some(("read" | "truncate", flags))
            if !flags.contains_id("topic") || flags.contains_id("partition") =>
        {
            false
        }
        Some(("read", read)) => {
            let offset = read.get_one::<OffsetSpec>("offset");
            matches!(offset, Some(OffsetSpec::From(_) | OffsetSpec::Range { .. }))
                || read.contains_id("cursor")
        }
        Some(("truncate", truncate)) => {
            let mut before = truncate.get_raw("before").into_iter().flatten();
            before.any(|value| value.to_str().is_some_and(is_number))
        }
        _ => false,
    }
}
