//! Filters: which records a search returns.

use std::ops::Range;

use memchr::memmem;
use regex::bytes::{Regex, RegexBuilder};

use super::json_key::JsonKey;
use super::time_span::TimeSpan;
use super::{json_escapes, literals};
use crate::log::{Header, RecordPart, RecordRef, Reserved, Selector};

/// The longest pattern, and the most memory for its compiled form. The time of a match is linear in both that and the
/// record. Each `\w` takes about 50 KiB, since it covers all of Unicode, so `\w{128}` for a SHA-512 needs most of it.
const MAX_PATTERN_BYTES: usize = 1024;
const MAX_COMPILED_BYTES: usize = 10 << 20;

/// The first limit on the compiled form that is tried.
const MIN_COMPILED_BYTES: usize = 16 << 10;

/// See [`RecordFilter::is_quick`].
const MAX_QUICK_BYTES: usize = 512 << 10;

/// The default of the crate `regex` for the cache of its fast engine, which is too small for `\w{64}`.
const MIN_CACHE_BYTES: usize = 2 << 20;

/// Conditions on a record, all of which have to hold. The default has none.
///
/// ```
/// # use proglog::client::RecordFilter;
/// let filter = RecordFilter::default().key("order-7").header("source", "shop").grep("(?i)refund")?;
/// # Ok::<(), proglog::client::BadPattern>(())
/// ```
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct RecordFilter {
    pub(crate) key: Option<Vec<u8>>,
    pub(crate) headers: Vec<Header>,
    pub(crate) grep: Option<Pattern>,
    pub(crate) inverted_grep: Option<Pattern>,
    pub(crate) span: TimeSpan,
    /// Whether the key, the value or a header has to look as if it named a schema.
    pub(crate) needs_schema_id: bool,
    /// Whether a key or a header's value that is a decimal number also matches the eight bytes of Java's `Long`. Only
    /// HTTP offers this and the following options.
    pub(crate) matches_longs: bool,
    /// Whether a search reports where `grep` has matched in each value.
    pub(crate) locates_match: bool,
    /// `key` once more, if it also matches keys that say the same as JSON.
    pub(crate) json_key: Option<JsonKey>,
    /// A pattern for the key, in place of `key`.
    pub(crate) key_grep: Option<Pattern>,
}

/// A compiled regular expression.
#[derive(Clone, Debug)]
pub(crate) struct Pattern {
    pub(crate) regex: Regex,
    /// An upper bound on the size of its two automata. The search for its few literals is tiny beside them.
    pub(crate) compiled_bytes: usize,
    /// Finds the literals of which each matching value has one, if there are such.
    literals: Option<Regex>,
    /// Whether it has a character that some JSON writers escape. Other patterns see only the stored bytes.
    sees_escapes: bool,
}

impl Pattern {
    #[inline]
    fn is_match(&self, value: &[u8]) -> bool {
        self.is_match_as_stored(value)
            || (self.sees_escapes && self.is_match_without_escapes(value))
    }

    /// `Regex::is_match` would fall back to the crate's slowest engine if the pattern's literal is common.
    #[inline]
    fn is_match_as_stored(&self, value: &[u8]) -> bool {
        self.regex.shortest_match(value).is_some()
    }

    fn is_match_without_escapes(&self, value: &[u8]) -> bool {
        json_escapes::resolve(value).is_some_and(|resolved| self.is_match_as_stored(&resolved))
    }

    /// The bytes of the value that the first match covers.
    pub(crate) fn find(&self, value: &[u8]) -> Option<Range<usize>> {
        self.regex.find(value).map(|found| found.range()).or_else(|| {
            let found = self.regex.find(&json_escapes::resolve(value)?)?.range();
            let stored = |position| json_escapes::stored_position(value, position);
            Some(stored(found.start)..stored(found.end))
        })
    }
}

/// Why text is no pattern for [`RecordFilter::grep`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
#[non_exhaustive]
pub struct BadPattern(String);

impl RecordFilter {
    /// The key has to be exactly this.
    #[must_use]
    pub fn key(self, key: impl Into<Vec<u8>>) -> RecordFilter {
        RecordFilter { key: Some(key.into()), ..self }
    }

    /// A header of this name has to have exactly this value. Each call adds a condition; a server accepts 16.
    #[must_use]
    pub fn header(mut self, name: impl Into<String>, value: impl Into<Vec<u8>>) -> RecordFilter {
        self.headers.push(Header { name: name.into(), value: value.into() });
        self
    }

    /// The value has to contain a match of this regular expression, in the syntax of the crate `regex`.
    ///
    /// A character that some JSON writers escape also matches its escape, so `Müller` finds `M\u00fcller`.
    ///
    /// # Errors
    /// The pattern is malformed, longer than 1 KiB, or takes more than 10 MiB when it is compiled.
    pub fn grep(self, pattern: &str) -> Result<RecordFilter, BadPattern> {
        Ok(RecordFilter { grep: Some(parse_pattern(pattern).map_err(BadPattern)?), ..self })
    }

    /// The value must not contain a match of this regular expression, as with `grep -v`.
    ///
    /// # Errors
    /// Those of [`RecordFilter::grep`].
    pub fn inverted_grep(self, pattern: &str) -> Result<RecordFilter, BadPattern> {
        let inverted_grep = Some(parse_pattern(pattern).map_err(BadPattern)?);
        Ok(RecordFilter { inverted_grep, ..self })
    }

    /// The record's own time has to be this one or later, in Unix microseconds. That is the time that its producer
    /// gave it, even if the log has stored it under a later one.
    #[must_use]
    pub const fn since(mut self, timestamp_us: u64) -> RecordFilter {
        self.span.since_us = Some(timestamp_us);
        self
    }

    /// The record's own time has to be before this one; see [`RecordFilter::since`].
    #[must_use]
    pub const fn until(mut self, timestamp_us: u64) -> RecordFilter {
        self.span.until_us = Some(timestamp_us);
        self
    }

    /// Whether a record meets all conditions.
    #[must_use]
    #[inline]
    pub fn matches(&self, record: &RecordRef<'_>) -> bool {
        self.span.contains(record)
            && (!self.looks_at_key() || record.key.is_some_and(|key| self.matches_key(key)))
            && self.matches_headers(record)
            && (!self.needs_schema_id || may_have_schema_id(record))
            && self.includes(record.value)
            && !self.excludes(record.value)
    }

    /// Whether there is a condition on the key.
    #[inline]
    pub(crate) const fn looks_at_key(&self) -> bool {
        self.key.is_some() || self.key_grep.is_some()
    }

    #[inline]
    pub(crate) fn matches_key(&self, key: &[u8]) -> bool {
        self.key.as_deref().is_some_and(|wanted| self.equals(wanted, key))
            || self.json_key.as_ref().is_some_and(|wanted| wanted.matches(key))
            || self.key_grep.as_ref().is_some_and(|pattern| pattern.is_match(key))
    }

    /// Whether a stored key or value of a header is the wanted one.
    #[inline]
    fn equals(&self, wanted: &[u8], stored: &[u8]) -> bool {
        wanted == stored || (self.matches_longs && is_long_of(wanted, stored))
    }

    /// Whether a value has a match of the pattern, if there is one.
    #[inline]
    pub(crate) fn includes(&self, value: &[u8]) -> bool {
        self.grep.as_ref().is_none_or(|pattern| pattern.is_match(value))
    }

    /// Whether a value has a match of the inverted pattern.
    #[inline]
    pub(crate) fn excludes(&self, value: &[u8]) -> bool {
        self.inverted_grep.as_ref().is_some_and(|pattern| pattern.is_match(value))
    }

    /// Whether there is a condition on the value.
    pub(crate) const fn has_pattern(&self) -> bool {
        self.grep.is_some() || self.inverted_grep.is_some()
    }

    /// Bytes that each matching record has in its key or in a header, just as they are stored.
    fn required_bytes(&self) -> Option<&[u8]> {
        let is_exact = self.json_key.is_none() && self.key_grep.is_none();
        let key = self.key.as_deref().filter(|_| is_exact);
        // A stored batch has no reserved headers, since they are derived from its records.
        let headers = self.headers.iter().filter(|header| !Reserved::is_reserved(&header.name));
        let all = key.into_iter().chain(headers.map(|header| &header.value[..]));
        all.max_by_key(|bytes| bytes.len()).filter(|it| !it.is_empty() && !self.matches_longs)
    }

    /// Whether the patterns are so small that even the slowest match of a run takes little time.
    pub(crate) fn is_quick(&self) -> bool {
        let patterns = [&self.grep, &self.inverted_grep, &self.key_grep];
        patterns.into_iter().flatten().all(|pattern| pattern.compiled_bytes <= MAX_QUICK_BYTES)
    }

    pub(crate) fn matches_headers(&self, record: &RecordRef<'_>) -> bool {
        self.headers.iter().all(|wanted| {
            let mut headers = record.headers.iter();
            headers.any(|(name, value)| name == wanted.name && self.equals(&wanted.value, value))
        })
    }

    /// `None` without a condition.
    pub(crate) fn if_any(self) -> Option<RecordFilter> {
        (self.looks_at_content() || self.span.is_limited()).then_some(self)
    }

    /// Whether there is a condition on anything but the time.
    fn looks_at_content(&self) -> bool {
        self.looks_at_key()
            || !self.headers.is_empty()
            || self.has_pattern()
            || self.needs_schema_id
    }

    /// Limits the conditions on headers, since each costs a pass over the headers of every record.
    pub(crate) fn check_size(&self) -> Result<(), &'static str> {
        if self.headers.len() > 16 { Err("a filter may have at most 16 headers") } else { Ok(()) }
    }
}

impl Selector for RecordFilter {
    #[inline]
    fn matches(&self, record: &RecordRef<'_>) -> bool {
        RecordFilter::matches(self, record)
    }

    fn until_us(&self) -> Option<u64> {
        self.span.until_us
    }

    fn only_times(&self) -> Option<Range<u64>> {
        let TimeSpan { since_us, until_us } = self.span;
        (!self.looks_at_content()).then(|| since_us.unwrap_or(0)..until_us.unwrap_or(u64::MAX))
    }

    fn literal_part(&self) -> Option<RecordPart> {
        match &self.grep {
            Some(Pattern { literals: Some(_), .. }) => Some(RecordPart::Value),
            _ => self.required_bytes().map(|_| RecordPart::KeyOrHeader),
        }
    }

    fn find_literal(&self, bytes: &[u8]) -> Option<usize> {
        match &self.grep {
            Some(Pattern { literals: Some(literals), .. }) => Some(literals.find(bytes)?.start()),
            _ => memmem::find(bytes, self.required_bytes().unwrap_or_default()),
        }
    }
}

/// In Confluent's wire format, the id of a schema follows a zero byte, or is in a header.
fn may_have_schema_id(record: &RecordRef<'_>) -> bool {
    record.value.starts_with(&[0])
        || record.key.is_some_and(|key| key.starts_with(&[0]))
        || record.headers.iter().any(|(name, _)| name.ends_with("_schema_id"))
}

/// Whether `stored` is the number that `digits` spell, as Java's `LongSerializer` writes it.
fn is_long_of(digits: &[u8], stored: &[u8]) -> bool {
    let Ok(bytes) = <[u8; 8]>::try_from(stored) else { return false };
    str::from_utf8(digits).is_ok_and(|digits| digits.parse() == Ok(i64::from_be_bytes(bytes)))
}

/// The error is one line.
pub(crate) fn parse_pattern(pattern: &str) -> Result<Pattern, String> {
    if pattern.len() > MAX_PATTERN_BYTES {
        return Err(format!("the pattern is longer than {MAX_PATTERN_BYTES} bytes"));
    }
    compile(pattern).map_err(|error| match error {
        regex::Error::Syntax(report) => {
            let reason = report.rsplit_once("error: ").map_or(&*report, |(_, reason)| reason);
            format!("not a regular expression: {reason}; a backslash makes punctuation literal")
        }
        _ => "the pattern is too large: repeat less, or begin with (?-u) for ASCII".to_owned(),
    })
}

/// The crate `regex` doesn't tell the size of a pattern, so this finds the lowest limit under which it compiles.
fn compile(pattern: &str) -> Result<Pattern, regex::Error> {
    // Without a backslash, a plus is an operator.
    let sees_escapes = pattern.contains(r"\+")
        || pattern.contains(|c: char| c != '+' && json_escapes::is_sometimes_escaped(c));
    let mut limit = MIN_COMPILED_BYTES;
    loop {
        let cache_bytes = limit.max(MIN_CACHE_BYTES);
        match RegexBuilder::new(pattern).size_limit(limit).dfa_size_limit(cache_bytes).build() {
            Err(regex::Error::CompiledTooBig(_)) if limit < MAX_COMPILED_BYTES => {
                limit = MAX_COMPILED_BYTES.min(2 * limit);
            }
            compiled => {
                return Ok(Pattern {
                    regex: compiled?,
                    compiled_bytes: 2 * limit,
                    literals: literals::finder(pattern, sees_escapes),
                    sees_escapes,
                });
            }
        }
    }
}

/// Parses `NAME=VALUE`. The value is everything after the first `=`.
pub(crate) fn parse_header(text: &[u8]) -> Result<Header, String> {
    let parts = memchr::memchr(b'=', text).map(|at| (str::from_utf8(&text[..at]), &text[at + 1..]));
    match parts {
        Some((Ok(name), value)) => Ok(Header { name: name.to_owned(), value: value.to_vec() }),
        _ => Err("use NAME=VALUE".to_owned()),
    }
}

#[cfg(test)]
#[cfg(all(feature = "program", not(feature = "shuttle")))]
mod scan_tests;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::records::testing::record;

    #[test]
    fn a_literal_is_found_in_any_part_of_a_pattern() {
        let cases = [
            ("refund", "refund"),
            ("(?i)time out", "TIME out"),
            (r"^10\.0\.3\.17$", "10.0.3.17"),
            (r"\w+Exception", "Exception"),
            (r"(\w+Error|fatal \d+)", "fatal 1"),
            (r"\d\d:\d\d:60", ":60"),
            ("größe", r"\u00f6"),
        ];
        for (pattern, text) in cases {
            let filter = RecordFilter::default().grep(pattern).expect(pattern);
            assert_eq!(filter.literal_part(), Some(RecordPart::Value), "{pattern}");
            assert!(filter.find_literal(text.as_bytes()).is_some(), "{pattern}");
            assert_eq!(filter.find_literal(b"nothing of that"), None, "{pattern}");
        }
        for pattern in ["", "(ab)*", r"ab|\w", r"\d{3}-\d{4}:"] {
            let filter = RecordFilter::default().grep(pattern).expect(pattern);
            assert_eq!(filter.literal_part(), None, "{pattern}");
        }
    }

    proptest! {
        #[test]
        fn a_literal_never_rules_out_a_match(
            pattern in r"(\(\?i\))?([aaAbä^$.*?+|]|\\[bBAz<>.$]|\(ab?\|b\)|\{2\}){0,5}",
            value in r"([aaAbäÄ.$ ]|\\u00e4){0,8}",
            before in proptest::sample::select(&b"a \xC3"[..]),
            after in proptest::sample::select(&b"a \xA4"[..]),
        ) {
            let Ok(filter) = RecordFilter::default().grep(&pattern) else { return Ok(()) };
            let frames = [&[before], value.as_bytes(), &[after]].concat();
            if filter.matches(&record(value.as_bytes(), None)) {
                prop_assert!(filter.find_literal(&frames).is_some_and(|at| at <= value.len()));
            }
        }
    }
}
