//! Counts, names, offsets, limits and paths as messages write them.

use std::borrow::Cow;
use std::ffi::OsStr;
use std::ops::Range;

use crate::log::Offset;

/// `1 record`, `2000 records`.
pub(crate) fn counted(number: u64, noun: &str) -> String {
    let plural = if number == 1 { "" } else { "s" };
    format!("{number} {noun}{plural}")
}

/// `topic a`, `topics a and b`, `topics a, b, c and 997 more`. `None` if there are no names.
pub(crate) fn named(noun: &str, names: &[impl AsRef<str>]) -> Option<String> {
    named_up_to(noun, names, 3)
}

/// Like [`named`], with up to `max_named` names.
pub(crate) fn named_up_to(
    noun: &str,
    names: &[impl AsRef<str>],
    max_named: usize,
) -> Option<String> {
    let word = |name: &str| if name.is_empty() { "\"\"".to_owned() } else { name.to_owned() };
    let mut words = Vec::from_iter(names.iter().take(max_named).map(|name| word(name.as_ref())));
    words.extend((names.len() > max_named).then(|| format!("{} more", names.len() - max_named)));
    let last = words.pop()?;
    Some(match words.is_empty() {
        true => format!("{noun} {last}"),
        false => format!("{noun}s {} and {last}", words.join(", ")),
    })
}

/// `offset 3`, `offsets 3 to 9`, `no records`.
pub(crate) fn offset_range(offsets: &Range<Offset>) -> String {
    match offsets.end.since(offsets.start) {
        0 => "no records".to_owned(),
        1 => format!("offset {}", offsets.start),
        _ => format!("offsets {} to {}", offsets.start, offsets.end.0 - 1),
    }
}

/// A byte count in binary units: `1.2 GiB`.
pub(crate) fn binary_bytes(bytes: u64) -> String {
    bytesize::ByteSize(bytes).display().iec().to_string()
}

/// A limit as its flag takes it, without rounding: `4095KiB`.
pub(crate) fn exact_bytes(bytes: u64) -> String {
    let units = [(1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB")];
    match units.into_iter().find(|(size, _)| bytes >= *size && bytes.is_multiple_of(*size)) {
        Some((size, unit)) => format!("{}{unit}", bytes / size),
        None => bytes.to_string(),
    }
}

/// The word quoted for a shell, if it needs quotes.
pub(crate) fn quoted(word: &OsStr) -> String {
    let word = word.to_string_lossy();
    let quoted = shlex::try_quote(&word).map(Cow::into_owned);
    // A command line has no zero bytes.
    quoted.unwrap_or_default()
}

/// An age in milliseconds with its unit spelled out, so that nobody takes `6m` for six months.
pub(crate) fn age_in_words(age_ms: u64) -> String {
    let units = [(86_400_000, "day"), (3_600_000, "hour"), (60_000, "minute"), (1000, "second")];
    let whole = units.into_iter().find(|(unit_ms, _)| age_ms.is_multiple_of(*unit_ms));
    let (unit_ms, unit) = whole.unwrap_or((1, "millisecond"));
    counted(age_ms / unit_ms, unit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_is_singular() {
        assert_eq!(counted(1, "record"), "1 record");
        assert_eq!(counted(2000, "record"), "2000 records");
        assert_eq!(counted(0, "record"), "0 records");
    }

    #[test]
    fn a_limit_parses_back_exactly() {
        assert_eq!(exact_bytes(4095 << 10), "4095KiB");
        for bytes in [0, 1, 1000, 1024, 1025, 4095 << 10, 3 << 20, (1 << 30) - 1024, 5 << 30] {
            assert_eq!(crate::text::values::parse_bytes(&exact_bytes(bytes)), Ok(bytes));
        }
    }
}
