//! Decides whether a word without a flag names a topic or a directory, as in `read orders`.

use std::ffi::OsStr;
use std::path::Path;

use crate::cli::system::log_dir::is_log;
use crate::log::LogName;
use crate::text::offset_spec::OffsetSpec;

/// Looks up whether the directory or the server of the command line has this topic.
pub(crate) type IsTopic<'a> = &'a dyn Fn(&LogName) -> bool;

/// The topic or the log that a word names. A directory with a log comes first, and a word that is no file can't be
/// meant as a directory.
pub(super) fn as_log_name(word: &OsStr, is_topic: IsTopic<'_>) -> Option<LogName> {
    let text = word.to_str().filter(|text| OffsetSpec::parse(text).is_err() && *text != "help")?;
    let name = LogName::new(text).ok().filter(|_| !is_log(word))?;
    let looks_like_file = Path::new(word).exists() || text.contains('.');
    (!looks_like_file || is_topic(&name.topic_name())).then_some(name)
}
