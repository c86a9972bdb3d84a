//! Limits the size of a matcher, and of the fields of rules that it evaluates.
//!
//! Casbin parses and evaluates both by recursion, without a limit of its own. A stack overflow would end the server.

/// With both limits, an expression fits the stack of any thread, even in a debug build.
const MAX_DEPTH: usize = 16;
const MAX_OPERATORS: usize = 200;

/// The operators of two characters that matchers usually have.
const PAIRS: [&str; 6] = ["&&", "||", "==", "!=", "<=", ">="];

/// The words that nest an expression without a bracket.
const KEYWORDS: [&str; 5] = ["if", "switch", "while", "for", "do"];

/// What begins a comment or a rare kind of string. Quotes and closing brackets in those mean nothing.
const UNPARSED: [&str; 4] = ["/*", "//", "`", "#"];

/// Rejects an expression that is nested too deeply, or is too long a chain. The error lacks its subject.
pub(super) fn check(expression: &str) -> Result<(), String> {
    let mut depth = 0_usize;
    let mut n_operators = 0;
    let mut rest = expression;
    // Where such a comment or string ends isn't worked out, so all that follows it counts.
    let mut is_plain = true;
    while let Some(token) = first_token(rest, is_plain) {
        is_plain &= !UNPARSED.iter().any(|start| rest.starts_with(start));
        rest = &rest[token.len()..];

        match token {
            "(" | "[" | "{" => depth += 1,
            ")" | "]" | "}" if is_plain => depth = depth.saturating_sub(1),
            _ if KEYWORDS.contains(&token) => depth += 1,
            _ => {}
        }
        // A step in a chain of fields takes about twice the stack of another operator.
        n_operators += if token == "." { 2 } else { usize::from(is_operator(token)) };

        if depth > MAX_DEPTH {
            return Err(format!(
                "is nested too deeply: it may have at most {MAX_DEPTH} levels of parentheses"
            ));
        }
        if n_operators > MAX_OPERATORS {
            return Err(format!(
                "is too long: it may have at most {MAX_OPERATORS} operators and opening parentheses; \
                 use rules or roles for long lists of names"
            ));
        }
    }
    Ok(())
}

/// A string with its quotes if `skips_strings`, a word, an operator, or any other character.
fn first_token(text: &str, skips_strings: bool) -> Option<&str> {
    let first = text.chars().next()?;
    let is_of_word = |character: char| character.is_alphanumeric() || character == '_';
    let length = match first {
        '"' | '\'' if skips_strings => string_length(text, first),
        _ if is_of_word(first) => text.find(|it: char| !is_of_word(it)).unwrap_or(text.len()),
        _ if PAIRS.iter().any(|pair| text.starts_with(pair)) => 2,
        _ => first.len_utf8(),
    };
    Some(&text[..length])
}

/// The length of the string with which `text` begins. One without an end takes all the rest.
fn string_length(text: &str, quote: char) -> usize {
    let mut is_escaped = false;
    for (at, character) in text.char_indices().skip(1) {
        if character == quote && !is_escaped {
            return at + 1;
        }
        is_escaped = character == '\\' && !is_escaped;
    }
    text.len()
}

fn is_operator(token: &str) -> bool {
    token == "in"
        || token.starts_with(|it: char| it.is_ascii_punctuation() && !"\"'_,)]}".contains(it))
}
