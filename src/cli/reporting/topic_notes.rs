//! Notes about the topics of the logs that a command works on.

use std::ffi::OsString;

use super::context::Context;
use super::output::quoted;
use crate::log::{LogName, describe_hole};

/// The flags that name a directory or a server.
const PLACE_FLAGS: [&str; 4] = ["-d", "--dir", "--server", "--config"];

/// The flags that say how to log in to a server, or how to verify it.
pub(crate) const LOGIN_FLAGS: [&str; 7] = [
    "--tls-ca",
    "--tls-server-name",
    "--client-cert",
    "--client-key",
    "--token-file",
    "--user",
    "--password-file",
];

/// The value of [`Context::place_flags`] for a command line. The environment and the default file of settings apply to a
/// suggested command anyway.
pub(crate) fn place_flags(words: &[OsString]) -> String {
    let is_kept = |flag: &str| PLACE_FLAGS.contains(&flag) || LOGIN_FLAGS.contains(&flag);
    let mut flags = String::new();
    let mut is_value = false;
    for word in words.iter().skip(1).take_while(|word| *word != "--") {
        let text = word.to_string_lossy();
        let name = text.split('=').next().unwrap_or_default();
        let is_flag = is_kept(name) || text.starts_with("-d");
        if is_flag || is_value {
            flags = format!("{flags} {}", quoted(word));
        }
        is_value = !is_value && is_kept(&text);
    }
    flags
}

/// Says that a command works on partition 0 alone, and what it would do with `--topic`.
pub(crate) fn note_one_partition(context: &Context, use_of_topic: Option<&str>) {
    let topic = &context.log;
    let advice = match use_of_topic {
        Some(effect) => format!("with `--topic {topic}` in place of --log, {effect}"),
        None => format!("`proglog read --topic {topic}{}` reads all", context.place_flags),
    };
    // With the log in the context, the suggested command would get a `--log`.
    Context { log: LogName::default(), ..context.clone() }
        .note(&format!("this is only partition 0 of topic {topic}; {advice}"));
}

/// Reports the holes in the topics of these logs, with the commands that fill them.
pub(crate) fn note_holes<'a>(logs: impl IntoIterator<Item = &'a LogName>, context: &Context) {
    let mut logs = Vec::from_iter(logs);
    logs.sort_by_cached_key(|log| (log.topic(), log.partition_number()));
    let topics = logs.chunk_by(|one, other| one.topic() == other.topic());
    for (missing, hole) in topics.filter_map(|logs| describe_hole(logs.iter().copied())) {
        let topic = missing.topic();
        let flags = &context.place_flags;
        context.note(&format!(
            "topic {topic}: {hole}; `proglog logs create {missing}{flags}` fills the hole"
        ));
    }
}

/// Describes a hidden topic for the status of a server or a cluster.
#[cfg(feature = "program")]
pub(crate) fn describe_restore(restore: &crate::wire::v1::UnfinishedRestore) -> String {
    let topic = &restore.topic;
    format!(
        "the restore of topic {topic} is unfinished, and takes {}. If it was abandoned, repeat it, or drop it with \
         `proglog topics delete {topic} --yes`",
        super::output::binary_bytes(restore.size_bytes)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flags_for_a_place_are_found_in_every_spelling() {
        let of = |words: &[&str]| place_flags(&Vec::from_iter(words.iter().map(OsString::from)));
        assert_eq!(of(&["proglog", "-d", "my logs", "logs", "list"]), " -d 'my logs'");
        assert_eq!(
            of(&["proglog", "-dx", "read", "--server", "h:1", "-n", "1"]),
            " -dx --server h:1"
        );
        assert_eq!(of(&["proglog", "--dir=x", "read", "--", "--server"]), " '--dir=x'");
    }
}
