//! Notes about the topics of the logs that a command works on.

use super::context::Context;
use crate::log::{LogName, describe_hole};

/// Says that a command works on partition 0 alone.
pub(crate) fn note_one_partition(context: &Context) {
    let topic = &context.log;
    // With the log in the context, the suggested command would get a `--log`.
    Context { log: LogName::default(), ..context.clone() }.note(&format!(
        "this is only partition 0 of topic {topic}; `proglog read --topic {topic}` reads all"
    ));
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
