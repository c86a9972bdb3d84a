//! Finds the topics that match a member's regular expression.

use regex::bytes::{Regex, RegexBuilder};

use crate::server::admission::Action;
use crate::server::kafka::blocking::spawn_blocking;
use crate::server::kafka::call::{Call, topics};
use crate::server::kafka::groups::partitions::TopicNames;
use crate::wire::kafka::error_code::{self as code, Failure};

/// The most memory that a compiled pattern may take.
const MAX_COMPILED_BYTES: usize = 1 << 20;

/// Returns the topics whose whole name matches, among those that the caller may consume.
pub(super) async fn matching_topics(call: &Call<'_>, pattern: &str) -> Result<TopicNames, Failure> {
    if pattern.is_empty() {
        return Ok(TopicNames::new());
    }
    let catalog = call.set.backend.cached_catalog().ok_or(code::COORDINATOR_NOT_AVAILABLE)?;
    let caller = call.caller.clone();
    let pattern = pattern.to_owned();
    let search = move || {
        let regex = compile(&pattern)?;
        let matching = topics(&catalog).filter(|name| regex.is_match(name.as_str().as_bytes()));
        let allowed = matching.filter(|name| caller.may(name, Action::Consume));
        Ok(allowed.map(ToString::to_string).collect())
    };
    spawn_blocking(search).await.map_err(|_| code::COORDINATOR_NOT_AVAILABLE)?
}

fn compile(pattern: &str) -> Result<Regex, Failure> {
    // Names are ASCII, and Unicode's classes would use up the memory.
    let build =
        |text: &str| RegexBuilder::new(text).unicode(false).size_limit(MAX_COMPILED_BYTES).build();
    // The pattern is first checked alone, because one such as `a)|(b` would escape from the anchors.
    build(pattern).and_then(|_| build(&format!("^(?:{pattern})$"))).map_err(|error| {
        let error = error.to_string();
        let reason = error.lines().last().unwrap_or_default().trim_start_matches("error: ");
        code::INVALID_REGULAR_EXPRESSION.because(format!(
            "correct or shorten the subscription's pattern, which has RE2's syntax: {reason}"
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_matches_whole_names() {
        let regex = compile(r"(^orders-\d+)|pay.*").expect("a pattern");
        let names = ["orders-1", "payments", "orders-1x", "repay"];
        assert_eq!(names.map(|name| regex.is_match(name.as_bytes())), [true, true, false, false]);
    }

    #[test]
    fn a_bad_or_huge_pattern_is_rejected() {
        for pattern in ["a)|(b", "[", "(?=a)", "((a{100}){100}){100}"] {
            assert_eq!(compile(pattern).expect_err(pattern).code, code::INVALID_REGULAR_EXPRESSION);
        }
    }
}
