//! Notes about the topics of the logs that a command works on.

use super::context::Context;
use super::failure::Failure;
use crate::log::{LogName, describe_hole};

/// What the commands that show a log do with `--topic`.
pub(crate) const SHOWS_ALL: &str = "all partitions are shown";

/// Refuses the name of a topic with several partitions, where a command takes one log. `use_of_topic` says what the
/// command does with `--topic`, if it can take a whole topic.
pub(crate) fn several_partitions(topic: &LogName, use_of_topic: Option<&str>) -> Failure {
    let first = topic.alone();
    let for_all = match use_of_topic {
        Some(effect) => format!("with `--topic {topic}` in its place, {effect}"),
        None => format!("`proglog topics describe {topic}` lists all"),
    };
    Failure::usage(format!("{topic} is a topic with several partitions, not one log"))
        .hint(format!("`--log {first}` names its first partition; {for_all}"))
}

/// Reports the holes in the topics of these logs, with the commands that fill them.
pub(crate) fn note_holes<'a>(logs: impl IntoIterator<Item = &'a LogName>, context: &Context) {
    let mut logs = Vec::from_iter(logs);
    logs.sort_by_cached_key(|log| (log.topic(), log.partition_number()));
    let topics = logs.chunk_by(|one, other| one.topic() == other.topic());
    for (missing, hole) in topics.filter_map(|logs| describe_hole(logs.iter().copied())) {
        let topic = missing.topic();
        let missing = missing.alone();
        context.note(&format!(
            "topic {topic}: {hole}; `proglog logs create {missing}` fills the hole"
        ));
    }
}

/// Describes a hidden topic for the status of a server or a cluster.
#[cfg(feature = "program")]
pub(crate) fn describe_restore(restore: &crate::wire::v1::UnfinishedRestore) -> String {
    let topic = &restore.topic;
    format!(
        "the restore of topic {topic} is unfinished, and takes {}. If it was abandoned, repeat it, or drop it with \
         `proglog topics restore --cancel {topic}`",
        super::output::binary_bytes(restore.size_bytes)
    )
}
