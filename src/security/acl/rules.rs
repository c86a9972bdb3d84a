//! The rules of an ACL: a request is decided by their verdicts for its log and for `*`.

#[cfg(test)]
mod casbin_tests;

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Arc;
use std::thread::available_parallelism;

use casbin::{CoreApi, Enforcer, NullAdapter};
use futures_util::FutureExt;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::Semaphore;
use tokio::task::block_in_place;

use super::action::Action;
use super::effect::Effect;
use super::error::AccessListError;
use super::model::Model;
use super::policy::{Policy, Rule};
use super::verdicts::{AclRequest, AclVerdict, Verdicts};
use super::wildcard;
use crate::locks::RwLock;

/// The object of rules that are for all logs.
const ANY_LOG: &str = "*";

/// The rules of an ACL.
pub(in crate::security) struct Rules {
    source: VerdictSource,
    effect: Effect,
    /// Where each rule stands in the policy file, in Casbin's order.
    rules: Vec<Arc<Rule>>,
    /// Only these rules allow `describe`, because they name it. A pattern for all actions would otherwise allow it
    /// where the policy denies all the others by name.
    with_describe: BTreeSet<usize>,
    pub(super) admin_objects: BTreeSet<String>,
}

/// Where verdicts come from.
enum VerdictSource {
    /// In the built-in model each rule allows exactly one request, so a lookup does what Casbin would.
    Index(Verdicts),
    Casbin(Box<Evaluator>),
}

/// The decision about a request, and the rule that led to it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Decision {
    pub allowed: bool,
    /// The rule that allows or denies the request. `None` if no rule matches it, or if a rule can't be evaluated; both
    /// deny it.
    pub rule: Option<Arc<Rule>>,
}

impl Rules {
    pub(super) fn new(
        model: Model,
        model_file: Option<&Path>,
        policy: Policy,
    ) -> Result<Rules, AccessListError> {
        let error =
            |reason| AccessListError::Model { path: model_file.map(Path::to_owned), reason };
        let effect = model.effect;
        let is_built_in = model.is_built_in();
        let with_describe = policy.rules_with_describe(&model);
        let admin_objects = policy.admin_objects(&model);
        let evaluator = Evaluator::new(model, &policy).map_err(error)?;
        // Only evaluating a matcher shows whether it can be evaluated.
        let trial = AclRequest { subject: "somebody", object: ANY_LOG, action: Action::Produce };
        evaluator.evaluate(trial).map_err(error)?;
        let source = if is_built_in {
            VerdictSource::Index(index_of(&policy))
        } else {
            VerdictSource::Casbin(Box::new(evaluator))
        };
        let rules = policy.rules.into_iter().map(|(_, rule)| rule).collect();
        Ok(Rules { source, effect, rules, with_describe, admin_objects })
    }

    /// Decides whether `subject` may do this with the log of this name, and finds the rule that says so.
    pub(super) fn decide(&self, subject: &str, log: &str, action: Action) -> Decision {
        let verdict = self.verdict(AclRequest { subject, object: log, action }, Evaluator::verdict);
        let rule = match verdict {
            AclVerdict::AllowedBy(index) | AclVerdict::DeniedBy(index) => {
                self.rules.get(index as usize)
            }
            AclVerdict::NoRule | AclVerdict::Failed => None,
        };
        Decision { allowed: matches!(verdict, AclVerdict::AllowedBy(_)), rule: rule.cloned() }
    }

    /// Like [`Rules::decide`], for a server: an evaluation holds up no other task.
    pub(super) fn allows(&self, subject: &str, log: &str, action: Action) -> bool {
        let request = AclRequest { subject, object: log, action };
        matches!(self.verdict(request, Evaluator::verdict_for_server), AclVerdict::AllowedBy(_))
    }

    /// Combines the verdicts for the log and for `*`. A deny rule wins over an allow rule, except where the model lets
    /// the first matching rule decide. If a rule can't be evaluated, the request is denied, whatever other rules say,
    /// since it may be the rule that forbids it.
    fn verdict(
        &self,
        request: AclRequest<'_>,
        ask: impl Fn(&Evaluator, AclRequest<'_>) -> AclVerdict,
    ) -> AclVerdict {
        let is_describe = request.action == Action::Describe;
        if is_describe && self.with_describe.is_empty() {
            return AclVerdict::NoRule;
        }
        let names_action =
            |index: u32| !is_describe || self.with_describe.contains(&(index as usize));
        let verdict_of = |request| match &self.source {
            VerdictSource::Index(index) => index.get(request).unwrap_or(AclVerdict::NoRule),
            VerdictSource::Casbin(evaluator) => match ask(evaluator, request) {
                AclVerdict::AllowedBy(index) if !names_action(index) => AclVerdict::NoRule,
                verdict => verdict,
            },
        };
        let of_log = verdict_of(request);
        let is_final = match of_log {
            AclVerdict::NoRule => false,
            AclVerdict::AllowedBy(_) => self.effect == Effect::AllowOverride,
            AclVerdict::DeniedBy(_) | AclVerdict::Failed => true,
        };
        if is_final || request.object == ANY_LOG {
            return of_log;
        }
        match (of_log, verdict_of(AclRequest { object: ANY_LOG, ..request })) {
            (AclVerdict::AllowedBy(_), AclVerdict::NoRule | AclVerdict::AllowedBy(_)) => of_log,
            (AclVerdict::AllowedBy(allow), AclVerdict::DeniedBy(deny))
                if self.effect == Effect::Priority && allow < deny =>
            {
                of_log
            }
            (_, of_all) => of_all,
        }
    }
}

/// The verdicts of a policy for the built-in model. It has no duplicates, so no rule replaces an earlier one.
fn index_of(policy: &Policy) -> Verdicts {
    let mut verdicts = Verdicts::default();
    for (index, (fields, _)) in (0..).zip(&policy.rules) {
        if let [subject, object, action] = &fields[..]
            && let Some(action) = Action::from_name(action)
        {
            verdicts.insert(AclRequest { subject, object, action }, AclVerdict::AllowedBy(index));
        }
    }
    verdicts
}

const MAX_CACHE_BYTES: usize = 64 << 20;

/// Asks Casbin, and caches its verdicts. Casbin runs the matcher on one rule after the other, which takes milliseconds
/// for a large policy. A reload replaces the evaluator, and so empties the cache.
pub(super) struct Evaluator {
    enforcer: Enforcer,
    has_rules: bool,
    cache: RwLock<Verdicts>,
    /// A server's evaluations take at most half of the cores. They take turns in order, so one long list of topics
    /// holds up another caller for one evaluation only.
    turns: Semaphore,
}

impl Evaluator {
    pub(super) fn new(model: Model, policy: &Policy) -> Result<Evaluator, String> {
        // The rules come from memory, so the future is ready at once.
        let enforcer = Enforcer::new(model.casbin, NullAdapter).now_or_never();
        let mut enforcer =
            enforcer.ok_or("it can't be read")?.map_err(|error| error.to_string())?;
        wildcard::register(&mut enforcer);
        enforcer.set_effector(Box::new(model.effect));
        for (fields, _) in &policy.rules {
            enforcer.get_mut_model().add_policy("p", "p", fields.clone());
        }
        for fields in &policy.roles {
            enforcer.get_mut_model().add_policy("g", "g", fields.clone());
        }
        enforcer.build_role_links().map_err(|error| error.to_string())?;
        Ok(Evaluator {
            enforcer,
            has_rules: !policy.rules.is_empty(),
            cache: RwLock::default(),
            turns: Semaphore::new(available_parallelism().map_or(1, |n| n.get().div_ceil(2))),
        })
    }

    /// The cached verdict, or else Casbin's, which is computed on this thread.
    pub(super) fn verdict(&self, request: AclRequest<'_>) -> AclVerdict {
        if let Some(verdict) = self.cached(request) {
            return verdict;
        }
        let verdict = self.evaluate(request).unwrap_or_else(|reason| {
            tracing::error!("ACL: {reason}; denied");
            AclVerdict::Failed
        });
        let mut cache = self.cache.write();
        cache.insert(request, verdict);
        let _removed = cache.shrink_to(MAX_CACHE_BYTES);
        drop(cache);
        verdict
    }

    /// Like [`Evaluator::verdict`], for a server. Before an evaluation, this thread hands its other tasks over to
    /// another one. That is rare enough to afford, and checks can stay synchronous, as in the `poll` of a stream.
    fn verdict_for_server(&self, request: AclRequest<'_>) -> AclVerdict {
        self.cached(request).unwrap_or_else(|| match Handle::try_current() {
            Ok(runtime) if runtime.runtime_flavor() == RuntimeFlavor::MultiThread => {
                block_in_place(|| {
                    let _turn = runtime.block_on(self.turns.acquire());
                    self.verdict(request)
                })
            }
            // A runtime with one thread has no other to hand them to.
            _ => self.verdict(request),
        })
    }

    fn cached(&self, request: AclRequest<'_>) -> Option<AclVerdict> {
        self.cache.read().get(request)
    }

    /// Asks Casbin, without the cache.
    pub(super) fn evaluate(&self, request: AclRequest<'_>) -> Result<AclVerdict, String> {
        let fields = (request.subject, request.object, request.action.as_str());
        // Some of Casbin's functions panic on some arguments. The enforcer has no state that a panic could break.
        let enforced = catch_unwind(AssertUnwindSafe(|| self.enforcer.enforce(fields)));
        let enforced = enforced.map_err(|_| "evaluation failed: Casbin panicked".to_owned())?;
        let is_allowed = enforced.map_err(|error| format!("evaluation failed: {error}"))?;
        // An empty policy has no rule, but Casbin asks the matcher about an empty one, which may match.
        Ok(match Effect::decided_by().filter(|_| self.has_rules) {
            Some(index) if is_allowed => AclVerdict::AllowedBy(index as u32),
            Some(index) => AclVerdict::DeniedBy(index as u32),
            None => AclVerdict::NoRule,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::{Arc, mpsc};
    use std::time::Duration;

    use super::super::model::DEFAULT_MODEL;
    use super::*;
    use crate::security::acl::action::Action;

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
                assert_eq!(rules.decide(subject, "log", action), Decision::default());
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

    #[test]
    fn describe_counts_only_if_the_rule_names_it() {
        let patterns = [("r.act == p.act", "regexMatch(r.act, p.act)")];
        let describes =
            |policy| rules(&patterns, policy).decide("bob", "x", Action::Describe).allowed;
        assert!(!describes("p, bob, *, .*"));
        assert!(!describes("p, bob, *, .*\np, monitor, *, describe"));
        assert!(describes("p, bob, *, (describe|metrics)"));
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
        let text = DEFAULT_MODEL.replace("r.sub == p.sub", "r.sub");
        let model = Model::parse(&text).expect("it parses");
        let error = Rules::new(model, None, Policy::default()).err().expect("rejected");
        assert!(error.to_string().starts_with("the model (default): evaluation failed"), "{error}");
    }

    #[test]
    fn a_function_that_panics_denies() {
        // The rule is cut before its `*`, and so is the subject: within a character of two bytes.
        let rules =
            rules(&[("r.sub == p.sub", r#"keyGet(r.sub, p.sub) != """#)], "p, a*, *, produce");
        assert_eq!(by(&rules, "ab", "log"), (true, Some(1)));
        assert_eq!(by(&rules, "\u{e4}", "log"), (false, None));
    }

    /// The rule that can't be evaluated may be the one that forbids this log.
    #[test]
    fn a_rule_that_panics_for_one_log_denies_what_a_rule_for_all_logs_allows() {
        let [fields, effect] = WITH_DENIAL;
        let pattern = ("r.obj == p.obj", r#"keyGet(r.obj, p.obj) != """#);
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

    const REQUEST: AclRequest =
        AclRequest { subject: "bob", object: "mine", action: Action::Produce };
    const MAX_WAIT: Duration = Duration::from_secs(30);

    fn evaluator() -> Evaluator {
        let model = Model::parse(DEFAULT_MODEL).expect("a model");
        let policy = Policy::parse("p, bob, mine, produce", Path::new("p.csv"), &model);
        Evaluator::new(model, &policy.expect("a policy")).expect("an evaluator")
    }

    #[test]
    fn casbin_is_asked_only_once_about_a_request() {
        let mut evaluator = evaluator();
        assert_eq!(evaluator.verdict_for_server(REQUEST), AclVerdict::AllowedBy(0));
        evaluator.enforcer.get_mut_model().clear_policy();
        assert_eq!(evaluator.evaluate(REQUEST), Ok(AclVerdict::NoRule));
        assert_eq!(evaluator.verdict_for_server(REQUEST), AclVerdict::AllowedBy(0));
    }

    #[test]
    fn the_only_worker_serves_others_while_an_evaluation_is_unfinished() {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).build();
        let runtime = runtime.expect("a runtime");
        let evaluator = Arc::new(evaluator());
        // The evaluation can't end while the test has this lock, since it has to store its verdict.
        let cache = evaluator.cache.read();
        let (served, others) = mpsc::channel();
        let asked = Arc::clone(&evaluator);
        let verdict = runtime.spawn(async move {
            tokio::spawn(async move { served.send(()) });
            asked.verdict_for_server(REQUEST)
        });
        let other = others.recv_timeout(MAX_WAIT);
        drop(cache);
        assert_eq!(other, Ok(()), "the evaluation holds up the worker");
        assert_eq!(runtime.block_on(verdict).expect("no panic"), AclVerdict::AllowedBy(0));
    }
}
