//! Hints for the names that people give to partitions: `orders-1`, `orders:1`, or `orders~6` of six.

use std::ffi::OsString;

use clap::Command;

use crate::cli::reporting::context::Context;
use crate::cli::reporting::output::{counted, quoted};
use crate::cli::target::Target;
use crate::log::{LogChoice, LogName};

/// What people write between a topic and the number of its partition.
const SEPARATORS: [char; 8] = ['~', '-', '_', '.', ':', '/', '#', '['];

/// The words of subcommands that remove or overwrite something in a log.
const DESTRUCTIVE: [&str; 5] = ["truncate", "repair", "restore", "delete", "set"];

/// The hint for a name that was rejected or not found, if it is that of a topic in `target` with a number.
pub(crate) fn hint(
    name: &str,
    target: &Target,
    context: &Context,
    root: Command,
    words: &[OsString],
) -> Option<String> {
    let (topic, number) = name.strip_suffix(']').unwrap_or(name).rsplit_once(SEPARATORS)?;
    let topic = LogName::parse_topic(topic).ok()?;
    let number: u32 = number.parse().ok()?;
    let logs = target.logs_covered_by(&topic).ok()?;
    let describe = context.complete(&format!("`proglog topics describe {topic}` shows"));

    let Some(log) = logs.iter().find(|log| log.name.partition_number() == number) else {
        let last = logs.last()?.name.partition_number();
        // The usual hint says how to create a log: one that fills a hole, `app-2` beside `app`, or `events-2026`.
        let has_hole = last as usize >= logs.len();
        let is_far_beyond = number / 2 > last;
        let may_be_other_log = (last == 0 || is_far_beyond) && !name.contains('~');
        let partitions = counted(logs.len() as u64, "partition");
        return (!has_hole && !may_be_other_log).then(|| {
            format!("topic {topic} has {partitions}, counted from 0; {describe} the log of each")
        });
    };

    let log = if logs.len() > 1 { log.name.alone() } else { log.name.clone().into() };
    let fact = format!("partition {number} of topic {topic} is the log {log}");
    let command = corrected(words, name, &log);
    Some(match command.filter(|command| root.try_get_matches_from(command).is_ok()) {
        Some(command) => {
            let command = Vec::from_iter(command.iter().skip(1).map(|word| quoted(word)));
            format!("{fact}: use `proglog {}`", command.join(" "))
        }
        None => format!("{fact}; {describe} all"),
    })
}

/// The command line with `log` in place of `name`, if that is the value of `--log` or `--topic`.
///
/// A name such as `orders-1` may well mean another topic, so a command that destroys data must not be turned against
/// this one. Only a `~` leaves no doubt. A reset loses its `--yes`, and so only shows what it would do.
fn corrected(words: &[OsString], name: &str, choice: &LogChoice) -> Option<Vec<OsString>> {
    let has = |wanted: &str| words.iter().any(|word| word == wanted);
    if !name.contains('~') && DESTRUCTIVE.into_iter().any(has) {
        return None;
    }
    let (at, n_words) = ["--log", "--topic", "-t"].into_iter().find_map(|flag| {
        let apart = words.windows(2).position(|pair| pair[0] == flag && pair[1] == name);
        let joined = words.iter().position(|word| *word == *format!("{flag}={name}"));
        apart.map(|at| (at, 2)).or(joined.map(|at| (at, 1)))
    })?;
    let log = &choice.log;
    let flags = match has("groups") {
        true => format!("--topic {} --partition {}", log.topic(), log.partition_number()),
        false => format!("--log {choice}"),
    };
    let mut command = words.to_vec();
    command.splice(at..at + n_words, flags.split(' ').map(OsString::from));
    if has("groups") {
        command.retain(|word| word != "--yes" && word != "-y");
    }
    Some(command)
}
