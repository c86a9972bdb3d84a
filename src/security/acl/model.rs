//! The model: it defines the fields of rules, and how a request is matched with them.

use std::panic::{AssertUnwindSafe, catch_unwind};

use casbin::rhai::EvalAltResult;
use casbin::{Assertion, CoreApi, DefaultModel, Enforcer, Model as _, NullAdapter};
use futures_util::FutureExt;

use super::action::Action;
use super::effect::Effect;
use super::expression::{Expressions, second_arguments};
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

    /// Whether the matcher takes this field of a rule for a pattern with stars.
    pub(super) fn has_wildcards_in(&self, field: &str) -> bool {
        let field = format!("p_{field}");
        second_arguments(&self.matcher, KEY_MATCH).iter().any(|pattern| pattern.contains(&field))
    }

    /// Whether this model decides as the built-in one does, however its file is laid out.
    pub(super) fn is_built_in(&self) -> bool {
        self.matcher == "r_sub==p_sub&&r_obj==p_obj&&r_act==p_act"
            && self.fields("p").is_some_and(|fields| fields == ["sub", "obj", "act"])
    }

    /// Whether a rule with this action can match a request.
    pub(super) fn knows_action(&self, action: &str) -> bool {
        Action::from_name(action).is_some() || self.may_interpret(action)
    }

    /// Whether the matcher itself may give this action a meaning. Always true if it does more than compare actions,
    /// since that can't be predicted.
    fn may_interpret(&self, action: &str) -> bool {
        let compares = ["r_act==p_act", "p_act==r_act"].iter().any(|it| self.matcher.contains(it));
        !compares || self.matcher.contains(&format!("\"{action}\""))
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
}
