//! Regular expressions in a model and its rules.
//!
//! Casbin compiles an expression only when a request needs it, and panics if it can't. So all of them are compiled once
//! when the files are loaded.

use regex::Regex;

use super::nesting;

/// A function of Casbin that takes an expression as its second argument, and the pattern of placeholders in it, such as
/// `:name`.
type PatternFunction = (&'static str, Option<&'static str>);

const FUNCTIONS: [PatternFunction; 5] = [
    ("regexMatch", None),
    ("keyMatch2", Some(":[^/]*")),
    ("keyMatch3", Some(r"\{[^/]*\}")),
    ("keyMatch4", Some(r"\{[^/]*\}")),
    ("keyMatch5", Some(r"\{[^/]+?\}")),
];

/// The fields of rules that hold expressions, each pattern with the function that gets it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Expressions {
    patterns: Vec<(String, PatternFunction)>,
    /// The fields that the matcher runs as code, with `eval`.
    evaluated: Vec<String>,
}

impl Expressions {
    /// Finds the fields in a matcher, in the form that Casbin has given it. Expressions in the matcher itself are
    /// compiled at once.
    pub(super) fn of(matcher: &str) -> Result<Expressions, String> {
        let mut of_rules = Vec::new();
        for function in FUNCTIONS {
            let (name, _) = function;
            for argument in second_arguments(matcher, name) {
                if let Some(field) = argument.strip_prefix("p_") {
                    of_rules.push((field.to_owned(), function));
                } else if argument.starts_with("r_") {
                    return Err(format!(
                        "its `{name}` would use the caller's text as an expression; the rule's field has to be the second argument"
                    ));
                } else if let Some(literal) = argument.strip_prefix('"') {
                    compile(function, literal.trim_end_matches('"'))?;
                }
            }
        }
        let evaluated = arguments_at(0, matcher, "eval");
        let evaluated = evaluated.iter().filter_map(|argument| argument.strip_prefix("p_"));
        Ok(Expressions { patterns: of_rules, evaluated: evaluated.map(str::to_owned).collect() })
    }

    /// Checks the value of a rule's field: if it is an expression, it has to compile.
    pub(super) fn check(&self, field: &str, value: &str) -> Result<(), String> {
        if self.evaluated.iter().any(|name| name == field) {
            nesting::check(value).map_err(|reason| format!("its `{field}` {reason}"))?;
        }
        let functions = self.patterns.iter().filter(|(name, _)| name == field);
        functions.map(|(_, function)| *function).try_for_each(|function| compile(function, value))
    }
}

fn compile((name, placeholder): PatternFunction, text: &str) -> Result<(), String> {
    let expression = match placeholder.map(Regex::new) {
        None => text.to_owned(),
        Some(Ok(part)) => part.replace_all(&text.replace("/*", "/.*"), "[^/]+").into_owned(),
        Some(Err(error)) => return Err(error.to_string()),
    };
    let tried = Regex::new(&expression).map_err(|error| error.to_string());
    tried.map(drop).map_err(|error| {
        // The last line of the error says what is wrong. Those before it only mark the place.
        let reason = error.lines().last().unwrap_or_default().trim_start_matches("error: ");
        format!("`{}` is not a valid pattern for `{name}`: {reason}", text.escape_debug())
    })
}

/// Returns the second argument of each call of a function.
pub(super) fn second_arguments<'a>(matcher: &'a str, name: &str) -> Vec<&'a str> {
    arguments_at(1, matcher, name)
}

fn arguments_at<'a>(index: usize, matcher: &'a str, name: &str) -> Vec<&'a str> {
    let calls = matcher.match_indices(name).filter_map(|(at, _)| {
        let arguments = matcher[at + name.len()..].trim_start().strip_prefix('(')?;
        arguments_of(arguments).get(index).copied()
    });
    calls.collect()
}

/// Splits a list of arguments at its commas, up to the closing parenthesis.
fn arguments_of(text: &str) -> Vec<&str> {
    let mut depth = 0_usize;
    let mut is_quoted = false;
    let mut start = 0;
    let mut arguments = Vec::new();
    for (at, character) in text.char_indices() {
        match character {
            '"' => is_quoted = !is_quoted,
            _ if is_quoted => {}
            '(' => depth += 1,
            ')' if depth > 0 => depth -= 1,
            ',' if depth > 0 => {}
            ')' | ',' => {
                arguments.push(text[start..at].trim());
                start = at + 1;
                if character == ')' {
                    break;
                }
            }
            _ => {}
        }
    }
    arguments
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fields_with_expressions_are_found() {
        let matcher =
            r#"regexMatch(r_sub, p_sub) && (keyMatch2 (lower(r_obj, 1),p_obj)) || r_act == p_act"#;
        let expressions = Expressions::of(matcher).expect("valid");
        for (field, value, is_valid) in [
            ("sub", "(a|b).*", true),
            ("sub", "(", false),
            ("obj", "/logs/:name/*", true),
            ("obj", "/logs/(", false),
            ("act", "(", true),
        ] {
            assert_eq!(expressions.check(field, value).is_ok(), is_valid, "{field} {value}");
        }
        let of_braces = Expressions::of("keyMatch5(r_obj, p_obj)").expect("valid");
        of_braces.check("obj", "/logs/{name}").expect("valid");
        for bad in ["/logs/{}", "/a/{x}({y}"] {
            of_braces.check("obj", bad).expect_err(bad);
        }
        let said = expressions.check("sub", "a(").expect_err("rejected");
        assert_eq!(said, "`a(` is not a valid pattern for `regexMatch`: unclosed group");
    }

    #[test]
    fn an_expression_in_the_matcher_is_tried_and_a_callers_never() {
        assert!(Expressions::of(r#"regexMatch(r_sub, "a|b,(c)")"#).is_ok());
        assert!(Expressions::of(r#"regexMatch(r_sub, "(")"#).is_err());
        assert!(Expressions::of("regexMatch(p_sub, r_sub)").is_err());
    }
}
