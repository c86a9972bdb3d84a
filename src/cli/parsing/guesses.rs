//! Guesses what words mean that proglog doesn't know: `tail`, `read -10`, `verify DIR`, `append -m hello`.
//!
//! Only words that clap has rejected come here, so a guess never changes the meaning of a valid command. A guess that
//! only reads and has one meaning is run. Any other is suggested in the error.
//!
//! `kafka` knows the words of Kafka's tools, and `subject` tells a topic from a directory.

mod kafka;
mod line;
mod subject;
mod table;

use std::ffi::{OsStr, OsString};
use std::fmt;
use std::path::{Path, PathBuf};

use clap::Command;

use self::line::{is_number, next_is_value, separated, value_of};
use self::subject::{as_log_name, needs_partition};
use self::table::{
    DefaultFlag, FILTERS, FLAGS, Flag, RANGE_FLAGS, READERS, RECORD_FLAGS, SUBCOMMANDS, Value,
};
use crate::cli::reporting::output::quoted;
use crate::cli::system::log_dir::is_log;
use crate::log::LogChoice;
use crate::text::offset_spec::OffsetSpec;

pub(crate) use self::subject::IsTopic;

/// The remark for a command that names a partition where only a topic was typed.
const PARTITION_0: &str =
    "that is only partition 0, because each partition has its own offsets and cursors";

/// A valid command in place of the one that was typed.
#[derive(Debug, Default)]
pub(crate) struct Guess {
    /// Words that were given as files, but are probably meant as a record.
    records: Vec<OsString>,
    /// The words after `proglog`.
    words: Vec<OsString>,
    /// The program that the output is piped to, with its arguments.
    filter: Vec<OsString>,
    /// What the user has to know before running the command.
    remarks: Vec<String>,
    /// Whether a word that was given as a file or a record is taken for the topic to append to.
    pub(crate) has_found_topic: bool,
    /// Whether the command only reads and nothing else can be meant, so that it may run without asking.
    pub(crate) is_safe: bool,
}

impl Guess {
    /// Guesses the meaning of a command line, whose first word is the program's name.
    pub(crate) fn of(root: &Command, words: &[OsString], is_topic: IsTopic<'_>) -> Option<Guess> {
        let mut guess = Guess::of_any_words(root, words, is_topic)?;
        if needs_partition(root, guess.to_words()) {
            guess.set("--partition", "0".as_ref());
            guess.remarks.insert(0, PARTITION_0.to_owned());
            guess.is_safe = false;
        }
        Some(guess)
    }

    /// The guess for plain words, or else for those of Kafka's tools.
    fn of_any_words(root: &Command, words: &[OsString], is_topic: IsTopic<'_>) -> Option<Guess> {
        if let Some(pipe) = pipe(root, words, is_topic) {
            return Some(pipe);
        }
        let plain = Guess::of_plain_words(root, words, is_topic);
        let valid = plain.as_ref().filter(|guess| guess.is_valid(root));
        if valid.is_some_and(|guess| guess.is_safe) {
            return plain;
        }
        let translation = kafka::translate(root, words.get(1..)?, is_topic);
        let Some(translation) = translation.filter(|it| !it.has_unknown_flag || valid.is_none())
        else {
            return plain;
        };
        Some(Guess {
            records: translation.record.into_iter().map(Into::into).collect(),
            words: translation.words.into_iter().map(Into::into).collect(),
            remarks: translation.remarks,
            is_safe: translation.is_safe,
            ..Guess::default()
        })
    }

    /// The guess for the words of Unix tools and of everyday language.
    fn of_plain_words(root: &Command, words: &[OsString], is_topic: IsTopic<'_>) -> Option<Guess> {
        let names_log = words
            .iter()
            .map(|word| word.to_string_lossy())
            .any(|word| word.starts_with("-t") || value_of(&["--log", "--topic"], &word).is_some());
        let mut guess = Guess::default();
        let mut words: Vec<OsString> =
            words.iter().skip(1).flat_map(|word| separated(word)).collect();
        if words.first().and_then(|word| value_of(&["-N"], word.to_str()?)).is_some() {
            words.insert(0, "read".into());
        }

        let mut rest = words.iter().map(OsString::as_os_str);
        let typed = loop {
            let word = rest.next()?;
            if !is_flag(word) {
                break word.to_str()?;
            }
            guess.take_flag(word, &mut rest, &[root], "", "")?;
        };

        if typed == "version" {
            return Some(Guess { words: vec!["--version".into()], is_safe: true, ..guess });
        }
        if typed == "help" {
            let typed = rest.next()?.to_str()?;
            let (_, real, _) = SUBCOMMANDS.iter().find(|(names, ..)| names.contains(&typed))?;
            return Some(Guess {
                words: vec![real.into(), "--help".into()],
                is_safe: true,
                ..guess
            });
        }
        if is_log(typed) {
            guess.set("--dir", typed.as_ref());
            guess.words.push("read".into());
            return Some(guess);
        }
        if FILTERS.contains(&typed) {
            return Some(guess.filtered(typed, rest));
        }

        let known = SUBCOMMANDS.iter().find(|(names, ..)| names.contains(&typed));
        let (real, defaults) = known.map_or((typed, &[][..]), |(_, real, flags)| (real, flags));
        let subcommand = root.find_subcommand(real)?;
        guess.words.push(real.into());
        let help = rest.clone().find(|word| *word == "--help" || *word == "-h");
        if let Some(help) = help.filter(|_| typed != real) {
            guess.words.push(help.into());
            return Some(Guess { is_safe: true, ..guess });
        }

        guess.is_safe = READERS.contains(&real);
        while let Some(word) = rest.next() {
            if guess.take_flag(word, &mut rest, &[subcommand, root], typed, real).is_none()
                && (names_log || guess.take_topic(word, real, is_topic).is_none())
            {
                guess.take_bare(word, real)?;
            }
        }
        // Our `-g` is a search, but after `consume` and a topic it may be Kafka's group.
        guess.is_safe &= !(typed == "consume" && names_log && guess.has("-g", "-g"));
        // A read with a group commits.
        guess.is_safe &= !guess.has("--group", "--group");

        guess.add_defaults(defaults);
        Some(guess)
    }

    /// Adds the flags that a name such as `tail` stands for, unless the line has its own.
    fn add_defaults(&mut self, defaults: &[DefaultFlag]) {
        let has_range = RANGE_FLAGS.iter().any(|flag| self.has(flag, flag));
        for (long, short, value) in defaults {
            if !(self.has(long, short) || has_range && *long == "--offset") {
                self.words.push(long.into());
                self.words.extend((!value.is_empty()).then(|| value.into()));
            }
        }
    }

    /// The command for words that `append` was given as files, if they are meant as a topic or as a record.
    pub(crate) fn of_record(
        root: &Command,
        words: &[OsString],
        files: &[PathBuf],
        is_topic: IsTopic<'_>,
    ) -> Option<Guess> {
        if files.is_empty() || files.iter().any(|file| file.as_os_str() == "-" || file.exists()) {
            return None;
        }
        let guess = Guess::of_plain_words(root, words, is_topic)?;
        (guess.has_found_topic || !files.iter().any(|file| is_file(file))).then_some(guess)
    }

    /// Whether clap accepts the command.
    pub(crate) fn is_valid(&self, root: &Command) -> bool {
        root.clone().try_get_matches_from(self.to_words()).is_ok()
    }

    pub(crate) fn hint(&self) -> String {
        self.remarks
            .iter()
            .fold(format!("use `{self}`"), |hint, remark| format!("{hint}; {remark}"))
    }

    /// The words to run, the program's name first.
    pub(crate) fn to_words(&self) -> Vec<OsString> {
        std::iter::once("proglog".into()).chain(self.words.iter().cloned()).collect()
    }

    /// The guess for a filter that was typed as a subcommand, such as `proglog grep -i error`: pipes the log to the
    /// filter.
    fn filtered<'a>(mut self, program: &str, rest: impl Iterator<Item = &'a OsStr>) -> Guess {
        let (logs, rest): (Vec<&OsStr>, Vec<&OsStr>) = rest.partition(|word| is_log(word));
        logs.into_iter().for_each(|log| self.set("--dir", log));
        self.words.push("read".into());
        self.filter =
            std::iter::once(program.into()).chain(rest.into_iter().map(Into::into)).collect();
        self
    }

    /// Adds a flag of proglog, or the one that `word` stands for, and its value. `None` if there is no such flag.
    fn take_flag<'a>(
        &mut self,
        word: &OsStr,
        rest: &mut (impl Iterator<Item = &'a OsStr> + Clone),
        commands: &[&Command],
        typed: &str,
        real: &str,
    ) -> Option<()> {
        let text = word.to_str()?;
        let fits = |flag: &&Flag| flag.0.is_empty() || flag.0 == typed || flag.0 == real;
        let mut flags = FLAGS.iter().filter(fits);
        if let Some((flag, attached)) = flags.find_map(|flag| Some((flag, value_of(flag.1, text)?)))
        {
            let value = match (attached, flag.2) {
                (Some(value), _) => value.to_owned(),
                (None, Value::None) => String::new(),
                (None, Value::Word) => rest.next()?.to_str()?.to_owned(),
                (None, Value::Number(default)) => {
                    let next = rest.clone().next().and_then(OsStr::to_str);
                    let forms: &[&str] =
                        if RANGE_FLAGS.contains(&flag.3) { &["N", "-N"] } else { &["N"] };
                    match next.filter(|word| value_of(forms, word).is_some()) {
                        Some(number) => {
                            rest.next();
                            number.to_owned()
                        }
                        None => default.to_owned(),
                    }
                }
            };
            self.set(flag.3, OsStr::new(&flag.4(&value)));
            return Some(());
        }

        if real == "append"
            && let Some(attached) = value_of(&RECORD_FLAGS, text)
        {
            self.records
                .push(attached.map_or_else(|| rest.next(), |value| Some(value.as_ref()))?.into());
            return Some(());
        }

        let has_value = next_is_value(text, commands)?;
        let next = rest.clone().next().and_then(OsStr::to_str).filter(|_| has_value);
        if typed == "read"
            && ["-n", "--count"].contains(&text)
            && let Some(newest) = next.filter(|next| value_of(&["-N"], next).is_some())
        {
            rest.next();
            self.set("--offset", newest.as_ref());
            return Some(());
        }
        self.words.push(word.into());
        self.words.extend(rest.by_ref().take(usize::from(has_value)).map(Into::into));
        Some(())
    }

    /// Adds a word that names a topic or one of its logs. `None` if it doesn't.
    fn take_topic(&mut self, word: &OsStr, real: &str, is_topic: IsTopic<'_>) -> Option<()> {
        let is_first = self.records.is_empty()
            && !self.words.iter().any(|it| it == "--topic" || it == "--log");
        if !is_first || is_flag(word) {
            return None;
        }
        let name = match real {
            // Any word could be a record, so the topic has to exist.
            "append" if !Path::new(word).exists() => {
                LogChoice::parse(word.to_str()?).ok().filter(|it| is_topic(&it.log.topic_name()))?
            }
            _ if READERS.contains(&real) || ["repair", "truncate"].contains(&real) => {
                as_log_name(word, is_topic)?
            }
            _ => return None,
        };
        self.set(if name.is_partition() { "--log" } else { "--topic" }, word);
        self.has_found_topic = real == "append";
        self.is_safe = false;
        Some(())
    }

    /// Adds a word that isn't a flag. `None` if it has no meaning here.
    fn take_bare(&mut self, word: &OsStr, real: &str) -> Option<()> {
        let text = word.to_str().unwrap_or_default();
        match real {
            _ if is_flag(word) => return None,
            "append" if is_file(Path::new(word)) => self.words.push(word.into()),
            "append" => self.records.push(word.into()),
            _ if text == "help" => self.words.push("--help".into()),
            "read" if !is_log(word) && OffsetSpec::parse(text).is_ok() => {
                // `read 5` may mean one record, or all from offset 5 on.
                self.is_safe &= !is_number(text);
                self.set("--offset", word);
            }
            "serve" | "repair" | "truncate" => self.set("--dir", word),
            _ if READERS.contains(&real) => {
                self.is_safe &= is_log(word) && !self.has("--dir", "-d");
                self.set("--dir", word);
            }
            _ => return None,
        }
        Some(())
    }

    /// Adds a flag and its value. The two ends of a range, from `--from` and `--to`, become one `--offset`.
    fn set(&mut self, flag: &str, value: &OsStr) {
        let is_end = |value: &OsStr| value.as_encoded_bytes().starts_with(b":");
        let before = self.words.iter().position(|word| word == "--offset").map(|at| at + 1);
        if flag == "--offset"
            && let Some(before) = before.and_then(|at| self.words.get_mut(at))
            && is_end(before) != is_end(value)
        {
            let (start, end) = if is_end(value) { (&**before, value) } else { (value, &**before) };
            *before = [start, end].into_iter().collect();
            return;
        }
        self.words.push(flag.into());
        self.words.extend((!value.is_empty()).then(|| value.into()));
    }

    fn has(&self, long: &str, short: &str) -> bool {
        let starts = |word: &OsString, start: &str| word.to_string_lossy().starts_with(start);
        self.words.iter().any(|word| starts(word, long) || starts(word, short))
    }
}

/// Prints the whole command line, quoted for a shell.
impl fmt::Display for Guess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.records.is_empty() {
            let record = self.records.join(OsStr::new(" "));
            let is_plain = !is_flag(&record) && !record.to_string_lossy().contains('\\');
            let printing = if is_plain { "echo" } else { "printf '%s\\n'" };
            write!(f, "{printing} {} | ", quoted(&record))?;
        }
        f.write_str("proglog")?;
        self.words.iter().try_for_each(|word| write!(f, " {}", quoted(word)))?;
        if !self.filter.is_empty() {
            f.write_str(" |")?;
        }
        self.filter.iter().try_for_each(|word| write!(f, " {}", quoted(word)))
    }
}

fn is_flag(word: &OsStr) -> bool {
    word.len() > 1 && word.as_encoded_bytes().starts_with(b"-")
}

/// Whether the path names a file, or looks like a misspelled file name.
fn is_file(path: &Path) -> bool {
    let text = path.to_string_lossy();
    let has_extension = path.extension().is_some_and(|extension| !extension.is_empty());
    path.exists() || !text.contains(' ') && (has_extension || text.contains('/'))
}

// Answers grep's flag for counting, which `read` leaves to wc.

/// The words of a `read`.
#[derive(Default)]
struct ReadWords {
    /// The words that stay in any case.
    others: Vec<String>,
    /// `--format` and its value.
    format: Vec<String>,
    counts: bool,
    /// The number after `-c`, which makes it kcat's flag for `--count`.
    limit: Option<String>,
}

/// The command that does what a `read` with `-c` is meant to do.
fn pipe(root: &Command, words: &[OsString], is_topic: IsTopic<'_>) -> Option<Guess> {
    let words = words.iter().skip(1).map(|word| word.to_str()).collect::<Option<Vec<_>>>()?;
    let ReadWords { others: mut words, format, counts, limit } =
        ReadWords::of(&words, &[root.find_subcommand("read")?, root]);
    if !words.iter().any(|word| word == "read") || !(counts || limit.is_some()) {
        return None;
    }

    words.extend(limit.iter().flat_map(|limit| ["--count".to_owned(), limit.clone()]));
    words.extend(if counts { vec!["--format".to_owned(), "%o".to_owned()] } else { format });
    let mut guess =
        Guess { words: words.into_iter().map(Into::into).collect(), ..Guess::default() };
    if !guess.is_valid(root) {
        guess = Guess::of_plain_words(root, &guess.to_words(), is_topic)?;
    }

    if limit.is_some() {
        guess.remarks.push(
            "to count records instead, end the command with `--format %o | wc -l`".to_owned(),
        );
    }
    let filter = if counts { vec!["wc".into(), "-l".into()] } else { Vec::new() };
    Some(Guess { filter, is_safe: false, ..guess })
}

impl ReadWords {
    fn of(words: &[&str], commands: &[&Command]) -> ReadWords {
        let mut parts = ReadWords::default();
        let mut rest = words.iter().copied().peekable();
        while let Some(word) = rest.next() {
            let word = &parts.take_joined_modifiers(word);
            if let Some(attached) = value_of(&["-c"], word) {
                match attached.or_else(|| rest.next_if(|next| is_number(next))) {
                    Some(limit) => parts.limit = Some(limit.to_owned()),
                    None => parts.counts = true,
                }
                continue;
            }
            let is_format = value_of(&["--format"], word).is_some();
            let kept = if is_format { &mut parts.format } else { &mut parts.others };
            kept.push(word.clone());
            if next_is_value(word, commands) == Some(true) {
                let is_pattern = word == "-g" || word == "--grep";
                let value = rest.next_if(|next| is_pattern || !is_named_flag(next));
                kept.extend(value.map(str::to_owned));
            }
        }
        parts
    }

    /// Takes `-i` and `-F` off the front of a word such as `-ic`, and returns the flag that is left.
    fn take_joined_modifiers(&mut self, word: &str) -> String {
        let mut word = word.to_owned();
        while word.len() > 2 && (word.starts_with("-i") || word.starts_with("-F")) {
            self.others.push(format!("-{}", word.remove(1)));
        }
        word
    }
}

/// Whether the word after a flag such as `--tail`, whose value is optional, is another flag.
fn is_named_flag(word: &str) -> bool {
    word.starts_with("--")
        || word.strip_prefix('-').is_some_and(|it| it.starts_with(char::is_alphabetic))
}

#[cfg(test)]
mod tests;
