//! Tests of lookups, filters, limits and encodings, and the entries that other tests store.

use super::change::{MAX_BYTES, MAX_RULES, MAX_USERS};
use super::*;

/// A rule that allows a principal to read a topic. A name that ends in a dot is a prefix.
pub(crate) fn rule(name: &str, principal: &str) -> AclRule {
    let pattern = if name.ends_with('.') { PatternType::Prefixed } else { PatternType::Literal };
    AclRule {
        host: WILDCARD.to_owned(),
        operation: Operation::Read,
        permission: Permission::Allow,
        ..AclRule::lowest(ResourceType::Topic, pattern, name, principal)
    }
}

pub(crate) fn any_rule() -> AclFilter {
    AclFilter {
        resource: None,
        pattern: PatternFilter::Any,
        name: None,
        principal: None,
        host: None,
        operation: None,
        permission: None,
    }
}

/// Sets a user's credential for SHA-256, whose keys consist of one byte. That byte also makes the id of a new user.
pub(crate) fn upsert(name: &str, byte: u8) -> UserChange {
    let credential = StoredCredential {
        iterations: 4096,
        salt: b"salt".to_vec(),
        stored_key: vec![byte; 32],
        server_key: vec![byte; 32],
    };
    let credentials = vec![(ScramMechanism::Sha256, Some(credential))];
    UserChange { name: name.to_owned(), new_id: UserId([byte; 16]), credentials }
}

pub(crate) fn removal(name: &str) -> UserChange {
    UserChange { credentials: vec![(ScramMechanism::Sha256, None)], ..upsert(name, 0) }
}

/// Applies a change as a leader does to which it was forwarded.
fn apply(access: &mut StoredAccess, change: AccessChange) -> Vec<AccessOutcome> {
    assert_eq!(AccessChange::decode(&change.encode()).as_ref(), Some(&change));
    let evaluation = access.evaluate(&change);
    let before = access.clone();
    let has_edits = !evaluation.edits.is_empty();
    evaluation.edits.into_iter().for_each(|edit| access.put(edit));
    assert_eq!(has_edits, *access != before, "only a real change is written");
    assert_eq!(evaluation.outcomes.len(), change.n_entries());
    for outcome in &evaluation.outcomes {
        assert_eq!(AccessOutcome::decode(&outcome.encode()).as_ref(), Some(outcome));
    }
    evaluation.outcomes
}

fn alter(access: &mut StoredAccess, change: UserChange) -> AccessOutcome {
    apply(access, AccessChange::AlterUsers(vec![change])).remove(0)
}

fn is_rejected(outcome: &AccessOutcome, text: &str) -> bool {
    matches!(outcome, AccessOutcome::Rejected(reason) if reason.contains(text))
}

/// All names of up to three letters. Two of the letters share their first byte.
fn short_names() -> Vec<String> {
    let mut names = vec![String::new()];
    for at in 0..1 + 4 + 16 {
        let longer = ["*", "a", "ä", "ö"].map(|letter| format!("{}{letter}", names[at]));
        names.extend(longer);
    }
    names
}

#[test]
fn a_lookup_finds_what_a_scan_finds() {
    let names = short_names();
    let mut candidates = Vec::new();
    for name in &names[1..] {
        for resource in [ResourceType::Topic, ResourceType::Group] {
            for &pattern in PatternType::ALL {
                let of = |principal| AclRule { resource, pattern, ..rule(name, principal) };
                let denied = AclRule { permission: Permission::Deny, ..of("User:a") };
                candidates.extend([of("User:a"), denied, of("User:ab")]);
            }
        }
    }

    for step in [1, 5, 7, 11, 29, 101] {
        let mut access = StoredAccess::default();
        let stored = candidates.iter().step_by(step).cloned();
        stored.for_each(|rule| access.put(AccessEdit::AddRule(rule)));
        for (name, resource) in names.iter().flat_map(|it| [(it, 2), (it, 3)]) {
            let resource = ResourceType::from_number(resource).expect("a resource type");
            let mut filter =
                AclFilter { resource: Some(resource), name: Some(name.clone()), ..any_rule() };
            for principal in [None, Some("User:a".to_owned())] {
                filter.principal = principal;
                for &pattern in PatternFilter::ALL {
                    filter.pattern = pattern;
                    let scanned = Vec::from_iter(access.rules().filter(|it| filter.matches(it)));
                    assert_eq!(access.select(&filter), scanned, "{filter:?}");
                }
            }

            filter.pattern = PatternFilter::Match;
            let mut found = access.rules_for("User:a", resource, name);
            found.sort();
            assert_eq!(found, access.select(&filter), "{name}, every {step}th rule");
        }
    }
}

#[test]
fn filters_select_as_on_kafka() {
    let mut access = StoredAccess::default();
    let rules = [rule("*", "User:*"), rule("shop.a", "User:a"), rule("shop.", "User:a")];
    apply(&mut access, AccessChange::AddRules(rules.to_vec()));
    let named = |pattern, name: &str| AclFilter { pattern, name: Some(name.into()), ..any_rule() };
    let cases: [(AclFilter, &[usize]); _] = [
        (any_rule(), &[0, 1, 2]),
        (named(PatternFilter::Match, "shop.a"), &[0, 1, 2]),
        (named(PatternFilter::Match, "shop"), &[0]),
        (named(PatternFilter::Any, "shop."), &[2]),
        (named(PatternFilter::Literal, "shop.a"), &[1]),
        (named(PatternFilter::Literal, "shop."), &[]),
        (named(PatternFilter::Prefixed, "shop.a"), &[]),
        (named(PatternFilter::Any, ""), &[]),
        (AclFilter { pattern: PatternFilter::Prefixed, ..any_rule() }, &[2]),
        (AclFilter { principal: Some("User:*".into()), ..any_rule() }, &[0]),
        (AclFilter { host: Some("127.0.0.1".into()), ..any_rule() }, &[]),
        (AclFilter { resource: Some(ResourceType::Group), ..any_rule() }, &[]),
        (AclFilter { operation: Some(Operation::All), ..any_rule() }, &[]),
        (AclFilter { permission: Some(Permission::Deny), ..any_rule() }, &[]),
    ];
    for (filter, selected) in cases {
        let selected = Vec::from_iter(selected.iter().map(|at| rules[*at].clone()));
        let mut changed = access.clone();
        let outcomes = apply(&mut changed, AccessChange::DeleteRules(vec![filter.clone(); 2]));
        assert_eq!(changed.n_rules(), rules.len() - selected.len(), "{filter:?}");
        assert_eq!(outcomes, vec![AccessOutcome::Deleted(selected); 2], "{filter:?}");
    }
}

#[test]
fn a_host_matches_in_every_spelling() {
    let matches = |host: &str, client: &str| {
        let rule = AclRule { host: host.to_owned(), ..rule("t", "User:a") };
        assert_eq!(rule.validate(), Ok(()));
        rule.matches_host(client.parse().expect("an address"))
    };
    assert!(matches("*", "::1") && matches("0:0:0:0:0:0:0:1", "::1"));
    assert!(matches("127.0.0.1", "::ffff:127.0.0.1") && matches("::ffff:127.0.0.1", "127.0.0.1"));
    assert!(!matches("127.0.0.1", "127.0.0.9") && !matches("127.0.0.1", "::1"));
}

#[test]
fn a_user_keeps_its_id_until_it_is_removed() {
    let mut access = StoredAccess::default();
    let id = |access: &StoredAccess| access.user("ann").map(|user| user.id.0[0]);
    assert_eq!(alter(&mut access, removal("ann")), AccessOutcome::NotFound);
    assert_eq!(alter(&mut access, upsert("ann", 1)), AccessOutcome::Changed);
    assert_eq!(alter(&mut access, upsert("ann", 2)), AccessOutcome::Changed);
    assert_eq!(alter(&mut access, upsert("ann", 2)), AccessOutcome::Unchanged);
    assert_eq!(id(&access), Some(1));

    let mut half = upsert("ann", 3);
    half.credentials.push((ScramMechanism::Sha512, None));
    let before = access.clone();
    assert_eq!(alter(&mut access, half), AccessOutcome::NotFound);
    assert_eq!(access, before);

    assert_eq!(alter(&mut access, removal("ann")), AccessOutcome::Changed);
    assert_eq!(access, StoredAccess::default());
    alter(&mut access, upsert("ann", 4));
    assert_eq!(id(&access), Some(4));
}

#[test]
fn at_the_limits_only_additions_fail() {
    let mut access = StoredAccess::default();
    let nth = |n: usize| rule(&format!("topic-{n}"), "User:a");
    apply(&mut access, AccessChange::AddRules((1..MAX_RULES).map(nth).collect()));
    let outcomes = apply(&mut access, AccessChange::AddRules(vec![nth(0), nth(MAX_RULES)]));
    assert!(outcomes.iter().all(|it| is_rejected(it, "10000 rules")), "{outcomes:?}");
    assert_eq!(access.n_rules(), MAX_RULES - 1);
    let outcomes = apply(&mut access, AccessChange::AddRules(vec![nth(0), nth(0), nth(1)]));
    assert_eq!(
        outcomes,
        [AccessOutcome::Changed, AccessOutcome::Unchanged, AccessOutcome::Unchanged]
    );

    let users = (0..=MAX_USERS).map(|n| upsert(&format!("user-{n}"), 1));
    let outcomes = apply(&mut access, AccessChange::AlterUsers(users.collect()));
    assert!(is_rejected(&outcomes[MAX_USERS], "2500 users"));
    assert_eq!(access.n_users(), MAX_USERS);

    let outcomes = apply(&mut access, AccessChange::DeleteRules(vec![any_rule(); 20]));
    assert!(is_rejected(&outcomes[0], "more than once"));
    apply(&mut access, AccessChange::DeleteRules(vec![any_rule()]));
    assert_eq!(access.n_rules(), 0);
}

#[test]
fn a_password_can_be_replaced_when_no_byte_is_left() {
    let mut access = StoredAccess::default();
    alter(&mut access, upsert("ann", 1));
    let n_left = MAX_BYTES - access.n_bytes() - rule("", "User:a").n_bytes();
    let filling = rule(&"t".repeat(n_left), "User:a");
    assert_eq!(apply(&mut access, AccessChange::AddRules(vec![filling])), [AccessOutcome::Changed]);
    assert!(is_rejected(&alter(&mut access, upsert("bob", 1)), "2 MiB"));

    let mut longer = upsert("ann", 2);
    longer.credentials[0].1.as_mut().expect("a credential").salt = vec![0; MAX_SALT_BYTES];
    assert_eq!(alter(&mut access, longer), AccessOutcome::Changed);
    assert_eq!(alter(&mut access, removal("ann")), AccessOutcome::Changed);
}

#[test]
fn no_debug_output_has_a_salt_or_a_key() {
    let change = UserChange { new_id: UserId([0; 16]), ..upsert("ann", 171) };
    let mut access = StoredAccess::default();
    alter(&mut access, change.clone());
    let text = format!("{change:?} {access:?}");
    assert!(text.contains("ann") && !text.contains("171") && !text.contains("salt"), "{text}");
}
