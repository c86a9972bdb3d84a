//! Translates the command lines of rpk, kcat, kaf, kafkactl and Kafka's own scripts.
//!
//! A flag without a counterpart is left out, and the hint names it.

use std::ffi::OsString;
use std::path::Path;

use clap::Command;

use super::line::{is_number, next_is_value};
use super::subject::{IsTopic, as_log_name};
use super::table::{RECORD_FLAGS, same};
use crate::log::LogName;
use crate::text::calendar_time::CalendarTime;
use crate::text::settings::with_needed_unit;

/// A command of proglog that does what a line for another tool does.
#[derive(Default)]
pub(super) struct Translation {
    /// The words after `proglog`.
    pub(super) words: Vec<String>,
    /// The value that is to be appended.
    pub(super) record: Option<String>,
    /// What the user has to know before running the command.
    pub(super) remarks: Vec<String>,
    /// Whether a flag was left out that no table has.
    pub(super) has_unknown_flag: bool,
    /// Whether the command only lists or describes, and needs no remark.
    pub(super) is_safe: bool,
}

/// What a line says, apart from its action.
#[derive(Default)]
struct LineParts {
    /// The words that are neither flags nor their values.
    names: Vec<String>,
    topic: Option<String>,
    group: Option<String>,
    broker: Option<String>,
    record: Option<String>,
    /// Flags of proglog, with their values.
    flags: Vec<String>,
    /// Flags without a counterpart, with their values.
    left_out: Vec<String>,
    /// Whether one of those isn't in the table either, and so may be a misspelled flag of proglog.
    has_unknown_flag: bool,
    /// What the user has to know, apart from the broker and the flags that are left out.
    remarks: Vec<String>,
}

/// Translates the words after `proglog`. `None` if they aren't recognized.
pub(super) fn translate(
    root: &Command,
    words: &[OsString],
    is_topic: IsTopic<'_>,
) -> Option<Translation> {
    let words = words.iter().map(|word| word.to_str()).collect::<Option<Vec<_>>>()?;
    let (action, rest) = Action::find(root, &words)?;
    if rest.iter().any(|word| word == "--help" || word == "-h") {
        let words = action.command.split(' ').chain(["--help"]).map(str::to_owned).collect();
        return Some(Translation { words, is_safe: true, ..Translation::default() });
    }

    let subcommand =
        action.command.split(' ').try_fold(root, |it, name| it.find_subcommand(name))?;
    let mut parts = LineParts::default();
    let mut rest = &rest[..];
    while let Some((word, after)) = rest.split_first() {
        let n_values = parts.take(word, after.first(), &action, &[subcommand, root])?;
        rest = &after[n_values..];
    }

    // For proglog's own commands clap has the better tip. A deletion must not lose a flag that limits it.
    let is_deletion = action.command.ends_with("delete");
    if action.is_own && parts.has_unknown_flag || is_deletion && !parts.left_out.is_empty() {
        return None;
    }

    let words = match action.command {
        "read" | "append" => parts.for_records(&action, is_topic)?,
        command if command.starts_with("topics") => parts.for_topics(command)?,
        command if command.starts_with("transactions") => parts.for_transactions(&action),
        _ => parts.for_groups(&action)?,
    };
    parts.finish(words)
}

impl LineParts {
    /// Takes a word. Returns 1 if `next` is its value, and otherwise 0.
    fn take(
        &mut self,
        word: &str,
        next: Option<&String>,
        action: &Action,
        commands: &[&Command],
    ) -> Option<usize> {
        if !word.starts_with('-') {
            self.names.push(word.to_owned());
            return Some(0);
        }

        let (flag, attached) = split_flag(word);
        let is_value = |next: &&str| next.strip_prefix('-').is_none_or(is_number);
        let value = attached.or(next.map(String::as_str).filter(is_value));
        let n_values = usize::from(attached.is_none() && value.is_some());
        match (meaning(flag, value, action), next_is_value(word, commands)) {
            (Some(Meaning::Switch(flags)), _) => {
                self.flags.extend(flags.iter().map(|flag| (*flag).to_owned()));
                return Some(0);
            }
            (Some(meaning), _) => self.take_value(meaning, flag, value?),
            (None, Some(has_value)) => {
                self.flags.push(word.to_owned());
                self.flags.extend(if has_value { Some(next?.clone()) } else { None });
                return Some(has_value.into());
            }
            (None, None) => {
                self.has_unknown_flag = true;
                self.leave_out(flag, value);
            }
        }
        Some(n_values)
    }

    fn take_value(&mut self, meaning: Meaning, flag: &str, value: &str) {
        let part = match meaning {
            Meaning::Topic => &mut self.topic,
            Meaning::Group => &mut self.group,
            Meaning::Broker => &mut self.broker,
            Meaning::Record => &mut self.record,
            Meaning::Flag(own, convert) => {
                return self.flags.extend([own.to_owned(), convert(value)]);
            }
            Meaning::TransactionalId => return self.names.push(value.to_owned()),
            Meaning::Property => return self.take_property(flag, value),
            Meaning::Switch(_) | Meaning::LeftOut => return self.leave_out(flag, Some(value)),
        };
        // Kafka's tools take several topics or groups, and proglog takes one.
        if let Some(replaced) = part.replace(value.to_owned()).filter(|old| old != value) {
            self.leave_out(flag, Some(&replaced));
        }
    }

    fn take_property(&mut self, flag: &str, text: &str) {
        match text.split_once('=') {
            Some(("brokers" | "bootstrap.servers", list)) => self.broker = Some(list.to_owned()),
            property => match property.and_then(|(name, value)| setting(name, value)) {
                Some(flags) => self.flags.extend(flags),
                None => self.leave_out(flag, Some(text)),
            },
        }
    }

    /// Notes a flag for the hint. A value that may be a secret isn't repeated, since messages end up in logs.
    fn leave_out(&mut self, flag: &str, value: Option<&str>) {
        let text = value.map_or(flag.to_owned(), |value| format!("{flag} {value}"));
        let lower = text.to_lowercase();
        let is_secret =
            ["pass", "secret", "token", "jaas", "pem"].iter().any(|it| lower.contains(it));
        self.left_out.push(if is_secret { flag.to_owned() } else { text });
    }

    fn take_name(&mut self) -> Option<String> {
        (!self.names.is_empty()).then(|| self.names.remove(0))
    }

    /// The topic. A partition that follows it, as in Kafka's `orders:1`, becomes a flag.
    fn take_topic(&mut self) -> Option<String> {
        let topic = self.topic.take()?;
        let Some((topic, partition)) = topic.split_once([':', '~']) else { return Some(topic) };
        self.flags.splice(..0, ["--partition".to_owned(), partition.to_owned()]);
        Some(topic.to_owned())
    }

    fn for_records(&mut self, action: &Action, is_topic: IsTopic<'_>) -> Option<Vec<String>> {
        // The words after `append` are files or a record.
        let may_be_topic = !(action.is_own && action.command == "append");
        // A broker's topics can't be looked up.
        let is_topic = |topic: &LogName| self.broker.is_some() || is_topic(topic);
        let is_name = |name: &String| as_log_name(name.as_ref(), &is_topic).is_some();
        if self.topic.is_none() && may_be_topic && self.names.first().is_some_and(is_name) {
            self.topic = self.take_name();
        }
        let mut words = vec![action.command.to_owned()];
        match self.take_topic() {
            Some(topic) => words.extend(["--topic".to_owned(), topic]),
            None if action.is_own && self.broker.is_some() => {}
            None => return None,
        }
        if action.command == "append" && self.names.iter().all(|file| Path::new(file).is_file()) {
            words.append(&mut self.names);
        }
        Some(words)
    }

    fn for_topics(&mut self, command: &str) -> Option<Vec<String>> {
        let name = self.topic.take().or_else(|| self.take_name());
        let command =
            if command == "topics describe" && name.is_none() { "topics list" } else { command };
        Some(command.split(' ').map(str::to_owned).chain(name).collect())
    }

    fn for_groups(&mut self, action: &Action) -> Option<Vec<String>> {
        let name = self.group.take().or_else(|| self.take_name());
        let is_list = action.command == "groups describe" && name.is_none();
        let command = if is_list { "groups list" } else { action.command };
        let mut words = Vec::from_iter(command.split(' ').map(str::to_owned).chain(name));
        match self.take_topic() {
            Some(topic) => words.extend(["--topic".to_owned(), topic]),
            // Without a topic, the whole group would be deleted.
            None if action.is_about_offsets => return None,
            None if command == "groups reset" => {
                words.extend(["--topic".to_owned(), "NAME".to_owned()]);
                self.remarks.push("run it for each topic, with its name as NAME".to_owned());
            }
            None => {}
        }
        Some(words)
    }

    fn for_transactions(&mut self, action: &Action) -> Vec<String> {
        let id = self.take_name();
        let mut words = Vec::from_iter(action.command.split(' ').map(str::to_owned));
        let is_list = action.command == "transactions list";
        if !is_list && id.is_none() {
            words.push("ID".to_owned());
            self.remarks.push("`proglog transactions list` shows the ID".to_owned());
        }
        words.extend(id);
        // Kafka's tools also show the ids that have no open transaction.
        let shows_idle = is_list && !action.is_own && action.verb != FIND_HANGING;
        if shows_idle && !self.flags.iter().any(|flag| flag == "--all") {
            words.push("--all".to_owned());
        }
        words
    }

    /// Adds the flags to the subcommand and its names. `None` if a part of the line has found no use.
    fn finish(mut self, mut words: Vec<String>) -> Option<Translation> {
        if !self.names.is_empty() || self.group.is_some() {
            return None;
        }
        let verb = words.get(1).map_or("", String::as_str);
        let only_shows = ["list", "describe"].contains(&verb);
        if verb == "delete" && !self.flags.iter().any(|flag| flag == "--yes" || flag == "-y") {
            self.flags.push("--yes".to_owned());
        }
        words.append(&mut self.flags);
        let mut remarks = self.remarks;
        if let Some(brokers) = self.broker {
            let servers = Vec::from_iter(brokers.split(',').map(grpc_address));
            words.extend(["--server".to_owned(), servers.join(",")]);
            remarks
                .push("--server needs the port of gRPC (8400 by default), not Kafka's".to_owned());
        }
        if !self.left_out.is_empty() {
            remarks.push(format!("that leaves out {}", self.left_out.join(", ")));
        }
        let is_safe = only_shows && remarks.is_empty();
        Some(Translation {
            words,
            record: self.record,
            remarks,
            has_unknown_flag: self.has_unknown_flag,
            is_safe,
        })
    }
}

/// What a flag of another tool means. `None` if it isn't one, or if it is used as proglog's flag of the same name.
fn meaning(flag: &str, value: Option<&str>, action: &Action) -> Option<Meaning> {
    match flag {
        "-f" if action.command == "read" && value == Some("json") => {
            Some(Meaning::Flag("--format", same))
        }
        "-f" if !value.is_some_and(|value| value.contains('%')) => None,
        "-g" if action.is_own && action.command == "read" => None,
        "--config" if !value.is_some_and(|value| value.contains('=')) => None,
        // This is kafkactl's --from-beginning.
        "-b" if value.is_none() => Some(Meaning::Switch(&[])),
        _ if action.command == "append" && RECORD_FLAGS.contains(&flag) => Some(Meaning::Record),
        // rpk takes a number for a Unix time.
        "--to" if action.verb == "seek" && value.is_some_and(is_number) => {
            Some(Meaning::Flag("--to", time))
        }
        _ => {
            let mut rows = FLAGS.iter().filter(|(command, ..)| action.command.starts_with(command));
            rows.find(|(_, flags, _)| flags.contains(&flag)).map(|(.., meaning)| *meaning)
        }
    }
}

/// A flag, and the value that is attached to it: `--topic=orders`, `-p3`.
fn split_flag(word: &str) -> (&str, Option<&str>) {
    let split = match word.starts_with("--") {
        true => word.split_once('='),
        false => word.split_at_checked(2).filter(|(_, value)| !value.is_empty()),
    };
    split.map_or((word, None), |(flag, value)| (flag, Some(value)))
}

// Finds the subcommand that a line for one of Kafka's tools stands for.
//
// rpk and kaf begin with a noun (`topic list`), and kafkactl with a verb (`get topics`). Kafka's scripts have the verb
// as a flag (`kafka-topics.sh --list`), and kcat has only flags (`-C -t orders`).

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
const FIND_HANGING: &str = "find-hanging";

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
struct Action {
    /// The subcommand of proglog, such as `topics list`.
    command: &'static str,
    /// The verb as it was typed, if there is one.
    verb: String,
    /// Whether the subcommand was typed as proglog spells it.
    is_own: bool,
    /// Whether the line is about some of a group's offsets, and not about the group.
    is_about_offsets: bool,
}

impl Action {
    /// Returns the action, and the words that are left.
    fn find(root: &Command, words: &[&str]) -> Option<(Action, Vec<String>)> {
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

// The flags and settings of Kafka's tools, and what they stand for in proglog.

#[derive(Clone, Copy)]
enum Meaning {
    /// A flag without a value that stands for these words. There are none if proglog behaves like that anyway.
    Switch(&'static [&'static str]),
    /// A flag of proglog, and a function that converts the value.
    Flag(&'static str, fn(&str) -> String),
    Topic,
    Group,
    TransactionalId,
    Broker,
    /// The value to append.
    Record,
    /// A setting as `NAME=VALUE`.
    Property,
    /// A flag with a value that has no counterpart.
    LeftOut,
}

/// The start of the subcommands that a row is for, the flags, and their meaning. The first row that fits is used.
const FLAGS: &[(&str, &[&str], Meaning)] = &[
    ("", &["-b", "--broker", "--brokers", "--broker-list", "--bootstrap-server"], Meaning::Broker),
    (
        "transactions",
        &["--topic", "--partition", "--start-offset", "--broker-id"],
        Meaning::LeftOut,
    ),
    ("", &["-t", "--topic", "--topics"], Meaning::Topic),
    // The console consumer's properties only say how it prints.
    ("read", &["--property"], Meaning::LeftOut),
    ("", &["-X", "--property", "--config"], Meaning::Property),
    ("read", &["--partitions"], Meaning::Flag("--partition", same)),
    ("read", &["-o", "--offset"], Meaning::Flag("--offset", position)),
    ("read", &["--tail"], Meaning::Flag("--tail", same)),
    ("read", &["-c", "--num", "--max-messages"], Meaning::Flag("--count", same)),
    ("read", &["--from-beginning", "-e", "--exit", "-u"], Meaning::Switch(&[])),
    ("read", &["-J"], Meaning::Switch(&["--format", "json"])),
    ("read", &["-g", "-G", "--group"], Meaning::Flag("--group", same)),
    ("read", &["-f"], Meaning::LeftOut),
    ("append", &["-K"], Meaning::Flag("-K", same)),
    ("append", &["-Z"], Meaning::Switch(&["-Z"])),
    ("append", &["-l"], Meaning::Switch(&[])),
    ("topics describe", &["-p", "--print-partitions"], Meaning::Switch(&[])),
    ("topics describe", &["-J"], Meaning::Switch(&["--output", "json"])),
    ("topics", &["-p", "--partitions"], Meaning::Flag("--partitions", same)),
    ("topics", &["-r", "--replicas", "--replication-factor"], Meaning::LeftOut),
    ("topics", &["-c", "--topic-config", "--set"], Meaning::Property),
    ("groups", &["-g", "--group"], Meaning::Group),
    ("groups describe", &["--all-groups", "--members", "--offsets"], Meaning::Switch(&[])),
    ("groups reset", &["--to-earliest", "--oldest"], Meaning::Switch(&["--to", "start"])),
    ("groups reset", &["--to-latest", "--newest"], Meaning::Switch(&["--to", "end"])),
    ("groups reset", &["--to-offset", "--offset", "-o"], Meaning::Flag("--to", position)),
    ("groups reset", &["--to-datetime"], Meaning::Flag("--to", utc_time)),
    ("groups reset", &["--shift-by"], Meaning::Flag("--to", signed)),
    ("groups reset", &["--execute"], Meaning::Switch(&["--yes"])),
    ("groups reset", &["--dry-run", "--all-partitions", "--all-topics"], Meaning::Switch(&[])),
    ("transactions", &["--transactional-id", "--transactionalId"], Meaning::TransactionalId),
];

/// The flags of proglog for a setting of a topic or of a producer, if there are any.
fn setting(name: &str, value: &str) -> Option<Vec<String>> {
    let flag = |flag: &str, value: &str| Some(vec![flag.to_owned(), value.to_owned()]);
    match (name, value) {
        ("retention.ms", "-1") => flag("--retain-age", "unlimited"),
        ("retention.ms", _) => flag("--retain-age", &format!("{value}ms")),
        ("retention.bytes", "-1") => flag("--retain-bytes", "unlimited"),
        ("retention.bytes", _) => flag("--retain-bytes", &with_needed_unit(value)),
        ("segment.bytes", _) => flag("--segment-bytes", value),
        ("cleanup.policy", "compact") => Some(vec!["--compact".to_owned()]),
        ("key.separator", _) => flag("-K", value),
        _ => None,
    }
}

/// The likely gRPC address of a broker. A port that doesn't look like Kafka's (9092, 19092, ...) may be the right one.
fn grpc_address(broker: &str) -> String {
    let split =
        broker.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse::<u16>().ok()?)));
    match split {
        Some((host, port)) if (9092..=9099).contains(&(port % 10_000)) => format!("{host}:8400"),
        Some(_) => broker.to_owned(),
        None => format!("{broker}:8400"),
    }
}

fn time(value: &str) -> String {
    format!("@{value}")
}

/// Kafka reads a time without a zone as UTC, and proglog as local time.
fn utc_time(value: &str) -> String {
    match CalendarTime::parse(value) {
        Some(CalendarTime::WithoutZone(time)) => format!("@{time}Z"),
        _ => time(value),
    }
}

fn signed(number: &str) -> String {
    if number.starts_with(['+', '-']) { number.to_owned() } else { format!("+{number}") }
}

fn position(value: &str) -> String {
    match value {
        "beginning" | "earliest" | "oldest" => "start".to_owned(),
        // This is rpk's way to read everything and stop, as `read` does without --follow.
        ":end" => "start".to_owned(),
        "latest" | "newest" => "end".to_owned(),
        _ => value.to_owned(),
    }
}
