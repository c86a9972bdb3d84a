//! Answers grep's flag for counting, which `read` leaves to wc.

use std::ffi::OsString;

use clap::Command;

use super::Guess;
use super::line::{is_number, next_is_value, value_of};
use super::subject::IsTopic;

/// The words of a `read`.
#[derive(Default)]
struct Parts {
    /// The words that stay in any case.
    others: Vec<String>,
    /// `--format` and its value.
    format: Vec<String>,
    counts: bool,
    /// The number after `-c`, which makes it kcat's flag for `--count`.
    limit: Option<String>,
}

/// The command that does what a `read` with `-c` is meant to do.
pub(super) fn pipe(root: &Command, words: &[OsString], is_topic: IsTopic<'_>) -> Option<Guess> {
    let words = words.iter().skip(1).map(|word| word.to_str()).collect::<Option<Vec<_>>>()?;
    let Parts { others: mut words, format, counts, limit } =
        Parts::of(&words, &[root.find_subcommand("read")?, root]);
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

impl Parts {
    fn of(words: &[&str], commands: &[&Command]) -> Parts {
        let mut parts = Parts::default();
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
