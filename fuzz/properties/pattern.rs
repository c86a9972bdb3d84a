//! A subscription's pattern: what is translated is valid for the crate `regex`, and quoted text matches only itself.

use regex::Error;
use regex::bytes::{Regex, RegexBuilder};

use crate::wire::kafka::pattern::translate;

/// The crate rejects deeply nested groups and repetitions, which a shorter pattern can't have.
const SHORT_BYTES: usize = 100;

/// Takes `bytes` as a pattern, and as a name to quote. Returns whether they are a valid pattern.
///
/// # Panics
/// A property doesn't hold.
pub fn pattern(bytes: &[u8]) -> bool {
    let text = String::from_utf8_lossy(bytes);
    let is_short = text.len() < SHORT_BYTES;
    if is_short && text.is_ascii() && !text.contains(r"\E") {
        let quoted =
            compile(&translate(&format!(r"\Q{text}\E")).expect("a quotation")).expect("valid");
        assert!(quoted.is_match(bytes) && !quoted.is_match(format!("{text}x").as_bytes()));
    }
    let Ok(translated) = translate(&text) else { return false };
    let is_invalid = matches!(compile(&translated), Err(Error::Syntax(_)));
    assert!(!(is_short && is_invalid), "the translation {translated} is invalid");
    true
}

fn compile(translated: &str) -> Result<Regex, Error> {
    RegexBuilder::new(translated).unicode(false).size_limit(1 << 20).build()
}
