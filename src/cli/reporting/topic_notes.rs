//! Notes about the topics of the logs that a command works on.

use super::context::Context;
use super::failure::Failure;
use crate::log::{LogName, describe_hole};

/// Says that a command works on partition 0 alone, and what it would do with `--topic`.
pub(crate) fn note_one_partition(context: &Context, use_of_topic: Option<&str>) {
    let topic = &context.log;
    let advice = match use_of_topic {
        Some(effect) => format!("with `--topic {topic}` in place of --log, {effect}"),
        None => format!("`proglog read --topic {topic}` reads all"),
    };
    context.note(&format!("this is only partition 0 of topic {topic}; {advice}"));
}

/// Refuses the name of a topic with several partitions, where a command takes one log.
pub(crate) fn several_partitions(topic: &LogName) -> Failure {
    Failure::usage(format!(
        "topic {topic} has several partitions, but this command was given it as one log"
    ))
}

/// Reports the holes in the topics of these logs, with the commands that fill them.
pub(crate) fn note_holes<'a>(logs: impl IntoIterator<Item = &'a LogName>, context: &Context) {
    let mut logs = Vec::from_iter(logs);
    logs.sort_by_cached_key(|log| (log.topic(), log.partition_number()));
    let topics = logs.chunk_by(|one, other| one.topic() == other.topic());
    for (missing, hole) in topics.filter_map(|logs| describe_hole(logs.iter().copied())) {
        let topic = missing.topic();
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
