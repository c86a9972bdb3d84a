//! The pattern that selects names in a list.

use regex::Regex;

/// A part of a name; or a whole name in which `*` stands for any text, and `?` for one character.
#[derive(Clone, Debug)]
pub(crate) struct NamePattern(Regex);

impl NamePattern {
    pub(crate) fn parse(text: &str) -> Result<NamePattern, String> {
        let piece = |character: char| match character {
            '*' => ".*".to_owned(),
            '?' => ".".to_owned(),
            _ => regex::escape(&character.to_string()),
        };
        let pattern = String::from_iter(text.chars().map(piece));
        let pattern = if text.contains(['*', '?']) { format!("^{pattern}$") } else { pattern };
        Regex::new(&pattern).map(NamePattern).map_err(|_| "the pattern is too long".to_owned())
    }

    pub(crate) fn matches(&self, name: &str) -> bool {
        self.0.is_match(name)
    }
}
