//! Runs the rules on a deployment, and fails with the names of all cases that have failed.

use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use crate::behaviour::case::Case;
use crate::behaviour::deployments::{Deployment, Route};
use crate::behaviour::rules::{RULES, Rule, Scope};

/// The number of cases at a time. Those of retention mostly wait.
const N_WORKERS: usize = 8;

/// Runs the rules that need only named logs of their own.
pub(crate) fn run_concurrently(deployment: &Deployment) {
    let cases = cases(deployment, [Scope::AnyLog, Scope::NamedLog]);
    let n_taken = AtomicUsize::new(0);
    let failed = Mutex::new(Vec::new());
    let work = || {
        while let Some(&(rule, route)) = cases.get(n_taken.fetch_add(1, Ordering::Relaxed)) {
            if !passes(rule, route, &Case::on_named_log(deployment, route)) {
                failed.lock().expect("no panic").push(name(rule, route));
            }
        }
    };
    thread::scope(|scope| (0..N_WORKERS).for_each(|_| drop(scope.spawn(work))));
    report(cases.len(), &failed.into_inner().expect("no panic"));
}

/// Runs the rules that need the default log or the whole server. Each finds no named log, and an empty default log.
pub(crate) fn run_in_turn(deployment: &Deployment) {
    let cases = cases(deployment, [Scope::AnyLog, Scope::Server]);
    let mut failed = Vec::new();
    for &(rule, route) in &cases {
        let case = Case::on_default_log(deployment, route);
        if !passes(rule, route, &case) {
            failed.push(name(rule, route));
        }
        case.clean_up();
    }
    report(cases.len(), &failed);
}

fn name(rule: &Rule, route: &Route) -> String {
    format!("{} through {}", rule.name, route.name)
}

/// Pairs each rule of these scopes with each route that can express it.
fn cases(deployment: &Deployment, scopes: [Scope; 2]) -> Vec<(&Rule, &Route)> {
    let wanted = std::env::var("PROGLOG_RULE").unwrap_or_default();
    let mut cases = Vec::new();
    let rules = RULES.iter().filter(|rule| rule.name.starts_with(deployment.rule_prefix));
    for rule in rules.filter(|rule| scopes.contains(&rule.scope)) {
        for route in deployment.routes.iter().filter(|route| name(rule, route).contains(&wanted)) {
            match route.lacks.iter().find(|(feature, _)| rule.needs(*feature)) {
                Some((_, reason)) => println!("not expressible: {}: {reason}", name(rule, route)),
                None => cases.push((rule, route)),
            }
        }
    }
    cases
}

/// Runs a rule on a thread with the name of the case, which a panic prints.
fn passes(rule: &Rule, route: &Route, case: &Case<'_>) -> bool {
    thread::scope(|scope| {
        let named = thread::Builder::new().name(name(rule, route));
        named.spawn_scoped(scope, || (rule.check)(case)).expect("a thread").join().is_ok()
    })
}

fn report(n_cases: usize, failed: &[String]) {
    assert!(n_cases > 0, "PROGLOG_RULE matches no case of this test");
    assert!(
        failed.is_empty(),
        "{} of {n_cases} cases failed:\n{}",
        failed.len(),
        failed.join("\n")
    );
    println!("{n_cases} cases passed");
}
