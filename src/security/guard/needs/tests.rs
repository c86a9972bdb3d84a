//! How the policy file and the stored rules decide together.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use super::*;
use crate::log::LogName;
use crate::log::access::{
    AccessEdit, AclRule, Operation, PatternType, Permission, ResourceType, StoredAccess,
};
use crate::security::acl::{AccessList, AccessListConfig, Action};
use crate::security::testing::TestDir;
use crate::security::{ANONYMOUS, AccessTrust, GuardConfig, Subject};

/// Parses `PERMISSION OPERATION TYPE NAME PRINCIPAL HOST`. A name that ends with a dot is a prefix.
fn rule(text: &str) -> AclRule {
    let words = Vec::from_iter(text.split(' '));
    AclRule {
        permission: Permission::from_name(words[0]).expect("a permission"),
        operation: Operation::from_name(words[1]).expect("an operation"),
        resource: ResourceType::from_name(words[2]).expect("a type"),
        pattern: if words[3].ends_with('.') { PatternType::Prefixed } else { PatternType::Literal },
        name: words[3].to_owned(),
        principal: words[4].to_owned(),
        host: words[5].to_owned(),
    }
}

/// A guard whose file lets root consume everything, and that doesn't trust any stored rules.
fn without_trust() -> Guard {
    let dir = TestDir::new();
    let policy_file = dir.public("policy.csv", "p, root, *, consume\n");
    let list = AccessList::open(AccessListConfig { policy_file, model_file: None });
    let access_list = Some(list.expect("a list"));
    let config = GuardConfig { access_list, log_name: "log".into(), ..GuardConfig::default() };
    Guard::new(config).with_stored_access(Arc::new(AccessTrust::default()))
}

fn with_rules(rules: &[&str]) -> Guard {
    let mut access = StoredAccess::default();
    for text in rules {
        access.put(AccessEdit::AddRule(rule(text)));
    }
    let access = Arc::new(access);
    let guard = without_trust();
    guard.access_trust().expect("the flag").connect(move || Some(Arc::clone(&access)));
    guard
}

fn caller(name: &str) -> Identity {
    Identity {
        subject: Subject::Named { name: name.to_owned(), expires_at_s: None },
        is_stored: false,
        certificate_name: None,
        host: Some("127.0.0.1".parse().expect("an address")),
        lacked_trust: AtomicBool::new(false),
        verdicts: Default::default(),
    }
}

fn may(guard: &Guard, identity: &Identity, log: &str, need: Need) -> bool {
    guard.allows(identity, Resource::Log(&LogName::new(log).expect("a name")), need)
}

#[test]
fn stored_rules_only_add_to_the_file() {
    let guard = with_rules(&["DENY READ TOPIC * User:* *", "ALLOW WRITE TOPIC t User:root *"]);
    assert!(may(&guard, &caller("root"), "t", Need::Read), "a stored rule beats the file");
    assert!(may(&guard, &caller("root"), "t", Need::Append));

    let namesake = Identity { is_stored: true, ..caller("root") };
    assert!(!may(&guard, &namesake, "t", Need::Read), "the file applies to a stored user");
    assert!(may(&guard, &namesake, "t", Need::Append));
}

#[test]
fn a_deny_rule_wins_and_implies_nothing() {
    let guard = with_rules(&["ALLOW ALL TOPIC a.b User:ada *", "DENY READ TOPIC a. User:* *"]);
    assert!(!may(&guard, &caller("ada"), "a.b", Need::Read), "an allow rule beats a deny rule");
    assert!(may(&guard, &caller("ada"), "a.b", Need::SeeTopic), "a deny rule implies another");
    assert!(!may(&guard, &caller("bob"), "a.b", Need::SeeTopic));
}

#[test]
fn a_rule_for_all_topics_reaches_nothing_else() {
    let guard = with_rules(&["ALLOW ALL TOPIC * User:ada *"]);
    let ada = caller("ada");
    assert!(may(&guard, &ada, "t~1", Need::Read));
    assert!(!may(&guard, &ada, "t~1", Need::DeleteTopic));
    assert!(!may(&guard, &ada, "t", Need::InFile(Action::Consume)));
    assert!(!guard.allows(&ada, Resource::Log(&LogName::default()), Need::Read));
    assert!(!guard.allows(&ada, Resource::Group("g"), Need::UseGroup), "a topic is a group");
    assert!(!guard.allows(&ada, Resource::Cluster, Need::CreateTopic));
}

#[test]
fn no_login_can_pass_for_a_certificate_or_for_anonymous() {
    let guard = with_rules(&[
        "ALLOW READ TOPIC t User:CN=ada,O=Shop *",
        "ALLOW READ TOPIC t User:ANONYMOUS *",
        "ALLOW WRITE TOPIC t User:* *",
        "DENY WRITE TOPIC t User:CN=ada,O=Shop *",
    ]);
    let certified = Identity { certificate_name: Some("CN=ada,O=Shop".into()), ..caller("ada") };
    let verdicts =
        |it: Identity| [Need::Read, Need::Append].map(|need| may(&guard, &it, "t", need));
    assert_eq!(verdicts(certified), [true, false]);
    assert_eq!(verdicts(caller("ada")), [false, true]);
    assert_eq!(verdicts(caller("CN=ada,O=Shop")), [false, false]);
    assert_eq!(verdicts(caller(ANONYMOUS)), [true, true]);
    assert_eq!(verdicts(caller("ANONYMOUS")), [false, true]);
}

#[test]
fn a_rule_allows_a_subject_that_has_equals_signs_only_at_its_end() {
    for (subject, is_allowed) in
        [("YQ==", true), ("YWI=", true), ("a=b", false), ("CN=YQ==", false)]
    {
        let guard = with_rules(&[&format!("ALLOW READ TOPIC t User:{subject} *")]);
        assert_eq!(may(&guard, &caller(subject), "t", Need::Read), is_allowed, "{subject}");
    }
}

#[test]
fn a_rule_with_a_host_is_for_that_address() {
    let guard =
        with_rules(&["ALLOW ALL TOPIC t User:ada 127.0.0.1", "DENY WRITE TOPIC t User:ada ::1"]);
    let at = |host: &str| Identity { host: host.parse().ok(), ..caller("ada") };
    assert!(may(&guard, &at("127.0.0.1"), "t", Need::Append));
    assert!(may(&guard, &at("::ffff:127.0.0.1"), "t", Need::Append));
    assert!(!may(&guard, &at("127.0.0.9"), "t", Need::Read));
    assert!(!may(&guard, &at("unknown"), "t", Need::Read));
}

#[test]
fn without_trust_only_the_file_allows_and_nothing_else_is_denied_for_good() {
    let guard = without_trust();
    let root = caller("root");
    let group = Resource::Group("g");
    assert!(guard.require_allowed(&root, group, Need::UseGroup).is_ok());
    let only_in_file = guard.require_allowed(&root, group, Need::InFile(Action::Admin));
    assert!(matches!(only_in_file, Err(AccessError::Denied { .. })));
    assert!(!root.lacked_trust());

    assert!(!may(&guard, &root, "t", Need::Append));
    assert!(root.lacked_trust());
    let change = guard.require_allowed(&root, Resource::Cluster, Need::ChangeAccess);
    assert!(matches!(change, Err(AccessError::Untrusted)));
}

#[test]
fn a_denial_names_the_operations() {
    let log = LogName::new("t").expect("a name");
    let denial =
        with_rules(&[]).require_allowed(&caller("ada"), Resource::Log(&log), Need::DeleteTopic);
    assert_eq!(
        denial.expect_err("denied").to_string(),
        "permission denied: this request needs the permission `admin` on `t`, or stored rules for DELETE and DESCRIBE \
         on `t`, or DELETE on the cluster"
    );
}
