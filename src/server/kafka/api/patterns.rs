//! Finds the topics that match a member's regular expression.

use regex::bytes::{Regex, RegexBuilder};

use crate::server::admission::Need;
use crate::server::kafka::call::{Call, topics};
use crate::server::kafka::groups::partitions::TopicNames;
use crate::service::blocking::spawn_blocking;
use crate::wire::kafka::error_code::{self as code, Failure};
use crate::wire::kafka::pattern::translate;

/// The most memory that a compiled pattern may take.
const MAX_COMPILED_BYTES: usize = 1 << 20;

/// Returns the topics whose whole name matches, among those that the caller may subscribe to.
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
        let allowed = matching.filter(|name| caller.may(name, Need::Subscribe));
        let names: TopicNames = allowed.map(ToString::to_string).collect();
        // The member must not lose the topics that only stored rules allow.
        if caller.lacked_trust() {
            return Err(Failure::from(code::COORDINATOR_NOT_AVAILABLE));
        }
        Ok(names)
    };
    spawn_blocking(search).await.map_err(|_| code::COORDINATOR_NOT_AVAILABLE)?
}

fn compile(pattern: &str) -> Result<Regex, Failure> {
    let rejected = |reason: &str| {
        code::INVALID_REGULAR_EXPRESSION.because(format!(
            "correct or shorten the subscription's pattern, which has RE2's syntax: {reason}"
        ))
    };
    let translated = translate(pattern).map_err(|reason| rejected(&reason))?;
    // A translated pattern is valid, so only the limits on its size and its depth can reject it.
    let built =
        RegexBuilder::new(&translated).unicode(false).size_limit(MAX_COMPILED_BYTES).build();
    built.map_err(|_| rejected("it is too large, or its groups are nested too deeply"))
}
