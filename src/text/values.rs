//! Parsing the values of flags: sizes, sync policies, delimiters, headers, bytes in hex.

use std::time::Duration;

use bytesize::ByteSize;

use crate::log::{Header, SyncPolicy};
use crate::text::time::parse_duration;

/// Parses a size such as `65536`, `64KiB` or `1.5GB` into bytes.
pub(crate) fn parse_bytes(text: &str) -> Result<u64, String> {
    let size: Result<ByteSize, _> = text.parse();
    size.map(|size| size.as_u64()).map_err(|_| {
        format!(
            "`{text}` is not a size: use bytes, or a number and a unit such as 64KiB, 1MiB, 1GB"
        )
    })
}

/// Parses a sync policy: `always`, `interval:1s` or `never`.
pub(crate) fn parse_sync_policy(text: &str) -> Result<SyncPolicy, String> {
    match text {
        "always" => Ok(SyncPolicy::Always),
        "never" => Ok(SyncPolicy::Never),
        _ => match text.strip_prefix("interval:").map(parse_duration) {
            Some(Ok(Duration::ZERO)) => Err("an interval of 0 is `always`".into()),
            Some(interval) => interval.map(SyncPolicy::Interval),
            None => Err(format!("`{text}` is none of always, interval:DURATION, never")),
        },
    }
}

/// Parses a delimiter of one byte: an ASCII character, an escape (`\n`, `\r`, `\t`, `\0`, `\\`), or `0x` and two hex
/// digits.
pub(crate) fn parse_delimiter(text: &str) -> Result<u8, String> {
    match text.as_bytes() {
        [byte] if byte.is_ascii() => Ok(*byte),
        [b'\\', b'n'] => Ok(b'\n'),
        [b'\\', b'r'] => Ok(b'\r'),
        [b'\\', b't'] => Ok(b'\t'),
        [b'\\', b'0'] => Ok(0),
        [b'\\', b'\\'] => Ok(b'\\'),
        [b'0', b'x', digits @ ..]
            if digits.len() == 2 && digits.iter().all(u8::is_ascii_hexdigit) =>
        {
            u8::from_str_radix(&text[2..], 16).map_err(|error| error.to_string())
        }
        _ => Err(format!("`{text}` is not one byte: use a character, \\n, \\t, \\0 or 0x1F")),
    }
}

/// Splits a header at its first `:` or `=`. The value is all the rest, spaces included. In the name, a backslash makes
/// a separator or another backslash literal.
pub(crate) fn parse_header(text: &[u8]) -> Result<Header, String> {
    let mut name = Vec::new();
    let mut rest = text;
    loop {
        rest = match rest {
            [b':' | b'=', value @ ..] if !name.is_empty() => {
                let name =
                    String::from_utf8(name).map_err(|_| "a header's name has to be UTF-8")?;
                return Ok(Header { name, value: value.to_vec() });
            }
            [] | [b':' | b'=', ..] => {
                let text = String::from_utf8_lossy(text);
                return Err(format!("`{text}` is not a header: use NAME=VALUE or NAME:VALUE"));
            }
            [b'\\', byte @ (b':' | b'=' | b'\\'), after @ ..] | [byte, after @ ..] => {
                name.push(*byte);
                after
            }
        };
    }
}

/// Parses bytes in hex: `002a`, `00 2A`, `0x002a`, or `hex:002a` as the console shows them. The result isn't a `Vec`,
/// which clap would take for a list of arguments.
pub(crate) fn parse_hex(text: &str) -> Result<Box<[u8]>, String> {
    let bad = |_| "use two hex digits for each byte, such as 0000002a".to_owned();
    let text = text.trim();
    let digits = text.strip_prefix("hex:").unwrap_or(text);
    let groups = digits.split_whitespace().map(const_hex::decode);
    let groups: Vec<_> = groups.collect::<Result<_, _>>().map_err(bad)?;
    Ok(groups.concat().into())
}

/// Parses a number that can't be 0.
pub(crate) fn parse_positive(text: &str) -> Result<u64, String> {
    match text.parse() {
        Ok(0) => Err("has to be at least 1".into()),
        Ok(number) => Ok(number),
        Err(_) => Err(format!("`{text}` is not a number")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_have_units_or_are_bytes() {
        for (text, bytes) in
            [("0", 0), ("65536", 65536), ("64KiB", 65536), ("1 MiB", 1 << 20), ("1kB", 1000)]
        {
            assert_eq!(parse_bytes(text), Ok(bytes), "{text}");
        }
        for bad in ["", "KiB", "-1", "1 apple"] {
            assert!(parse_bytes(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn sync_policies() {
        assert_eq!(parse_sync_policy("always"), Ok(SyncPolicy::Always));
        assert_eq!(parse_sync_policy("never"), Ok(SyncPolicy::Never));
        let second = Duration::from_secs(1);
        assert_eq!(parse_sync_policy("interval:1s"), Ok(SyncPolicy::Interval(second)));
        for bad in ["", "interval", "interval:", "interval:0s", "interval:-1s", "sometimes"] {
            assert!(parse_sync_policy(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_delimiter_is_one_byte() {
        for (text, byte) in [
            (",", b','),
            ("\\n", b'\n'),
            ("\n", b'\n'),
            ("\\0", 0),
            ("\\\\", b'\\'),
            ("0xfF", 255),
            ("0", b'0'),
        ] {
            assert_eq!(parse_delimiter(text), Ok(byte), "{text}");
        }
        for bad in ["", "ab", "\\q", "0x", "0x1", "0x+1", "0x1FF", "é"] {
            assert!(parse_delimiter(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_header_is_split_at_its_first_separator() {
        for (text, name, value) in [
            ("a:b: c", "a", "b: c"),
            ("a:", "a", ""),
            ("url=http://x", "url", "http://x"),
            ("trace:YWJjZA==", "trace", "YWJjZA=="),
            (r"ce\:id\=x=\:1", "ce:id=x", r"\:1"),
            (r"dir\\:c", r"dir\", "c"),
            (r"a\b=c", r"a\b", "c"),
        ] {
            let header = parse_header(text.as_bytes()).expect(text);
            assert_eq!((header.name.as_str(), &header.value[..]), (name, value.as_bytes()));
        }
        for bad in [&b"a"[..], b":b", b"=b", br"a\:b", b"\xFF=b"] {
            assert!(parse_header(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn hex_has_two_digits_for_each_byte() {
        for text in ["00ff2a", "00 FF 2a", "0x00ff2a", "hex:00ff2a", " 00ff 2a\n"] {
            assert_eq!(parse_hex(text).as_deref(), Ok([0, 255, 42].as_slice()), "{text}");
        }
        for bad in ["2", "0 0", "+1", "0g", "é", "0x0x00"] {
            assert!(parse_hex(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn zero_is_not_positive() {
        assert_eq!(parse_positive("3"), Ok(3));
        assert!(parse_positive("0").is_err());
        assert!(parse_positive("x").is_err());
    }
}
