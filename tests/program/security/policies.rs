//! What the files of an ACL mean, as `proglog acl check` and `serve --check-config` report it.

use crate::cli::support::{Place, RunOutput};

const MODEL: &str = include_str!("../../../deploy/acl/model.conf");
const POLICY: &str = include_str!("../../../deploy/acl/policy.csv");
const MATCH: &str = "keyMatch(r.obj, p.obj)";

fn run(model: &str, policy: &str, command: &str) -> RunOutput {
    let place = Place::new();
    for (name, text) in [("model", model), ("policy", policy), ("users", "")] {
        place.write(name, text, 0o600);
    }
    place.run_bare(&format!("{command} --acl-model-file model --acl-policy-file policy"))
}

fn allows(model: &str, policy: &str, request: &str) -> bool {
    let said = run(model, policy, &format!("acl check {request}"));
    assert!(matches!(said.exit, Some(0 | 1)) && !said.stderr.contains("panic"), "{}", said.stderr);
    said.exit == Some(0)
}

fn with_deny_rules() -> String {
    MODEL
        .replace("p = sub, obj, act", "p = sub, obj, act, eft")
        .replace("allow))", "allow)) && !some(where (p.eft == deny))")
}

#[test]
fn the_whole_pattern_of_an_allow_rule_has_to_match() {
    for (pattern, matching, other) in [
        ("*-dlq", "orders-dlq", "salaries"),
        ("*-dlq", "a-dlq-dlq", "*"),
        ("orders.*.eu", "orders.paid.eu", "orders.eu"),
        ("group:a*", "group:aä", "group:ä"),
        ("group:*ü*-1", "group:grün-1", "group:grün-12"),
    ] {
        for (model, effect) in [(MODEL, ""), (&*with_deny_rules(), "allow")] {
            let policy = format!("p, ann, {pattern}, consume, {effect}");
            assert!(allows(model, &policy, &format!("ann {matching} consume")), "{policy}");
            assert!(!allows(model, &policy, &format!("ann {other} consume")), "{policy}");
        }
    }
}

#[test]
fn a_pattern_that_denies_keeps_its_wider_match() {
    let denying = "p, ann, *, consume, allow\np, ann, hr.*.secret, consume, deny";
    assert!(allows(&with_deny_rules(), denying, "ann orders consume"));
    assert!(!allows(&with_deny_rules(), denying, "ann hr.public consume"));
    for negation in ["!CALL", "!(false || (CALL))", "CALL == false"] {
        let exception = negation.replace("CALL", r#"keyMatch(r.obj, "hr.*.secret")"#);
        let model = MODEL.replace(MATCH, &format!("({MATCH}) && {exception}"));
        let allowed = ["home.eu", "home.us", "hr.eu"]
            .map(|log| allows(&model, "p, ann, h*.eu, consume", &format!("ann {log} consume")));
        assert_eq!(allowed, [true, false, false], "{negation}");
    }
}

#[test]
fn each_rule_with_an_inner_star_causes_a_warning() {
    let policy = "p, a, x*, admin, allow\np, a, *x, admin, allow\np, a, y*y*, admin, deny";
    let said = run(&with_deny_rules(), policy, "acl check a x admin").stderr;
    let [allow, deny] = Vec::from_iter(said.lines())[..] else { panic!("{said}") };
    assert!(allow.contains("policy:2: p, a, *x, admin, allow; the whole pattern"), "{said}");
    assert!(deny.contains("policy:3: p, a, y*y*, admin, deny; a deny rule ignores"), "{said}");
}

#[test]
fn a_model_with_an_unknown_name_fails_the_check_wherever_the_name_is() {
    let check =
        |call| run(&MODEL.replace(MATCH, call), POLICY, "serve --check-config --users-file users");
    for (call, name) in [
        ("globMatch(r.obj, p.obj)", "`globMatch`"),
        ("(true || keymatch(r.obj, p.obj))", "`keymatch`"),
        ("g2(r.obj, p.obj)", "`g2`"),
        ("keyMatch(r.obj)", "`keyMatch` in"),
        ("r.obj.startsWith(p.obj)", "`startsWith`"),
        ("keyMatch(r.obj, p.object)", "`p.object`"),
    ] {
        let said = check(call);
        assert!(said.exit == Some(2) && said.stderr.contains(name), "{call}: {}", said.stderr);
    }
    check(r#"(r.obj in ["a", "b()"] || regexMatch(r.obj, "^c") && keyMatch4(r.obj, "d"))"#)
        .success();
}

#[test]
fn a_policy_from_a_spreadsheet_loads_or_its_separator_is_named() {
    let saved = "\u{feff}\"# Who, and \"\"what\"\"\",,,\r\n,,,\r\np,team,a,admin,\r\n\"\",\"\"\r\ng,ann,team,,\r\n";
    assert!(allows(MODEL, saved, "ann a admin"));
    for (line, cause) in [
        ("p;ann;a;admin", "semicolons"),
        (r#""p";"ann";"a";"admin""#, "semicolons"),
        (";;;", "semicolons"),
        ("p\tann\ta\tadmin", "tabs"),
        ("p,ann,,admin,", "its `obj` is empty"),
    ] {
        let said = run(MODEL, line, "acl check ann a admin");
        assert!(said.exit == Some(2) && said.stderr.contains(cause), "{line}: {}", said.stderr);
    }
}

#[test]
fn the_shipped_policy_has_an_operator_and_rules_for_streams() {
    for (who, permission) in [
        ("operator", "* admin"),
        ("operator", "@default metrics"),
        ("operator", "orders.paid produce"),
        ("operator", "group:team-a-totals consume"),
        ("alice", "transaction:team-a-totals-1 produce"),
        ("alice", "team-a-totals-store-changelog admin"),
        ("alice", "team-a-totals-store-changelog produce"),
        ("alice", "team-a-totals-store-changelog consume"),
    ] {
        assert!(allows(MODEL, POLICY, &format!("{who} {permission}")), "{permission}");
        assert!(!allows(MODEL, POLICY, &format!("bob {permission}")), "{permission}");
    }
}

#[test]
fn an_expression_that_could_overflow_the_stack_is_rejected() {
    let policy = "p, ann, orders, consume";
    let nested =
        |depth: usize, text: &str| format!("{}{text}{}", "(".repeat(depth), ")".repeat(depth));
    assert!(allows(&MODEL.replace(MATCH, &nested(15, MATCH)), policy, "ann orders consume"));
    let in_string = format!(r#"{MATCH} && r.sub != "\"{}""#, "(".repeat(300));
    assert!(allows(&MODEL.replace(MATCH, &in_string), policy, "ann orders consume"));
    for (matcher, said) in [
        (nested(16, MATCH), "at most 16 levels"),
        (nested(20_000, MATCH), "at most 16 levels"),
        ("[".repeat(20_000), "at most 16 levels"),
        (format!("/* it's */ {}", nested(20_000, MATCH)), "at most 16 levels"),
        (format!("r.sub != `it's` && {}", nested(20_000, MATCH)), "at most 16 levels"),
        (format!("{MATCH}\nm2 = {}", nested(20_000, MATCH)), "at most 16 levels"),
        ("if ".repeat(20_000) + MATCH, "at most 16 levels"),
        ("switch ".repeat(20_000) + MATCH, "at most 16 levels"),
        ("!".repeat(20_000) + MATCH, "at most 200 operators"),
        ([MATCH; 20_000].join(" || "), "at most 200 operators"),
        (format!("r.sub{}", ".len".repeat(20_000)), "at most 200 operators"),
    ] {
        let rejected = run(&MODEL.replace(MATCH, &matcher), policy, "acl check ann orders consume");
        assert!(rejected.exit == Some(2) && rejected.stderr.contains(said), "{}", rejected.stderr);
    }

    let evaluating = MODEL.replace(MATCH, "eval(p.obj)");
    let rule = |depth| format!("p, ann, {}, consume", nested(depth, "true"));
    assert!(allows(&evaluating, &rule(16), "ann orders consume"));
    let rejected = run(&evaluating, &rule(20_000), "acl check ann orders consume").stderr;
    assert!(
        rejected.contains("policy:1: ") && rejected.contains("at most 16 levels"),
        "{rejected}"
    );
}
