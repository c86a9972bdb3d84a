//! Limits of retention and compaction, as people write them.

use std::time::Duration;

use super::time::{exact_duration, parse_duration};
use super::values::parse_bytes;
use crate::log::LogSettings;

pub(crate) const UNLIMITED: &str = "unlimited";

/// Values that keep everything, as other systems write them.
const NO_LIMIT: [&str; 4] = [UNLIMITED, "none", "off", "-1"];

/// Parses an age. The longest possible one stands for `unlimited`.
pub(crate) fn parse_retain_age(text: &str) -> Result<Duration, String> {
    if NO_LIMIT.contains(&text) {
        return Ok(Duration::MAX);
    }
    match parse_duration(text) {
        Ok(Duration::ZERO) => Err(nothing_kept(text)),
        Err(_) if text == "0" => Err(nothing_kept(text)),
        parsed => parsed,
    }
}

/// Parses a time about compaction, which may be zero or `unlimited`.
pub(crate) fn parse_lag(text: &str) -> Result<Duration, String> {
    if NO_LIMIT.contains(&text) { Ok(Duration::MAX) } else { parse_duration(text) }
}

/// Parses a size. The largest possible one stands for `unlimited`.
pub(crate) fn parse_retain_bytes(text: &str) -> Result<u64, String> {
    if NO_LIMIT.contains(&text) {
        return Ok(u64::MAX);
    }
    match parse_bytes(text)? {
        0 => Err(nothing_kept(text)),
        bytes => Ok(bytes),
    }
}

/// A limit of size below this needs a unit on the command line.
const MIN_BARE_BYTES: u64 = 1 << 20;

/// Like [`parse_retain_bytes`], for a flag. A small number without a unit was probably meant as megabytes.
pub(crate) fn parse_retain_bytes_flag(text: &str) -> Result<u64, String> {
    let bytes = parse_retain_bytes(text)?;
    if bytes < MIN_BARE_BYTES && !text.contains(char::is_alphabetic) {
        return Err(format!(
            "`{text}` has no unit, and so few bytes would keep next to nothing: write `{text}MiB`, or `{text}B` if you \
             mean bytes"
        ));
    }
    Ok(bytes)
}

/// A size with the unit that [`parse_retain_bytes_flag`] demands of a small one.
pub(crate) fn with_needed_unit(size: &str) -> String {
    let needs_unit = size.parse().is_ok_and(|bytes: u64| bytes < MIN_BARE_BYTES);
    format!("{size}{}", if needs_unit { "B" } else { "" })
}

fn nothing_kept(text: &str) -> String {
    format!(
        "`{text}` would keep next to nothing: to keep all records leave it out, or use \
         `unlimited`"
    )
}

/// An age in milliseconds, in the largest unit that needs no rounding.
pub(crate) fn age_text(age_ms: u64) -> String {
    match age_ms {
        0 => "0s".to_owned(),
        LogSettings::DELETE_WITHOUT_LIMIT_MS.. => UNLIMITED.to_owned(),
        _ => exact_duration(Duration::from_millis(age_ms)),
    }
}
