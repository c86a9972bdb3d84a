//! Parses a properties file, and the JAAS configuration in it. There is no I/O here, so the fuzzer can build it alone.
//!
//! Kafka's tools read the file by the rules of `java.util.Properties`, in which a backslash escapes a character or
//! continues a line. kcat takes backslashes literally, so the keys that only kcat knows are read in that way.
//!
//! The file holds secrets, so no error quotes it, and no type here implements `Debug`.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::iter::{self, Peekable};
use std::str::Chars;

use crate::text_file::decode;

/// The keys of librdkafka whose values may contain backslashes.
const LITERAL_KEYS: [&str; 6] = [
    "sasl.username",
    "sasl.password",
    "ssl.ca.location",
    "ssl.certificate.location",
    "ssl.key.location",
    "ssl.key.password",
];

const BLANKS: [char; 3] = [' ', '\t', '\x0c'];

/// The keys of a file that haven't been used yet, each with its line number and its value.
#[derive(Default)]
pub(crate) struct Properties(BTreeMap<String, (usize, String)>);

impl Properties {
    /// If a key is repeated, its last value counts. The error continues a sentence that names the file.
    pub(crate) fn parse(bytes: &[u8]) -> Result<Properties, String> {
        // Java's own encoding for these files is Latin-1.
        let latin1 = |_| Cow::Owned(bytes.iter().copied().map(char::from).collect());
        let text = decode(bytes).unwrap_or_else(latin1).replace("\r\n", "\n");
        if text.contains('\0') {
            return Err("it isn't a text file: save it as UTF-8".to_owned());
        }
        let mut lines = (1..).zip(text.split(['\n', '\r']).map(|line| line.trim_matches(BLANKS)));
        let mut properties = BTreeMap::new();
        while let Some((number, line)) = lines.next() {
            if line.is_empty() || line.starts_with(['#', '!']) {
                continue;
            }
            let (key, value) = split(line);
            let entry = if LITERAL_KEYS.contains(&key) {
                Some((key.to_owned(), value.to_owned()))
            } else {
                let whole = join_continued(line, lines.by_ref().map(|(_, line)| line));
                let (key, value) = split(&whole);
                unescape(key).zip(unescape(value))
            };
            let (key, value) =
                entry.ok_or_else(|| format!("line {number} has a malformed \\u escape"))?;
            properties.insert(key, (number, value.trim().to_owned()));
        }
        Ok(Properties(properties))
    }

    /// Returns the value of a key, which still counts as unused.
    pub(crate) fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(|(_, value)| value.as_str())
    }

    /// Removes a key, and returns its value, which may be empty.
    pub(crate) fn take_any(&mut self, key: &str) -> Option<String> {
        self.0.remove(key).map(|(_, value)| value)
    }

    /// Removes a key, and returns its value unless that is empty.
    pub(crate) fn take(&mut self, key: &str) -> Option<String> {
        self.take_any(key).filter(|value| !value.is_empty())
    }

    /// Names the keys that are left, in the order of the file. What doesn't look like a key is named by its line,
    /// because it may be a piece of a secret that lacks the backslash before it.
    pub(crate) fn unused(&self) -> Vec<String> {
        let mut entries = Vec::from_iter(&self.0);
        entries.sort_by_key(|(_, (line, _))| *line);
        let name = |(key, (line, value)): (&String, &(usize, String))| {
            let is_plain = key.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'.' | b'0'..=b'9'));
            let is_dotted = key.contains('.') && !value.is_empty();
            if is_plain && (is_dotted || ["acks", "debug", "retries"].contains(&key.as_str())) {
                key.clone()
            } else {
                format!("line {line}")
            }
        };
        entries.into_iter().map(name).collect()
    }
}

/// Appends the following lines for as long as a line ends with a backslash that isn't escaped.
fn join_continued<'a>(first: &'a str, following: impl Iterator<Item = &'a str>) -> String {
    let mut whole = String::new();
    for line in iter::once(first).chain(following) {
        whole.push_str(line);
        if line.bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 0 {
            break;
        }
        whole.pop();
    }
    whole
}

/// Splits a line at its first `=`, `:` or blank.
fn split(line: &str) -> (&str, &str) {
    let end = line.find(|c| matches!(c, '=' | ':') || BLANKS.contains(&c));
    let (key, rest) = line.split_at(end.unwrap_or(line.len()));
    let rest = rest.trim_start_matches(BLANKS);
    (key, rest.strip_prefix(['=', ':']).unwrap_or(rest).trim_start_matches(BLANKS))
}

/// Returns `None` if a `\u` escape is malformed. These escapes stand for units of UTF-16.
fn unescape(text: &str) -> Option<String> {
    let mut units = Vec::with_capacity(text.len());
    let mut chars = text.chars();
    while let Some(mut c) = chars.next() {
        if c == '\\' {
            let Some(escaped) = chars.next() else { break };
            if escaped == 'u' {
                let digit = |unit, _| Some(unit << 4 | chars.next()?.to_digit(16)? as u16);
                units.push((0..4).try_fold(0_u16, digit)?);
                continue;
            }
            c = escaped_char(escaped);
        }
        units.extend_from_slice(c.encode_utf16(&mut [0; 2]));
    }
    String::from_utf16(&units).ok()
}

/// The character that a backslash and this character stand for.
const fn escaped_char(c: char) -> char {
    match c {
        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        'f' => '\x0c',
        other => other,
    }
}

/// The value of `sasl.jaas.config`, such as `MODULE required username="ann" password="secret";`.
pub(crate) struct Jaas {
    pub(crate) module: String,
    pub(crate) options: BTreeMap<String, String>,
}

impl Jaas {
    /// Returns `None` unless the text is one login module with its flag and its options.
    pub(crate) fn parse(text: &str) -> Option<Jaas> {
        let mut chars = text.trim_end_matches(';').trim_end().chars().peekable();
        let module = jaas_word(&mut chars)?;
        let _flag = jaas_word(&mut chars)?;
        let mut options = BTreeMap::new();
        while chars.peek().is_some() {
            let name = jaas_word(&mut chars)?;
            chars.next_if_eq(&'=')?;
            options.insert(name, jaas_word(&mut chars)?);
        }
        Some(Jaas { module, options })
    }
}

/// Reads a bare or quoted word, and the white space around it.
fn jaas_word(chars: &mut Peekable<Chars<'_>>) -> Option<String> {
    while chars.next_if(|c| c.is_whitespace()).is_some() {}
    let mut word = String::new();
    if let Some(quote) = chars.next_if(|c| matches!(c, '"' | '\'')) {
        while chars.next_if_eq(&quote).is_none() {
            let c = chars.next()?;
            word.push(if c == '\\' { escaped_char(chars.next()?) } else { c });
        }
    } else {
        let is_bare = |c: &char| !c.is_whitespace() && !matches!(c, '=' | ';' | '"' | '\'');
        word.push(chars.next_if(is_bare)?);
        word.extend(iter::from_fn(|| chars.next_if(is_bare)));
    }
    while chars.next_if(|c| c.is_whitespace()).is_some() {}
    Some(word)
}
