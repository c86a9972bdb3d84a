//! Answers grep's flags for context lines and for counting, which `read` leaves to grep and wc.

use std::ffi::OsString;

use clap::Command;

use super::Guess;
use super::line::{is_number, next_is_value, value_of};
use super::subject::IsTopic;

const CONTEXT_FLAGS: [&str; 6] =
    ["-A", "-B", "-C", "--after-context", "--before-context", "--context"];

/// The flags of `read` that change what `--grep` means, and their counterparts in grep.
const MODIFIERS: [(&str, &str); 5] = [
    ("-i", "-i"),
    ("--ignore-case", "-i"),
    ("-F", "-F"),
    ("--fixed-strings", "-F"),
    ("--invert-match", "-v"),
];

/// The words of a `read`, sorted by the program that gets them.
#[derive(Default)]
struct Parts {
    /// The words that stay with `read` in any case.
    others: Vec<String>,
    /// `--format` and its value.
    format: Vec<String>,
    pattern: Option<String>,
    modifiers: Vec<(&'static str, &'static str)>,
    context: Vec<String>,
    counts: bool,
    /// The number after `-c`, which makes it kcat's flag for `--count`.
    limit: Option<String>,
}

/// The pipe that does what a `read` with `-A`, `-B`, `-C` or `-c` is meant to do.
pub(super) fn pipe(root: &Command, words: &[OsString], is_topic: IsTopic<'_>) -> Option<Guess> {
    let words = words.iter().skip(1).map(|word| word.to_str()).collect::<Option<Vec<_>>>()?;
    let parts = Parts::of(&words, &[root.find_subcommand("read")?, root]);
    let has_context = !parts.context.is_empty();
    if !parts.others.iter().any(|word| word == "read")
        || !(has_context || parts.counts || parts.limit.is_some())
    {
        return None;
    }

    let is_limited = parts.limit.is_some();
    let (words, filter) = parts.into_pipe();
    let mut guess =
        Guess { words: words.into_iter().map(Into::into).collect(), ..Guess::default() };
    if !guess.is_valid(root) {
        guess = Guess::of_plain_words(root, &guess.to_words(), is_topic)?;
    }

    if has_context && ["--tail", "--last", "--count", "-n"].iter().any(|flag| guess.has(flag, flag))
    {
        guess.remarks.push("--tail and --count then count all records, not the matches".to_owned());
    } else if is_limited {
        guess.remarks.push(
            "to count records instead, end the command with `--format %o | wc -l`".to_owned(),
        );
    }
    Some(Guess { filter: filter.into_iter().map(Into::into).collect(), is_safe: false, ..guess })
}

/// The words that give grep a pattern. Its basic syntax lacks operators such as `|` and `+`.
fn pattern_words(pattern: Option<String>, is_fixed: bool) -> Vec<String> {
    let pattern = pattern.unwrap_or_else(|| "PATTERN".to_owned());
    let mut words = Vec::new();
    if !is_fixed && pattern.contains(['|', '+', '?', '(', '{']) {
        words.push("-E".to_owned());
    }
    if pattern.starts_with('-') {
        words.push("-e".to_owned());
    }
    words.push(pattern);
    words
}

impl Parts {
    fn of(words: &[&str], commands: &[&Command]) -> Parts {
        let mut parts = Parts::default();
        let mut rest = words.iter().copied().peekable();
        while let Some(word) = rest.next() {
            let word = &parts.take_joined_modifiers(word);
            let owned = |words: &[&str]| Vec::from_iter(words.iter().map(|it| (*it).to_owned()));
            if let Some(modifier) = MODIFIERS.iter().find(|(own, _)| own == word) {
                parts.modifiers.push(*modifier);
            } else if let Some(attached) = value_of(&CONTEXT_FLAGS, word) {
                let number = || rest.next_if(|next| is_number(next)).unwrap_or("3");
                let flag = word.trim_end_matches(|it: char| it.is_ascii_digit() || it == '=');
                parts.context.extend(owned(&[flag, attached.unwrap_or_else(number)]));
            } else if let Some(attached) = value_of(&["-c"], word) {
                match attached.or_else(|| rest.next_if(|next| is_number(next))) {
                    Some(limit) => parts.limit = Some(limit.to_owned()),
                    None => parts.counts = true,
                }
            } else if let Some(attached) = value_of(&["-g", "--grep"], word) {
                parts.pattern = attached.or_else(|| rest.next()).map(str::to_owned);
            } else if let Some(pattern) = word.strip_prefix("-g") {
                parts.pattern = Some(pattern.to_owned());
            } else {
                let is_format = value_of(&["--format"], word).is_some();
                let kept = if is_format { &mut parts.format } else { &mut parts.others };
                kept.push(word.clone());
                if next_is_value(word, commands) == Some(true) {
                    kept.extend(rest.next_if(|next| !is_named_flag(next)).map(str::to_owned));
                }
            }
        }
        parts
    }

    /// The words for `proglog`, and those of the program after it.
    fn into_pipe(self) -> (Vec<String>, Vec<String>) {
        let Parts { others: mut words, mut format, pattern, modifiers, context, counts, limit } =
            self;
        let mut filter = Vec::new();
        if counts || context.is_empty() {
            words.extend(pattern.into_iter().flat_map(|pattern| ["--grep".to_owned(), pattern]));
            words.extend(modifiers.iter().map(|(own, _)| (*own).to_owned()));
        } else {
            filter.push("grep".to_owned());
            filter.extend(context);
            filter.extend(modifiers.iter().map(|(_, of_grep)| (*of_grep).to_owned()));
            filter.extend(pattern_words(pattern, modifiers.iter().any(|(_, it)| *it == "-F")));
        }
        if counts {
            format = Vec::from(["--format", "%o"].map(str::to_owned));
            filter.extend(["wc", "-l"].map(str::to_owned));
        }
        words.extend(limit.into_iter().flat_map(|limit| ["--count".to_owned(), limit]));
        words.extend(format);
        (words, filter)
    }

    /// Takes `-i` and `-F` off the front of a word such as `-iC3`, and returns the flag that is left.
    fn take_joined_modifiers(&mut self, word: &str) -> String {
        let mut word = word.to_owned();
        while let Some(modifier) =
            MODIFIERS.iter().find(|(own, _)| own.len() == 2 && word.starts_with(own))
            && word.len() > 2
        {
            self.modifiers.push(*modifier);
            word.remove(1);
        }
        word
    }
}

/// Whether the word after a flag such as `--tail`, whose value is optional, is another flag.
fn is_named_flag(word: &str) -> bool {
    word.starts_with("--")
        || word.strip_prefix('-').is_some_and(|it| it.starts_with(char::is_alphabetic))
}
