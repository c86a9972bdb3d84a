//! The check of `--final`: nobody uses Kafka any longer, and the copy has all that it has.

use std::collections::BTreeSet;

use super::summary::{ComparedGroup, ComparedTopic, Comparison};
use crate::backup::error::BackupError;
use crate::backup::error::kafka::KafkaCopyError;
use crate::backup::session::Session;
use crate::log::{GroupChange, LogName};
use crate::text::words::{named, quoted};

/// The topic of a schema registry, whose records the copy needs although its name is like a provider's.
const SCHEMAS: &str = "_schemas";

/// One reason why a copy isn't final, and what to do about it.
type Obstacle = (String, &'static str);

/// Fails with every reason why clients can't move to the copy yet.
pub(crate) fn check(comparison: &Comparison) -> Result<(), BackupError> {
    let obstacles = of_topics(comparison).into_iter().chain(of_groups(comparison)).flatten();
    let (reasons, remedies): (Vec<_>, Vec<_>) = obstacles.unzip();
    if reasons.is_empty() {
        return Ok(());
    }
    let remedies = remedies.into_iter().map(str::to_owned).chain(exclusion(comparison)).collect();
    Err(KafkaCopyError::NotFinal { reasons, remedies }.into())
}

/// The remedy for topics that the provider itself keeps busy, such as `__amazon_msk_canary`. Nobody can stop that, and
/// the brokers don't mark those topics as internal. Only the user knows whose they are, so none is left out unasked.
fn exclusion(comparison: &Comparison) -> Option<String> {
    let moved = comparison.topics.iter().filter(|(_, topic)| !topic.has_same_ends());
    let moved = moved.map(|(name, _)| name.as_str()).filter(|name| *name != SCHEMAS);
    let active = comparison.groups.iter().filter(|group| group.differs || group.n_members > 0);
    let consumed = active.flat_map(|group| &group.topics).map(String::as_str);

    // Most providers begin their names with an underscore.
    let busy = moved.clone().chain(consumed);
    let names = BTreeSet::from_iter(busy.filter(|it| it.starts_with('_') && *it != SCHEMAS));
    if names.is_empty() {
        let remedy = "if only your provider writes to such a topic, leave it out with --exclude";
        return (moved.count() > 0).then(|| remedy.to_owned());
    }
    let flags = Vec::from_iter(names.iter().map(|name| format!("--exclude {name}"))).join(" ");
    let topics = named("topic", &Vec::from_iter(names))?;
    Some(format!("if only your provider uses {topics}, add {flags}"))
}

/// Names the topics that keep a server from starting on the copy: this run has left them out, and they aren't final.
pub(crate) fn note_left_out(session: &Session<'_>) -> Result<(), BackupError> {
    if session.backup.as_of().is_none() {
        return Ok(());
    }
    let final_topics = session.own(session.backup.final_topics())?;
    let mut names = session.own(session.backup.catalog())?.topic_names();
    names.retain(|topic| !session.options.selects(topic) && !final_topics.contains(topic));
    if let Some(topics) = named("topic", &Vec::from_iter(names.iter().map(LogName::as_str))) {
        session.observer.note(&format!(
            "{topics}: left out of this run, so the copy may be out of date. To serve it all the same, run \
             `proglog -d {} promote --yes --skip-offsets 0`",
            quoted(session.path.as_os_str())
        ));
    }
    Ok(())
}

/// Stores that the run's topics have passed the check, so that they can be served or restored as they are.
pub(crate) fn store_result(session: &Session<'_>) -> Result<(), BackupError> {
    session.own(session.backup.finish_kafka_move(&|topic| session.options.selects(topic)))
}

fn of_topics(comparison: &Comparison) -> Vec<Option<Obstacle>> {
    let topics = |is_meant: fn(&ComparedTopic) -> bool| {
        let meant = comparison.topics.iter().filter(|(_, topic)| is_meant(topic));
        named("topic", &Vec::from_iter(meant.map(|(name, _)| name)))
    };
    vec![
        topics(|it| it.error.is_some()).map(|topics| {
            (format!("{topics} can't be read"), "check the brokers and the user's permissions")
        }),
        topics(ComparedTopic::has_open_transaction).map(|topics| {
            let remedy = "let the producer end its transaction, or wait until Kafka aborts it";
            (format!("a transaction is open in {topics}"), remedy)
        }),
        topics(|it| !it.has_same_ends())
            .map(|topics| (format!("the end of {topics} has moved"), "stop all producers")),
    ]
}

fn of_groups(comparison: &Comparison) -> Vec<Option<Obstacle>> {
    let groups = |is_meant: fn(&ComparedGroup) -> bool| {
        let meant = comparison.groups.iter().filter(|group| is_meant(group));
        named("group", &Vec::from_iter(meant.map(|group| &group.name)))
    };
    vec![
        comparison.maybe_hidden.as_ref().map(|_| {
            let remedy = "give the user the permission Describe on the cluster";
            ("Kafka may have groups that it doesn't list for this user".to_owned(), remedy)
        }),
        groups(|it| it.error.is_some()).map(|groups| {
            (format!("{groups} can't be read"), "check that the user may describe all groups")
        }),
        groups(|it| it.n_members > 0).map(|groups| {
            let remedy = "stop all consumers, and wait until their sessions have timed out";
            (format!("there are members in {groups}"), remedy)
        }),
        groups(|it| it.differs && has_valid_name(it)).map(|groups| {
            (format!("the offsets of {groups} have moved"), "stop whatever commits offsets")
        }),
        groups(|it| it.differs && !has_valid_name(it)).map(|groups| {
            let remedy = "commit those offsets under another name, and delete the group in Kafka";
            (format!("the name of {groups} isn't allowed"), remedy)
        }),
    ]
}

fn has_valid_name(group: &ComparedGroup) -> bool {
    GroupChange::check_name(&group.name).is_ok()
}
