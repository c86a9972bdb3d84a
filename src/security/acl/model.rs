//! The model: it defines the fields of rules, and how a request is matched with them.

use std::panic::{AssertUnwindSafe, catch_unwind};

use casbin::rhai::EvalAltResult;
use casbin::{Assertion, CoreApi, DefaultModel, Enforcer, Model as _, NullAdapter};
use futures_util::FutureExt;
use regex::Regex;

use super::action::Action;
use super::effect::Effect;
use super::nesting;
use super::wildcard::{KEY_MATCH, with_whole_matches};

/// The default model, the same as the Go original's.
pub(crate) const DEFAULT_MODEL: &str = include_str!("model.conf");

const UNKNOWN_EFFECT: &str = "its effect is unknown, or allows what no rule allows: `e` has to be \
     `some(where (p.eft == allow))`, `some(where (p.eft == allow)) && !some(where (p.eft == deny))` or \
     `priority(p.eft) || deny`";

/// A model that is supported.
pub(super) struct Model {
    pub(super) casbin: DefaultModel,
    pub(super) effect: Effect,
    pub(super) expressions: Expressions,
    /// The matcher's expression, without white space.
    matcher: String,
}

impl Model {
    pub(super) fn parse(text: &str) -> Result<Model, String> {
        // The text is in memory, so the future is ready at once.
        let parsed = DefaultModel::from_str(text).now_or_never();
        let mut casbin = parsed.ok_or("it can't be read")?.map_err(|error| error.to_string())?;
        let missing = |section: &str| format!("it has no `{section}`");
        let section = |name: &str| assertion(&casbin, name);
        let request = section("r").ok_or_else(|| missing("[request_definition] r"))?;
        if request.tokens != ["r_sub", "r_obj", "r_act"] {
            return Err("a request has to be `r = sub, obj, act`".into());
        }
        let rule = section("p").ok_or_else(|| missing("[policy_definition] p"))?;
        let has_deny_rules = rule.tokens.iter().any(|field| field == "p_eft");
        let matcher = section("m").ok_or_else(|| missing("[matchers] m"))?.value.clone();
        // Casbin also compiles `m2` and further matchers, although no request uses them.
        for any in casbin.get_model().get("m").into_iter().flat_map(|section| section.values()) {
            nesting::check(&any.value).map_err(|reason| format!("its matcher {reason}"))?;
        }
        let expressions = Expressions::of(&matcher)?;
        let effect = section("e").ok_or_else(|| missing("[policy_effect] e"))?;
        let effect = Effect::parse(&effect.value).ok_or(UNKNOWN_EFFECT)?;
        if let Some(roles) = section("g")
            && !matches!(roles.value.matches('_').count(), 2 | 3)
        {
            return Err("roles have to be `g = _, _` or `g = _, _, _`".into());
        }
        check_names(casbin.clone(), effect, &matcher)?;
        casbin.add_def("m", "m", &with_whole_matches(&matcher, has_deny_rules));
        Ok(Model { casbin, effect, expressions, matcher: matcher.split_whitespace().collect() })
    }

    /// Returns the names of the fields of a rule of type `p` or `g`; `None` if the model has no such rules.
    pub(super) fn fields(&self, rule_type: &str) -> Option<Vec<&str>> {
        let definition = assertion(&self.casbin, rule_type)?;
        match rule_type {
            "p" => Some(definition.tokens.iter().filter_map(|it| it.strip_prefix("p_")).collect()),
            "g" => {
                let n_fields = definition.value.matches('_').count();
                Some(["subject", "role", "domain"].into_iter().take(n_fields).collect())
            }
            _ => None,
        }
    }

    /// Where a rule of type `p` has this field.
    pub(super) fn position(&self, field: &str) -> Option<usize> {
        self.fields("p")?.iter().position(|name| *name == field)
    }

    /// Whether the matcher takes this field of a rule for a pattern with stars.
    pub(super) fn has_wildcards_in(&self, field: &str) -> bool {
        let field = format!("p_{field}");
        arguments_at(1, &self.matcher, KEY_MATCH).iter().any(|pattern| pattern.contains(&field))
    }

    /// Whether this model decides as the built-in one does, however its file is laid out.
    pub(super) fn is_built_in(&self) -> bool {
        self.matcher == "r_sub==p_sub&&r_obj==p_obj&&r_act==p_act"
            && self.fields("p").is_some_and(|fields| fields == ["sub", "obj", "act"])
    }

    /// Whether a rule with this action can match a request. The matcher itself may give an action a meaning, and that
    /// can't be predicted if it does more than compare actions.
    pub(super) fn knows_action(&self, action: &str) -> bool {
        let compares = ["r_act==p_act", "p_act==r_act"].iter().any(|it| self.matcher.contains(it));
        Action::from_name(action).is_some()
            || !compares
            || self.matcher.contains(&format!("\"{action}\""))
    }
}

/// Rejects a matcher with an unknown function or field. Casbin notices one only when a request gets that far, so this
/// evaluates the matcher once with operators that don't short-circuit.
fn check_names(mut model: DefaultModel, effect: Effect, matcher: &str) -> Result<(), String> {
    model.add_def("m", "m", &matcher.replace("&&", " & ").replace("||", " | "));
    // Any other error is left to the evaluator, which has the real matcher and the rules.
    let Some(Ok(mut enforcer)) = Enforcer::new(model, NullAdapter).now_or_never() else {
        return Ok(());
    };
    enforcer.set_effector(Box::new(effect));
    let trial = catch_unwind(AssertUnwindSafe(|| enforcer.enforce(("", "", ""))));
    let Ok(Err(casbin::Error::RhaiError(error))) = trial else { return Ok(()) };
    match *error {
        EvalAltResult::ErrorFunctionNotFound(call, _) if call.starts_with(char::is_alphabetic) => {
            let name = call.split(' ').next().unwrap_or_default();
            Err(format!(
                "the function `{name}` in its matcher is unknown, or takes other arguments: use `keyMatch`, \
                 `keyMatch2` to `keyMatch5`, `regexMatch`, or the `g` of a `[role_definition]`"
            ))
        }
        EvalAltResult::ErrorVariableNotFound(name, _) => Err(format!(
            "`{}` in its matcher is unknown: use the fields that `r` and `p` define",
            name.replacen('_', ".", 1)
        )),
        _ => Ok(()),
    }
}

fn assertion<'a>(model: &'a DefaultModel, name: &str) -> Option<&'a Assertion> {
    model.get_model().get(name)?.get(name)
}

// Regular expressions in a model and its rules.
//
// Casbin compiles an expression only when a request needs it, and panics if it can't. So all of them are compiled once
// when the files are loaded.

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
            for argument in arguments_at(1, matcher, name) {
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
    Regex::new(&expression).map(drop).map_err(|error| {
        let error = error.to_string();
        // The last line of the error says what is wrong. Those before it only mark the place.
        let reason = error.lines().last().unwrap_or_default().trim_start_matches("error: ");
        format!("`{}` is not a valid pattern for `{name}`: {reason}", text.escape_debug())
    })
}

/// Returns the argument at this index of each call of a function.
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

    fn rejection(from: &str, to: &str) -> String {
        let text = DEFAULT_MODEL.replace(from, to);
        assert_ne!(text, DEFAULT_MODEL, "{from}");
        Model::parse(&text).err().unwrap_or_else(|| panic!("{to} was taken"))
    }

    #[test]
    fn the_model_of_the_original_is_taken() {
        let model = Model::parse(DEFAULT_MODEL).expect("a model");
        assert_eq!(model.effect, Effect::AllowOverride);
        assert_eq!(model.fields("p"), Some(vec!["sub", "obj", "act"]));
        assert_eq!(model.fields("g"), None);
        assert!(model.knows_action("produce") && !model.knows_action("*"));
    }

    #[test]
    fn a_model_that_makes_no_sense_here_is_rejected() {
        assert!(rejection("r = sub, obj, act", "r = sub, act").contains("r = sub, obj, act"));
        assert!(rejection("p = sub, obj, act\n", "q = sub\n").contains("[policy_definition] p"));
        assert!(rejection("m = r", "n = r").contains("[matchers] m"));
        assert!(rejection("e = some", "f = some").contains("[policy_effect] e"));
        assert!(rejection("some(where (p.eft == allow))", "allow").contains("effect"));
        assert!(rejection("[matchers]", "[role_definition]\ng = _\n[matchers]").contains("roles"));
        assert!(Model::parse("").is_err());
        assert!(Model::parse("p, root, *, produce").is_err());
    }

    #[test]
    fn an_allowing_default_is_rejected() {
        let to = "!some(where (p.eft == deny))";
        assert!(rejection("some(where (p.eft == allow))", to).contains("no rule allows"));
        // The effect `subjectPriority` orders rules by the hierarchy of roles, which isn't supported.
        let to = "subjectPriority(p.eft) || deny";
        assert!(
            rejection("some(where (p.eft == allow))", to).contains("`priority(p.eft) || deny`")
        );
    }

    #[test]
    fn a_model_may_have_actions_of_its_own() {
        let text = DEFAULT_MODEL.replace("r.act == p.act", r#"(r.act == p.act || p.act == "*")"#);
        let model = Model::parse(&text).expect("a model");
        assert!(model.knows_action("*") && !model.knows_action("prodce"));
        let text = DEFAULT_MODEL.replace("r.act == p.act", "regexMatch(r.act, p.act)");
        assert!(Model::parse(&text).expect("a model").knows_action("(produce|consume)"));
    }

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
