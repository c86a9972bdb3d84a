//! Reads the parts of a pattern that match one character: literals, escapes and classes.

/// The error is the reason why a pattern is rejected.
pub(super) type Parsed<T> = Result<T, &'static str>;

/// The classes that have a name, each as the first and the last character of its ranges.
const NAMED_CLASSES: [(&str, &[u8]); 14] = [
    ("alnum", b"09AZaz"),
    ("alpha", b"AZaz"),
    ("ascii", b"\0\x7F"),
    ("blank", b"\t\t  "),
    ("cntrl", b"\0\x1F\x7F\x7F"),
    ("digit", DIGIT),
    ("graph", b"!~"),
    ("lower", b"az"),
    ("print", b" ~"),
    ("punct", b"!/:@[`{~"),
    ("space", b"\t\r  "),
    ("upper", b"AZ"),
    ("word", WORD),
    ("xdigit", b"09AFaf"),
];
const DIGIT: &[u8] = b"09";
const WORD: &[u8] = b"09AZ__az";
const SPACE: &[u8] = b"\t\n\x0C\r  ";

/// The Kelvin sign and the long s, each with the letter that it matches if case is ignored.
const FOLDED_TO_ASCII: [(u32, u8); 2] = [(0x212A, b'k'), (0x17F, b's')];

/// A set of ASCII characters, with a bit for each.
#[derive(Clone, Copy)]
pub(super) struct AsciiSet(u128);

impl AsciiSet {
    const fn has(self, byte: u8) -> bool {
        byte < 128 && (self.0 >> byte) & 1 == 1
    }

    const fn negated_if(self, is_negated: bool) -> AsciiSet {
        if is_negated { AsciiSet(!self.0) } else { self }
    }

    /// The set as one item of an expression for the crate `regex`.
    pub(super) fn to_regex(self) -> String {
        if self.0.count_ones() <= 1 {
            // An empty set becomes the byte 128, which no name has.
            return format!(r"\x{:02x}", self.0.trailing_zeros());
        }
        let firsts = AsciiSet(self.0 & !(self.0 << 1));
        let lasts = AsciiSet(self.0 & !(self.0 >> 1));
        let mut class = String::from("[");
        for byte in 0..128 {
            if firsts.has(byte) {
                class += &format!(r"\x{byte:02x}-");
            }
            if lasts.has(byte) {
                class += &format!(r"\x{byte:02x}");
            }
        }
        class + "]"
    }
}

#[derive(Default)]
pub(super) struct CharacterReader<'a> {
    /// The part of the pattern that isn't read yet.
    pub(super) rest: &'a str,
    pub(super) ignores_case: bool,
}

impl CharacterReader<'_> {
    /// Reads `text` if it comes next, and returns whether it does.
    pub(super) fn skip(&mut self, text: &str) -> bool {
        let Some(after) = self.rest.strip_prefix(text) else { return false };
        self.rest = after;
        true
    }

    /// Reads a part that matches one character.
    pub(super) fn set(&mut self) -> Parsed<AsciiSet> {
        if self.skip(".") {
            return Ok(AsciiSet(u128::MAX));
        }
        if self.skip("[") {
            return self.class();
        }
        if let Some(set) = self.escaped_class()? {
            return Ok(set);
        }
        let character = self.character()?;
        Ok(self.range(character, character))
    }

    /// The ASCII characters that a range of code points matches.
    pub(super) fn range(&self, first: u32, last: u32) -> AsciiSet {
        let mut bits = 0;
        let mut add = |byte: u8| {
            bits |= 1_u128 << byte;
            if self.ignores_case {
                bits |=
                    (1_u128 << byte.to_ascii_lowercase()) | (1_u128 << byte.to_ascii_uppercase());
            }
        };
        (first..=last.min(127)).for_each(|point| add(point as u8));
        for (point, letter) in FOLDED_TO_ASCII {
            if self.ignores_case && (first..=last).contains(&point) {
                add(letter);
            }
        }
        AsciiSet(bits)
    }

    fn ranges(&self, ends: &[u8]) -> AsciiSet {
        let sets = ends.chunks(2).map(|ends| self.range(ends[0].into(), ends[1].into()));
        AsciiSet(sets.fold(0, |bits, set| bits | set.0))
    }

    /// Reads what follows a `[`. Classes don't nest, and a `]` at the start is an ordinary character.
    fn class(&mut self) -> Parsed<AsciiSet> {
        let is_negated = self.skip("^");
        let mut bits = self.class_item()?.0;
        while !self.skip("]") {
            bits |= self.class_item()?.0;
        }
        Ok(AsciiSet(bits).negated_if(is_negated))
    }

    /// A hyphen makes a range only between two characters. Anywhere else it is an ordinary character.
    fn class_item(&mut self) -> Parsed<AsciiSet> {
        if let Some(set) = self.named_class()? {
            return Ok(set);
        }
        if let Some(set) = self.escaped_class()? {
            return Ok(set);
        }
        let first = self.character()?;
        let is_range = !self.rest.starts_with("-]") && self.skip("-");
        let last = if is_range { self.character()? } else { first };
        if last < first {
            return Err("a class has a range that ends before its start");
        }
        Ok(self.range(first, last))
    }

    /// Reads a class such as `[:alpha:]`, if one comes next.
    fn named_class(&mut self) -> Parsed<Option<AsciiSet>> {
        if !self.rest.starts_with("[:") {
            return Ok(None);
        }
        let Some((start, after)) = self.rest.split_once(":]") else { return Ok(None) };
        let name = start.trim_start_matches('[').strip_prefix(':').unwrap_or_default();
        let bare_name = name.strip_prefix('^').unwrap_or(name);
        let found = NAMED_CLASSES.iter().find(|(known, _)| *known == bare_name);
        let (_, ends) = found.ok_or("a class has an unknown name between `[:` and `:]`")?;
        self.rest = after;
        Ok(Some(self.ranges(ends).negated_if(name != bare_name)))
    }

    /// Reads a class such as `\d`, if one comes next.
    fn escaped_class(&mut self) -> Parsed<Option<AsciiSet>> {
        let &[b'\\', letter, ..] = self.rest.as_bytes() else { return Ok(None) };
        let ends = match letter.to_ascii_lowercase() {
            b'd' => DIGIT,
            b's' => SPACE,
            b'w' => WORD,
            b'p' => return Err("Unicode classes aren't supported: use one such as `[[:alpha:]]`"),
            _ => return Ok(None),
        };
        self.rest = &self.rest[2..];
        Ok(Some(self.ranges(ends).negated_if(letter.is_ascii_uppercase())))
    }

    fn next_char(&mut self) -> Option<char> {
        let mut characters = self.rest.chars();
        let next = characters.next();
        self.rest = characters.as_str();
        next
    }

    /// Reads a character or its escape, and returns its code point.
    fn character(&mut self) -> Parsed<u32> {
        if !self.skip("\\") {
            return self.next_char().map(u32::from).ok_or("a class lacks its `]`");
        }
        if let Some(point) = self.octal() {
            return Ok(point);
        }
        match self.next_char().ok_or("the pattern ends with a backslash")? {
            'x' => self
                .hexadecimal()
                .ok_or(r"`\x` needs two hexadecimal digits, or a code point in braces"),
            'a' => Ok(0x07),
            't' => Ok(0x09),
            'n' => Ok(0x0A),
            'v' => Ok(0x0B),
            'f' => Ok(0x0C),
            'r' => Ok(0x0D),
            other if other.is_ascii() && !other.is_ascii_alphanumeric() => Ok(other.into()),
            _ => Err("there is an escape that RE2 doesn't have, or not in this place"),
        }
    }

    /// Reads up to three octal digits. A single one other than 0 would be a backreference.
    fn octal(&mut self) -> Option<u32> {
        let n_digits = self.rest.bytes().take(3).take_while(|it| matches!(it, b'0'..=b'7')).count();
        let (digits, after) = self.rest.split_at(n_digits);
        if n_digits < 2 && digits != "0" {
            return None;
        }
        self.rest = after;
        u32::from_str_radix(digits, 8).ok()
    }

    fn hexadecimal(&mut self) -> Option<u32> {
        let (digits, after) = if self.skip("{") {
            self.rest.split_once('}')?
        } else {
            self.rest.split_at_checked(2)?
        };
        self.rest = after;
        let point = u32::from_str_radix(digits, 16).ok()?;
        (!digits.starts_with('+') && point <= u32::from(char::MAX)).then_some(point)
    }
}
