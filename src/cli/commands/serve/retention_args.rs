//! How much of the log a server keeps.

use std::time::Duration;

use clap::Args;

use crate::service::Retention;
use crate::text::settings::{parse_retain_age, parse_retain_bytes_flag};

/// The limits of what is kept. Without any, everything is kept.
#[derive(Args, Clone, Debug)]
pub(super) struct RetentionArgs {
    /// Remove segments whose newest record is older than this; `unlimited` or -1 keeps all
    ///
    /// The age counts from the append, or from the time that the producer gave the record.
    // A standalone server starts a new segment at a quarter of this age, so that quiet logs expire, too.
    #[arg(long, env = "PROGLOG_RETAIN_AGE", value_name = "DURATION")]
    #[arg(allow_negative_numbers = true, value_parser = parse_retain_age)]
    retain_age: Option<Duration>,

    /// Remove a log's oldest segments once it is larger than this; `unlimited` or -1 keeps all
    ///
    /// At least seven eighths of this size stay.
    // Only whole segments are removed, so a log with a limit gets smaller segments.
    #[arg(long, env = "PROGLOG_RETAIN_BYTES", value_name = "SIZE")]
    #[arg(allow_negative_numbers = true, value_parser = parse_retain_bytes_flag)]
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
            assert!(
                parse_retain_bytes_flag(text).expect_err(text).contains("`unlimited`"),
                "{text}"
            );
        }
        for text in ["0", "0s", "0d", "0ms"] {
            assert!(parse_retain_age(text).expect_err(text).contains("`unlimited`"), "{text}");
        }
    }

    #[test]
    fn everything_is_kept_in_many_words() {
        for text in ["unlimited", "none", "off", "-1"] {
            let args = RetentionArgs {
                retain_age: Some(parse_retain_age(text).expect(text)),
                retain_bytes: Some(parse_retain_bytes_flag(text).expect(text)),
            };
            assert!(args.to_retention().keeps_all(), "{text}");
        }
    }

    #[test]
    fn only_a_large_size_may_do_without_a_unit() {
        assert!(parse_retain_age("30").expect_err("a number").contains("a unit"));
        for text in ["100", "1048575"] {
            assert!(parse_retain_bytes_flag(text).expect_err(text).contains("no unit"), "{text}");
        }
        for (text, bytes) in [("100B", 100), ("1048576", 1 << 20), ("100GiB", 100 << 30)] {
            assert_eq!(parse_retain_bytes_flag(text), Ok(bytes), "{text}");
        }
        assert_eq!(parse_retain_age("30d"), Ok(Duration::from_secs(30 * 86_400)));
    }
}
