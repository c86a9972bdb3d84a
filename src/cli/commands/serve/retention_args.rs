//! How much of the log a server keeps.

use std::time::Duration;

use clap::Args;

use crate::service::Retention;
use crate::text::time::parse_duration;
use crate::text::values::parse_bytes;

/// The limits of what is kept. Without any, everything is kept.
#[derive(Args, Clone, Debug)]
pub(super) struct RetentionArgs {
    /// Remove segments whose newest record is older than this; `unlimited` keeps all
    ///
    /// The age counts from the append, or from the time that the producer gave the record. Only whole segments are
    /// removed, and never the newest one, however old it is.
    #[arg(long, env = "PROGLOG_RETAIN_AGE", value_name = "DURATION")]
    #[arg(allow_negative_numbers = true, value_parser = parse_age)]
    retain_age: Option<Duration>,

    /// Remove the oldest segments until the others take no more than this; `unlimited` keeps all
    ///
    /// Only whole segments are removed, and never the newest one.
    #[arg(long, env = "PROGLOG_RETAIN_BYTES", value_name = "SIZE")]
    #[arg(allow_negative_numbers = true, value_parser = parse_size)]
    retain_bytes: Option<u64>,
}

impl RetentionArgs {
    pub(super) const fn to_retention(&self) -> Retention {
        Retention {
            max_age: limited_age(self.retain_age),
            max_bytes: limited_bytes(self.retain_bytes),
        }
    }
}

/// Values that keep everything, as other systems write them.
const UNLIMITED: [&str; 4] = ["unlimited", "none", "off", "-1"];

/// Parses an age. The longest possible one stands for `unlimited`.
fn parse_age(text: &str) -> Result<Duration, String> {
    if UNLIMITED.contains(&text) {
        return Ok(Duration::MAX);
    }
    match parse_duration(text) {
        Ok(Duration::ZERO) => Err(nothing_kept(text)),
        Err(_) if text == "0" => Err(nothing_kept(text)),
        parsed => parsed,
    }
}

/// Parses a size. The largest possible one stands for `unlimited`.
fn parse_size(text: &str) -> Result<u64, String> {
    if UNLIMITED.contains(&text) {
        return Ok(u64::MAX);
    }
    match parse_bytes(text)? {
        0 => Err(nothing_kept(text)),
        bytes => Ok(bytes),
    }
}

fn nothing_kept(text: &str) -> String {
    format!(
        "`{text}` would remove all but the newest segment: to keep all records leave it out, or use \
         `unlimited`"
    )
}

const fn limited_age(age: Option<Duration>) -> Option<Duration> {
    match age {
        Some(Duration::MAX) => None,
        age => age,
    }
}

const fn limited_bytes(bytes: Option<u64>) -> Option<u64> {
    match bytes {
        Some(u64::MAX) => None,
        bytes => bytes,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_no_limit() {
        for text in ["0", "0B", "0 GiB", "0kB"] {
            assert!(parse_size(text).expect_err(text).contains("`unlimited`"), "{text}");
        }
        for text in ["0", "0s", "0d", "0ms"] {
            assert!(parse_age(text).expect_err(text).contains("`unlimited`"), "{text}");
        }
    }

    #[test]
    fn everything_is_kept_in_many_words() {
        for text in UNLIMITED {
            let args = RetentionArgs {
                retain_age: Some(parse_age(text).expect(text)),
                retain_bytes: Some(parse_size(text).expect(text)),
            };
            assert!(args.to_retention().keeps_all(), "{text}");
        }
    }

    #[test]
    fn a_size_may_do_without_a_unit_and_an_age_may_not() {
        assert!(parse_age("30").expect_err("a number").contains("a unit"));
        for (text, bytes) in [("100", 100), ("100B", 100), ("65536", 65536), ("100GiB", 100 << 30)]
        {
            assert_eq!(parse_size(text), Ok(bytes), "{text}");
        }
        assert_eq!(parse_age("30d"), Ok(Duration::from_secs(30 * 86_400)));
    }
}
