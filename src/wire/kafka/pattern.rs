//! Translates a subscription's pattern from the syntax of RE2/J, which Kafka uses, into that of the crate `regex`.
//!
//! The two look alike, but differ in classes, escapes, braces and flags. So no part of a pattern is passed on as it is.
//! The result only has to match whole names of topics, which are ASCII and have no line feed. Each character and each
//! class therefore becomes a set of ASCII characters, and captures, laziness and all flags but `i` are dropped.

mod characters;

use std::collections::BTreeSet;

use self::characters::{AsciiSet, CharacterReader, Parsed};

/// The highest count of a repetition.
const MAX_COUNT: u32 = 1000;

/// What precedes the next part of a pattern, which decides whether that may be a repetition.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Previous {
    #[default]
    Nothing,
    Item,
    Repetition,
}

#[derive(Default)]
struct Translator<'a> {
    reader: CharacterReader<'a>,
    output: String,
    previous: Previous,
    /// For each open group, whether the text around it ignores case.
    open_groups: Vec<bool>,
    group_names: BTreeSet<&'a str>,
}

/// Returns an expression for bytes that matches the same whole names, or else the mistake and where it is.
pub(crate) fn translate(pattern: &str) -> Result<String, String> {
    let mut translator = Translator::default();
    translator.reader.rest = pattern;
    while !translator.reader.rest.is_empty() {
        let position = pattern.len() - translator.reader.rest.len() + 1;
        translator.next_part().map_err(|reason| format!("at byte {position}, {reason}"))?;
    }
    if !translator.open_groups.is_empty() {
        return Err("a group lacks its `)`".to_owned());
    }
    Ok(format!("^(?:{})$", translator.output))
}

impl Translator<'_> {
    fn next_part(&mut self) -> Parsed<()> {
        if let Some((min, max)) = self.counts() {
            return self.repeat(min, max);
        }
        let reader = &mut self.reader;
        if reader.skip("(") {
            self.open_group()?;
        } else if reader.skip(")") {
            reader.ignores_case = self.open_groups.pop().ok_or("`)` closes no group")?;
            self.push(")", Previous::Item);
        } else if reader.skip("|") {
            self.push("|", Previous::Nothing);
        } else if reader.skip("^") || reader.skip(r"\A") {
            self.push("(?:^)", Previous::Item);
        } else if reader.skip("$") || reader.skip(r"\z") {
            self.push("(?:$)", Previous::Item);
        } else if reader.skip(r"\b") {
            self.push(r"(?:\b)", Previous::Item);
        } else if reader.skip(r"\B") {
            self.push(r"(?:\B)", Previous::Item);
        } else if reader.skip(r"\Q") {
            self.quotation();
        } else {
            let set = reader.set()?;
            self.push_set(set);
        }
        Ok(())
    }

    fn push(&mut self, text: &str, kind: Previous) {
        self.output.push_str(text);
        self.previous = kind;
    }

    fn push_set(&mut self, set: AsciiSet) {
        self.push(&set.to_regex(), Previous::Item);
    }

    /// Notes a part that matches nothing itself. RE2 lets a repetition after it repeat the item before it.
    fn note_empty_part(&mut self) {
        if self.previous == Previous::Repetition {
            self.previous = Previous::Item;
        }
    }

    /// Reads the text after `\Q`, up to `\E` or the end of the pattern.
    fn quotation(&mut self) {
        let rest = self.reader.rest;
        let (text, after) = rest.split_once(r"\E").unwrap_or((rest, ""));
        self.reader.rest = after;
        self.note_empty_part();
        for character in text.chars() {
            self.push_set(self.reader.range(character.into(), character.into()));
        }
    }

    /// Reads the least and the greatest count of a repetition. A brace that begins none is an ordinary character.
    fn counts(&mut self) -> Option<(u32, Option<u32>)> {
        for (operator, counts) in [("*", (0, None)), ("+", (1, None)), ("?", (0, Some(1)))] {
            if self.reader.skip(operator) {
                return Some(counts);
            }
        }
        let rest = self.reader.rest.strip_prefix('{')?;
        let (inside, after) = rest.split_at(rest.find(|it| !matches!(it, '0'..='9' | ','))?);
        let after = after.strip_prefix('}')?;
        let counts = match inside.split_once(',') {
            None => (count(inside)?, count(inside)),
            Some((min, "")) => (count(min)?, None),
            Some((min, max)) => (count(min)?, Some(count(max)?)),
        };
        self.reader.rest = after;
        Some(counts)
    }

    fn repeat(&mut self, min: u32, max: Option<u32>) -> Parsed<()> {
        match self.previous {
            Previous::Nothing => return Err("there is nothing to repeat"),
            Previous::Repetition => return Err("a repetition is repeated: put it in a group"),
            Previous::Item => {}
        }
        if !(min..=MAX_COUNT).contains(&max.unwrap_or(min)) {
            return Err("the counts of a repetition must ascend, and be at most 1000");
        }
        self.reader.skip("?");
        let max = max.map(|max| max.to_string()).unwrap_or_default();
        self.push(&format!("{{{min},{max}}}"), Previous::Repetition);
        Ok(())
    }

    /// Reads what follows a `(`. That may also be flags without a group.
    fn open_group(&mut self) -> Parsed<()> {
        let outer_ignores_case = self.reader.ignores_case;
        if self.reader.skip("?P<") || self.reader.skip("?<") {
            self.group_name()?;
        } else if self.reader.skip("?") {
            self.flags()?;
            if self.reader.skip(")") {
                self.note_empty_part();
                return Ok(());
            }
            self.reader.skip(":");
        }
        self.open_groups.push(outer_ignores_case);
        self.push("(?:", Previous::Nothing);
        Ok(())
    }

    fn group_name(&mut self) -> Parsed<()> {
        let (name, after) = self.reader.rest.split_once('>').unwrap_or_default();
        if name.is_empty() || !name.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'_') {
            return Err("`(?<` needs a name of letters, digits and `_`: there is no lookbehind");
        }
        self.reader.rest = after;
        if self.group_names.insert(name) { Ok(()) } else { Err("another group has this name") }
    }

    /// Reads flags, up to the `:` or the `)` after them.
    fn flags(&mut self) -> Parsed<()> {
        const UNKNOWN: &str = "`(?` needs the flags i, m, s or U, or `:`: there is no lookahead";
        let rest = self.reader.rest;
        let (flags, after) = rest.split_at(rest.find([':', ')']).ok_or(UNKNOWN)?);
        let (on, off) = flags.split_once('-').unwrap_or((flags, ""));
        if flags.ends_with('-') || !on.chars().chain(off.chars()).all(|it| "imsU".contains(it)) {
            return Err(UNKNOWN);
        }
        self.reader.ignores_case =
            (self.reader.ignores_case || on.contains('i')) && !off.contains('i');
        self.reader.rest = after;
        Ok(())
    }
}

/// Parses digits without a leading zero.
fn count(digits: &str) -> Option<u32> {
    let is_number = !digits.is_empty() && !digits.contains(',');
    let is_padded = digits.len() > 1 && digits.starts_with('0');
    (is_number && !is_padded).then(|| digits.parse().unwrap_or(u32::MAX))
}
