//! The rules of an ACL, evaluated by Casbin.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Arc;

use casbin::{CoreApi, Enforcer, NullAdapter};
use futures_util::FutureExt;

use super::action::Action;
use super::effect::Effect;
use super::error::AccessListError;
use super::model::Model;
use super::policy::{Policy, Rule};

/// The object of rules that are for all logs.
pub(super) const ANY_LOG: &str = "*";

/// The rules of an ACL, as Casbin evaluates them.
pub(in crate::security) struct Rules {
    enforcer: Enforcer,
    effect: Effect,
    /// Where each rule stands in the policy file, in Casbin's order.
    rules: Vec<Arc<Rule>>,
}

/// The result of evaluating a request, for one object or for both.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Evaluation {
    pub(super) allowed: bool,
    /// The rule that decided. `None` if no rule matches, or if one can't be evaluated; both deny.
    pub(super) rule: Option<Arc<Rule>>,
    /// The deciding rule's index in the policy. Where the model lets the first matching rule decide, the lower one
    /// wins.
    index: Option<usize>,
}

impl Evaluation {
    const fn is_denied_by_a_rule(&self) -> bool {
        !self.allowed && self.rule.is_some()
    }
}

impl Rules {
    pub(super) fn new(
        model: Model,
        model_file: Option<&Path>,
        policy: Policy,
    ) -> Result<Rules, AccessListError> {
        let Model { casbin, effect, .. } = model;
        let error =
            |reason| AccessListError::Model { path: model_file.map(Path::to_owned), reason };
        // The rules come from memory, so the future is ready at once.
        let enforcer = Enforcer::new(casbin, NullAdapter).now_or_never();
        let enforcer = enforcer.ok_or_else(|| error("it can't be read".into()))?;
        let mut enforcer = enforcer.map_err(|reason| error(reason.to_string()))?;
        enforcer.set_effector(Box::new(effect));
        let mut rules = Vec::new();
        for (fields, rule) in policy.rules {
            enforcer.get_mut_model().add_policy("p", "p", fields);
            rules.push(rule);
        }
        for fields in policy.roles {
            enforcer.get_mut_model().add_policy("g", "g", fields);
        }
        enforcer.build_role_links().map_err(|reason| error(reason.to_string()))?;
        let rules = Rules { enforcer, effect, rules };
        // Only evaluating a matcher shows whether it can be evaluated.
        rules.enforce("somebody", ANY_LOG, Action::Produce).map_err(error)?;
        Ok(rules)
    }

    /// Decides whether `subject` may do this with the log of this name. If a rule can't be evaluated, the request is
    /// denied, whatever other rules say, since it may be the rule that forbids it.
    pub(super) fn decide(&self, subject: &str, log: &str, action: Action) -> Evaluation {
        self.evaluate(subject, log, action).unwrap_or_else(|reason| {
            tracing::error!("ACL: {reason}; denied");
            Evaluation::default()
        })
    }

    /// Evaluates the request for this log and for `*`. A deny rule wins over an allow rule, except where the model lets
    /// the first matching rule decide.
    fn evaluate(&self, subject: &str, log: &str, action: Action) -> Result<Evaluation, String> {
        let of_log = self.evaluate_object(subject, log, action)?;
        let needs_no_more = match self.effect {
            Effect::AllowOverride => of_log.allowed,
            Effect::DenyOverride | Effect::Priority => of_log.is_denied_by_a_rule(),
        };
        if needs_no_more || log == ANY_LOG {
            return Ok(of_log);
        }
        let of_all = self.evaluate_object(subject, ANY_LOG, action)?;
        let overrules = of_all.is_denied_by_a_rule()
            && (self.effect != Effect::Priority || of_all.index < of_log.index);
        Ok(if of_log.allowed && !overrules { of_log } else { of_all })
    }

    fn evaluate_object(
        &self,
        subject: &str,
        object: &str,
        action: Action,
    ) -> Result<Evaluation, String> {
        let allowed = self.enforce(subject, object, action)?;
        let index = Effect::decided_by();
        let rule = index.and_then(|index| self.rules.get(index)).cloned();
        // An empty policy has no rule, but Casbin asks the matcher about an empty one, which may match.
        Ok(Evaluation {
            allowed: allowed && rule.is_some(),
            index: index.filter(|_| rule.is_some()),
            rule,
        })
    }

    fn enforce(&self, subject: &str, object: &str, action: Action) -> Result<bool, String> {
        let request = (subject, object, action.as_str());
        // Some of Casbin's functions panic on some arguments. The enforcer has no state that a panic could break.
        let enforced = catch_unwind(AssertUnwindSafe(|| self.enforcer.enforce(request)));
        let enforced = enforced.map_err(|_| "evaluation failed: Casbin panicked".to_owned())?;
        enforced.map_err(|error| format!("evaluation failed: {error}"))
    }
}

#[cfg(test)]
mod tests {
    use super::super::model::DEFAULT_MODEL;
    use super::*;

    const WITH_DENIAL: [(&str, &str); 2] = [
        ("p = sub, obj, act", "p = sub, obj, act, eft"),
        (
            "some(where (p.eft == allow))",
            "some(where (p.eft == allow)) && !some(where (p.eft == deny))",
        ),
    ];

    fn rules(changes: &[(&str, &str)], policy: &str) -> Rules {
        let mut text = DEFAULT_MODEL.to_owned();
        for (from, to) in changes {
            assert!(text.contains(from), "{from}");
            text = text.replace(from, to);
        }
        let model = Model::parse(&text).expect("a model");
        let policy = Policy::parse(policy, Path::new("p.csv"), &model).expect("a policy");
        Rules::new(model, None, policy).expect("rules")
    }

    /// Returns whether a subject may append, and the line that decided.
    fn by(rules: &Rules, subject: &str, log: &str) -> (bool, Option<usize>) {
        let evaluation = rules.decide(subject, log, Action::Produce);
        (evaluation.allowed, evaluation.rule.map(|rule| rule.line))
    }

    #[test]
    fn a_rule_is_for_one_log_or_for_all() {
        let rules = rules(&[], "p, root, *, produce\np, bob, mine, produce\np, eve, *, consume");
        assert_eq!(by(&rules, "root", "mine"), (true, Some(1)));
        assert_eq!(by(&rules, "root", "*"), (true, Some(1)));
        assert_eq!(by(&rules, "bob", "mine"), (true, Some(2)));
        for (subject, log) in
            [("bob", "other"), ("bob", "*"), ("eve", "mine"), ("Root", "mine"), ("nobody", "mine")]
        {
            assert_eq!(by(&rules, subject, log), (false, None), "{subject} {log}");
        }
        assert!(rules.decide("eve", "mine", Action::Consume).allowed);
        assert!(!rules.decide("root", "mine", Action::Admin).allowed);
    }

    #[test]
    fn without_rules_nothing_is_allowed() {
        let rules = rules(&[], "");
        for action in Action::ALL {
            for subject in ["root", "", "*"] {
                assert_eq!(rules.decide(subject, "log", action), Evaluation::default());
            }
        }
    }

    #[test]
    fn a_denial_wins_over_what_is_allowed_elsewhere() {
        let policy = "p, bob, *, produce, allow\np, bob, secret, produce, deny\n\
                      p, eve, *, produce, deny\np, eve, mine, produce, allow";
        let rules = rules(&WITH_DENIAL, policy);
        assert_eq!(by(&rules, "bob", "mine"), (true, Some(1)));
        assert_eq!(by(&rules, "bob", "secret"), (false, Some(2)));
        assert_eq!(by(&rules, "eve", "mine"), (false, Some(3)));
    }

    /// Casbin for Python and Go decides alike.
    #[test]
    fn the_rule_with_the_lowest_priority_decides() {
        let first = [
            ("p = sub, obj, act", "p = priority, sub, obj, act, eft"),
            ("some(where (p.eft == allow))", "priority(p.eft) || deny"),
        ];
        let policy = "p, 10, a, x, produce, allow\np, 1, a, x, produce, deny\n\
                      p, 2, b, x, produce, deny\np, 1, b, x, produce, allow\n\
                      p, 5, c, x, produce, allow\np, 5, c, x, produce, deny";
        let of_names = rules(&first, policy);
        let decisions = ["a", "b", "c"].map(|subject| by(&of_names, subject, "x"));
        assert_eq!(decisions, [(false, Some(2)), (true, Some(4)), (true, Some(5))]);

        let pattern = [first[0], first[1], ("r.obj == p.obj", "keyMatch(r.obj, p.obj)")];
        let policy = "p, 10, a, x, produce, allow\np, 20, a, *, produce, deny\n\
                      p, 10, b, x, produce, deny\np, 20, b, *, produce, allow\n\
                      p, 20, c, x, produce, allow\np, 10, c, *, produce, deny";
        let of_patterns = rules(&pattern, policy);
        assert_eq!(by(&of_patterns, "a", "x"), (true, Some(1)));
        assert_eq!(by(&of_patterns, "a", "y"), (false, Some(2)));
        assert_eq!(by(&of_patterns, "b", "x"), (false, Some(3)));
        assert_eq!(by(&of_patterns, "c", "x"), (false, Some(6)));
    }

    #[test]
    fn an_empty_policy_allows_nothing_whatever_the_matcher_says() {
        let all =
            [("r.sub == p.sub && r.obj == p.obj && r.act == p.act", "regexMatch(r.sub, p.sub)")];
        assert_eq!(by(&rules(&all, ""), "anybody", "log"), (false, None));
        assert_eq!(by(&rules(&all, "p, .*, x, produce"), "anybody", "log"), (true, Some(1)));
    }

    #[test]
    fn roles_work_if_the_model_has_them() {
        let roles = [
            ("[matchers]", "[role_definition]\ng = _, _\n[matchers]"),
            ("r.sub == p.sub", "g(r.sub, p.sub)"),
        ];
        let rules = rules(&roles, "p, admins, *, produce\ng, root, chiefs\ng, chiefs, admins");
        assert_eq!(by(&rules, "root", "mine"), (true, Some(1)));
        assert_eq!(by(&rules, "admins", "mine"), (true, Some(1)));
        assert_eq!(by(&rules, "bob", "mine"), (false, None));
    }

    #[test]
    fn a_matcher_that_cannot_be_evaluated_is_rejected() {
        let text = DEFAULT_MODEL.replace("r.sub == p.sub", "nothing(r.sub)");
        let model = Model::parse(&text).expect("it parses");
        let error = Rules::new(model, None, Policy::default()).err().expect("rejected");
        assert!(error.to_string().starts_with("the model (default): evaluation failed"), "{error}");
    }

    #[test]
    fn a_function_that_panics_denies() {
        // The rule is cut before its `*`, and so is the subject: within a character of two bytes.
        let rules = rules(&[("r.sub == p.sub", "keyMatch(r.sub, p.sub)")], "p, a*, *, produce");
        assert_eq!(by(&rules, "ab", "log"), (true, Some(1)));
        assert_eq!(by(&rules, "\u{e4}", "log"), (false, None));
    }

    /// The rule that can't be evaluated may be the one that forbids this log.
    #[test]
    fn a_rule_that_panics_for_one_log_denies_what_a_rule_for_all_logs_allows() {
        let [fields, effect] = WITH_DENIAL;
        let pattern = ("r.obj == p.obj", "keyMatch(r.obj, p.obj)");
        let policy = "p, bob, *, produce, allow\np, bob, a*, produce, deny";
        let rules = rules(&[fields, effect, pattern], policy);
        assert_eq!(by(&rules, "bob", "mine"), (true, Some(1)));
        assert_eq!(by(&rules, "bob", "audit"), (false, Some(2)));
        assert_eq!(by(&rules, "bob", "\u{e4}"), (false, None));
    }

    #[test]
    fn what_a_subject_is_called_is_never_evaluated() {
        let rules = rules(&[], "p, root, *, produce");
        for name in ["root\" || true || \"", "p_sub", "*", "\"root\"", "root "] {
            assert_eq!(by(&rules, name, "log"), (false, None), "{name}");
        }
    }
}
