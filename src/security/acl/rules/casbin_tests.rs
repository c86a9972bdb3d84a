//! Random policies and requests: the index and the cache decide as an enforcer does that has nothing of this crate.

use std::path::Path;

use casbin::{CoreApi, DefaultModel, Enforcer, NullAdapter};
use futures_util::FutureExt;
use proptest::prelude::*;
use proptest::sample::select;

use super::{ANY_LOG, Rules, VerdictSource};
use crate::security::acl::action::Action;
use crate::security::acl::model::{DEFAULT_MODEL, Model};
use crate::security::acl::policy::Policy;

/// Subjects and objects. Some differ only in case or form, and some look like numbers, patterns or fields.
const NAMES: &[&str] = &["a", "A", "ab", "a*", "*", "1", "01", "\u{e4}", "a\u{308}", "p_sub"];

const WITH_EFFECT: (&str, &str) = ("p = sub, obj, act", "p = sub, obj, act, eft");
const ALLOW: &str = "some(where (p.eft == allow))";
const DENY_WINS: (&str, &str) =
    (ALLOW, "some(where (p.eft == allow)) && !some(where (p.eft == deny))");
const FIRST_WINS: (&str, &str) = (ALLOW, "priority(p.eft) || deny");
const ROLES: (&str, &str) = ("[matchers]", "[role_definition]\ng = _, _\n[matchers]");
const BY_ROLE: (&str, &str) = ("r.sub == p.sub", "g(r.sub, p.sub)");

/// Changes of the built-in model, and whether the result has an index.
const MODELS: &[(&[(&str, &str)], bool)] = &[
    (&[], true),
    (&[("m = r.sub == p.sub", "# A copy.\nm =   r.sub==p.sub")], true),
    (&[ROLES, FIRST_WINS], true),
    (&[("p = sub, obj, act", "p = obj, sub, act")], false),
    (&[("&& r.obj", "|| r.obj")], false),
    (&[ROLES, BY_ROLE], false),
    (&[WITH_EFFECT, DENY_WINS], false),
    (&[WITH_EFFECT, FIRST_WINS], false),
    (&[ROLES, BY_ROLE, WITH_EFFECT, DENY_WINS], false),
];

/// All actions but `describe`, for which we decide by a rule of our own.
const CASBINS_ACTIONS: [Action; 4] =
    [Action::Produce, Action::Consume, Action::Admin, Action::Metrics];

type Request = (&'static str, &'static str, Action);

/// Two names and one action are frequent, so that rules meet and contradict each other.
fn name() -> impl Strategy<Value = &'static str> {
    prop_oneof![2 => select(&["a", "*"][..]), 1 => select(NAMES)]
}

fn request() -> impl Strategy<Value = Request> {
    (name(), name(), prop_oneof![Just(Action::Produce), select(&CASBINS_ACTIONS[..])])
}

fn enforcer(model: &str, lines: &[Vec<&str>]) -> Enforcer {
    let model = DefaultModel::from_str(model).now_or_never().expect("ready").expect("a model");
    let enforcer = Enforcer::new(model, NullAdapter).now_or_never().expect("ready");
    let mut enforcer = enforcer.expect("an enforcer");
    for (number, line) in lines.iter().enumerate() {
        // A rule keeps the place of its first line in a policy. Adding it again would move it to the end.
        if lines[..number].contains(line) {
            continue;
        }
        let fields = line[1..].iter().map(|field| (*field).to_owned()).collect();
        enforcer.get_mut_model().add_policy(line[0], line[0], fields);
    }
    enforcer.build_role_links().expect("roles");
    enforcer
}

fn enforce(enforcer: &Enforcer, (subject, object, action): Request) -> bool {
    enforcer.enforce((subject, object, action.as_str())).expect("a decision")
}

/// Decides by Casbin's enforcers alone.
struct Oracle {
    plain: Enforcer,
    /// For a model with deny rules: one in which a rule for `*` matches every log, and one that allows what a deny
    /// rule matches. Casbin doesn't tell a deny rule from no rule otherwise.
    with_denials: Option<(Enforcer, Enforcer)>,
}

impl Oracle {
    fn new(model: &str, lines: &[Vec<&str>]) -> Oracle {
        let with_denials = model.contains(WITH_EFFECT.1).then(|| {
            let for_both = model.replace("r.obj == p.obj", r#"(r.obj == p.obj || p.obj == "*")"#);
            let mut denials = lines.to_vec();
            denials.retain(|line| line.last() != Some(&"allow"));
            denials.iter_mut().filter(|line| line[0] == "p").for_each(|line| line[4] = "allow");
            (enforcer(&for_both, lines), enforcer(model, &denials))
        });
        Oracle { plain: enforcer(model, lines), with_denials }
    }

    fn allows(&self, request: Request) -> bool {
        let for_log = enforce(&self.plain, request);
        match &self.with_denials {
            None => for_log || enforce(&self.plain, (request.0, ANY_LOG, request.2)),
            // A rule that denies the log by its name wins even over an earlier one that allows `*`.
            Some((for_both, denials)) => {
                enforce(for_both, request) && (for_log || !enforce(denials, request))
            }
        }
    }
}

/// The lines of a policy. A rule with `true` denies, if the model has such rules.
fn lines<'a>(
    changes: &[(&str, &str)],
    rules: &[(Request, bool)],
    roles: &[(&'a str, &'a str)],
) -> Vec<Vec<&'a str>> {
    let rules = rules.iter().map(|&((subject, object, action), denies)| {
        let effect = if denies { "deny" } else { "allow" };
        let effect = changes.contains(&WITH_EFFECT).then_some(effect);
        ["p", subject, object, action.as_str()].into_iter().chain(effect).collect()
    });
    let roles = roles.iter().filter(|_| changes.contains(&ROLES));
    rules.chain(roles.map(|&(subject, role)| vec!["g", subject, role])).collect()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 100, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn decisions_are_those_of_casbin(
        (changes, has_index) in select(MODELS),
        policy in prop::collection::vec((request(), any::<bool>()), 0..20),
        roles in prop::collection::vec((name(), name()), 0..5),
        others in prop::collection::vec(request(), 20),
    ) {
        let text = changes.iter().fold(DEFAULT_MODEL.to_owned(), |text, (from, to)| text.replace(from, to));
        let lines = lines(changes, &policy, &roles);
        let casbin = Oracle::new(&text, &lines);
        let model = Model::parse(&text).expect("a model");
        let file = Vec::from_iter(lines.iter().map(|line| line.join(", "))).join("\n");
        let parsed = Policy::parse(&file, Path::new("p.csv"), &model).expect("a policy");
        let rules = Rules::new(model, None, parsed).expect("rules");
        prop_assert_eq!(matches!(rules.source, VerdictSource::Index(_)), has_index);

        // Each rule is asked about, too: as it is, and for another log.
        let matching = policy.iter().flat_map(|&(rule, _)| [rule, (rule.0, "other", rule.2)]);
        for (subject, log, action) in matching.chain(others) {
            let decision = rules.decide(subject, log, action);
            let request = (subject, log, action);
            prop_assert_eq!(decision.allowed, casbin.allows(request), "{:?}", request);
            // This time a custom model's verdicts come from the cache.
            prop_assert_eq!(rules.allows(subject, log, action), decision.allowed);
            if let Some(rule) = decision.rule.filter(|_| has_index) {
                let object = if enforce(&casbin.plain, request) { log } else { ANY_LOG };
                prop_assert_eq!(&rule.text, &format!("p, {subject}, {object}, {action}"));
            }
        }
    }
}
