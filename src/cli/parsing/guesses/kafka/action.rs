//! Finds the subcommand that a line for one of Kafka's tools stands for.
//!
//! rpk and kaf begin with a noun (`topic list`), and kafkactl with a verb (`get topics`). Kafka's scripts have the verb
//! as a flag (`kafka-topics.sh --list`), and kcat has only flags (`-C -t orders`).

use clap::Command;

use super::super::line::next_is_value;

const TOPICS: [&str; 2] = ["topic", "topics"];
const GROUPS: [&str; 5] = ["group", "groups", "consumer-group", "consumer-groups", "cg"];
const OFFSETS: [&str; 3] = ["offset", "offsets", "consumer-group-offset"];
const TRANSACTIONS: [&str; 3] = ["transaction", "transactions", "txn"];

const READ: [&str; 3] = ["read", "consume", "console-consumer"];
const APPEND: [&str; 3] = ["append", "produce", "console-producer"];

const LIST: [&str; 3] = ["list", "ls", "get"];
const DESCRIBE: [&str; 3] = ["describe", "show", "info"];
const DELETE: [&str; 3] = ["delete", "rm", "remove"];
const DELETE_OFFSETS: [&str; 2] = ["offset-delete", "delete-offsets"];
pub(super) const FIND_HANGING: &str = "find-hanging";

/// Nouns, verbs, and the subcommand that they stand for together.
const COMMANDS: [(&[&str], &[&str], &str); 18] = [
    (&TOPICS, &LIST, "topics list"),
    (&TOPICS, &DESCRIBE, "topics describe"),
    (&TOPICS, &["create", "add"], "topics create"),
    (&TOPICS, &["set", "alter", "alter-config"], "topics set"),
    (&TOPICS, &DELETE, "topics delete"),
    (&TOPICS, &READ, "read"),
    (&TOPICS, &APPEND, "append"),
    (&GROUPS, &LIST, "groups list"),
    (&GROUPS, &DESCRIBE, "groups describe"),
    (&GROUPS, &["reset", "reset-offsets", "seek", "commit"], "groups reset"),
    (&GROUPS, &DELETE, "groups delete"),
    (&GROUPS, &DELETE_OFFSETS, "groups delete"),
    (&OFFSETS, &["reset"], "groups reset"),
    (&OFFSETS, &DELETE, "groups delete"),
    (&TRANSACTIONS, &LIST, "transactions list"),
    (&TRANSACTIONS, &DESCRIBE, "transactions list"),
    (&TRANSACTIONS, &[FIND_HANGING], "transactions list"),
    (&TRANSACTIONS, &["abort", "forceTerminateTransaction"], "transactions abort"),
];

/// kcat's modes, and their subcommands.
const MODES: [(&str, &str); 3] = [("-C", "read"), ("-P", "append"), ("-L", "topics describe")];

/// What a line asks for.
pub(super) struct Action {
    /// The subcommand of proglog, such as `topics list`.
    pub(super) command: &'static str,
    /// The verb as it was typed, if there is one.
    pub(super) verb: String,
    /// Whether the subcommand was typed as proglog spells it.
    pub(super) is_own: bool,
    /// Whether the line is about some of a group's offsets, and not about the group.
    pub(super) is_about_offsets: bool,
}

impl Action {
    /// Returns the action, and the words that are left.
    pub(super) fn find(root: &Command, words: &[&str]) -> Option<(Action, Vec<String>)> {
        let mut words = Vec::from_iter(words.iter().flat_map(|word| without_mode(word)));
        let is_of_kcat =
            words.iter().any(|word| word == "-G" || MODES.iter().any(|(mode, _)| word == mode));
        let first = take_bare(root, &mut words, |_| !is_of_kcat);
        let name = first.as_deref().map(|name| name.strip_prefix("kafka-").unwrap_or(name));
        let action = match name.map(|name| name.strip_suffix(".sh").unwrap_or(name)) {
            Some(verb) if READ.contains(&verb) => Action::new("read", "", verb),
            Some(verb) if APPEND.contains(&verb) => Action::new("append", "", verb),
            Some(first) => Action::of_pair(root, first, &mut words)?,
            None => Action::of_flags(&mut words)?,
        };
        Some((action, words))
    }

    fn new(command: &'static str, noun: &str, verb: &str) -> Action {
        Action {
            command,
            verb: verb.to_owned(),
            is_own: format!("{noun} {verb}").trim() == command,
            is_about_offsets: OFFSETS.contains(&noun) || DELETE_OFFSETS.contains(&verb),
        }
    }

    fn of(noun: &str, verb: &str) -> Option<Action> {
        let row = COMMANDS
            .iter()
            .find(|(nouns, verbs, _)| nouns.contains(&noun) && verbs.contains(&verb));
        row.map(|(.., command)| Action::new(command, noun, verb))
    }

    /// The action of a noun and a verb, in either order.
    fn of_pair(root: &Command, first: &str, words: &mut Vec<String>) -> Option<Action> {
        let action = |second: &str| Action::of(first, second).or_else(|| Action::of(second, first));
        match take_bare(root, words, |second| action(second).is_some()) {
            Some(second) => action(&second),
            None => Action::of_verb_flag(first, words),
        }
    }

    fn of_verb_flag(noun: &str, words: &mut Vec<String>) -> Option<Action> {
        let action =
            |(at, word): (usize, &String)| Some((at, Action::of(noun, word.strip_prefix("--")?)?));
        let (at, action) = words.iter().enumerate().find_map(action)?;
        words.remove(at);
        Some(Action { is_own: false, ..action })
    }

    /// The action of a line without a subcommand.
    fn of_flags(words: &mut Vec<String>) -> Option<Action> {
        let has = |flags: &[&str]| {
            words.iter().any(|word| flags.iter().any(|flag| word.starts_with(flag)))
        };
        let mode = MODES.into_iter().find(|(flag, _)| has(&[flag])).map(|(_, command)| command);
        let implied = match has(&["-t", "--topic", "-G"]) {
            true => Some("read"),
            false => has(&["-b", "--broker", "--bootstrap-server"]).then_some("topics list"),
        };
        let noun = if has(&["--group"]) { "groups" } else { "topics" };
        words.retain(|word| MODES.iter().all(|(flag, _)| word != flag));
        Action::of_verb_flag(noun, words).or_else(|| Some(Action::new(mode.or(implied)?, "", "")))
    }
}

/// Removes the first word that can't be the value of a flag, if it `fits`.
fn take_bare(
    root: &Command,
    words: &mut Vec<String>,
    fits: impl Fn(&str) -> bool,
) -> Option<String> {
    let may_have_value = |flag: &str| {
        flag.starts_with('-') && next_is_value(flag, &[root]).unwrap_or(!flag.contains('='))
    };
    let is_bare =
        |at: &usize| !words[*at].starts_with('-') && (*at == 0 || !may_have_value(&words[at - 1]));
    let at = (0..words.len()).find(is_bare).filter(|at| fits(&words[*at]))?;
    Some(words.remove(at))
}

/// Splits kcat's mode from the flag that follows it: `-Ct` is two flags.
fn without_mode(word: &str) -> Vec<String> {
    let split = MODES.into_iter().find_map(|(mode, _)| Some((mode, word.strip_prefix(mode)?)));
    match split.filter(|(_, rest)| !rest.is_empty()) {
        Some((mode, rest)) => vec![mode.to_owned(), format!("-{rest}")],
        None => vec![word.to_owned()],
    }
}
