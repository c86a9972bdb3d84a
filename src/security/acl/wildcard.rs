//! Patterns with stars, which a model matches with `keyMatch`.
//!
//! Casbin's own `keyMatch` ignores all that follows the first star, so a rule for `*-dlq` would allow everything. It
//! also panics on some names that aren't ASCII. Here the whole pattern has to match where a match allows a request.
//! Where a match may deny one, Casbin's wider match stays, so that no policy allows more than it does with Casbin.

use casbin::function_map::{OperatorFunction, dynamic_to_str};
use casbin::rhai::Dynamic;
use casbin::{CoreApi, Enforcer};

pub(super) const KEY_MATCH: &str = "keyMatch";

/// Replaces Casbin's `keyMatch`, and adds the form with three arguments that [`with_whole_matches`] calls.
pub(super) fn register(enforcer: &mut Enforcer) {
    enforcer.add_function(KEY_MATCH, OperatorFunction::Arg2(wide_match));
    enforcer.add_function(KEY_MATCH, OperatorFunction::Arg3(match_for_rule));
}

fn wide_match(name: Dynamic, pattern: Dynamic) -> Dynamic {
    matches_up_to_star(&dynamic_to_str(&name), &dynamic_to_str(&pattern)).into()
}

fn match_for_rule(is_deny_rule: Dynamic, name: Dynamic, pattern: Dynamic) -> Dynamic {
    if is_deny_rule.as_bool() == Ok(true) {
        return wide_match(name, pattern);
    }
    matches_whole(&dynamic_to_str(&name), &dynamic_to_str(&pattern)).into()
}

fn matches_up_to_star(name: &str, pattern: &str) -> bool {
    match pattern.split_once('*') {
        Some((prefix, _)) => name.starts_with(prefix),
        None => name == pattern,
    }
}

fn matches_whole(name: &str, pattern: &str) -> bool {
    let Some((prefix, after_star)) = pattern.split_once('*') else { return name == pattern };
    let (middle, suffix) = after_star.rsplit_once('*').unwrap_or(("", after_star));
    let Some(between) = name.strip_prefix(prefix).and_then(|rest| rest.strip_suffix(suffix)) else {
        return false;
    };
    middle.split('*').try_fold(between, |rest, part| Some(rest.split_once(part)?.1)).is_some()
}

/// Whether text follows a star, so that the two kinds of match differ.
pub(super) fn has_inner_star(pattern: &str) -> bool {
    pattern.trim_end_matches('*').contains('*')
}

/// Rewrites a matcher so that its plain calls of `keyMatch` match the whole pattern of an allow rule.
pub(super) fn with_whole_matches(matcher: &str, has_deny_rules: bool) -> String {
    let first_argument = if has_deny_rules { r#"p_eft == "deny", "# } else { "false, " };
    let mut rewritten = matcher.to_owned();
    for parenthesis in plain_calls(matcher).into_iter().rev() {
        rewritten.insert_str(parenthesis + 1, first_argument);
    }
    rewritten
}

/// Finds the opening parenthesis of each call of `keyMatch` whose result passes only through `&&` and `||`. In any
/// other place, such as after `!`, a narrower match could allow more.
fn plain_calls(matcher: &str) -> Vec<usize> {
    const OPERATORS: [char; 2] = ['&', '|'];
    let mut calls = Vec::new();
    for (open, close) in parentheses(matcher) {
        let mut before = matcher[..open].trim_end();
        if let Some(before_name) = before.strip_suffix(KEY_MATCH) {
            before = before_name.trim_end();
            calls.retain(|call| *call < open);
            calls.push(open);
        }
        let after = matcher[close + 1..].trim_start();
        let is_plain = (before.is_empty() || before.ends_with(OPERATORS) || before.ends_with('('))
            && (after.is_empty() || after.starts_with(OPERATORS) || after.starts_with(')'));
        if !is_plain {
            calls.retain(|call| *call < open);
        }
    }
    calls
}

/// The positions of the pairs of parentheses outside of strings, in the order in which they are closed.
fn parentheses(matcher: &str) -> Vec<(usize, usize)> {
    let mut pairs = Vec::new();
    let mut unclosed = Vec::new();
    let mut is_quoted = false;
    for (at, character) in matcher.char_indices() {
        match character {
            '"' => is_quoted = !is_quoted,
            '(' if !is_quoted => unclosed.push(at),
            ')' if !is_quoted => pairs.extend(unclosed.pop().map(|open| (open, at))),
            _ => {}
        }
    }
    pairs
}

#[cfg(test)]
mod tests {
    use regex::Regex;

    use super::*;

    /// All texts of up to five of these pieces.
    fn texts(pieces: &[&str]) -> Vec<String> {
        (0..5).fold(vec![String::new()], |shorter, _| {
            let longer =
                shorter.iter().flat_map(|text| pieces.iter().map(move |it| format!("{text}{it}")));
            longer.chain([String::new()]).collect()
        })
    }

    #[test]
    fn a_star_is_any_text_and_a_whole_match_is_never_the_wider_one() {
        let names = texts(&["a", "ä"]);
        for pattern in texts(&["a", "ä", "*"]) {
            let regex = Regex::new(&format!("^{}$", pattern.replace('*', ".*"))).expect("valid");
            for name in &names {
                let is_match = matches_whole(name, &pattern);
                assert_eq!(is_match, regex.is_match(name), "{name} {pattern}");
                if is_match || !has_inner_star(&pattern) {
                    assert_eq!(matches_up_to_star(name, &pattern), is_match, "{name} {pattern}");
                }
            }
        }
    }

    #[test]
    fn any_matcher_only_gains_arguments() {
        for matcher in texts(&["keyMatch(", "(", ")", "\"", "&&", "ä"]) {
            let rewritten = with_whole_matches(&matcher, false);
            assert_eq!(rewritten.replace("keyMatch(false, ", "keyMatch("), matcher);
        }
    }
}
