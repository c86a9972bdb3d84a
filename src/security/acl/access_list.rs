//! A server's ACL, reloaded when its files change.

use std::fmt;
use std::path::PathBuf;

use super::action::Action;
use super::effect::Effect;
use super::error::AccessListError;
use super::model::{DEFAULT_MODEL, Model};
use super::object::flaw_of;
use super::policy::Policy;
use super::rules::{Decision, Rules};
use super::wildcard::has_inner_star;
use crate::security::reload::{FileSource, LiveValue, Reload};
use crate::security::text::read_text;

/// The files of an ACL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessListConfig {
    /// The policy file: one rule a line.
    pub policy_file: PathBuf,
    /// The model file. Without one, the built-in model is used.
    pub model_file: Option<PathBuf>,
}

/// What other flags of the server forbid in the files of an ACL.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct AclLimits {
    /// Whether stored rules add to the policy. They would override its deny rules.
    pub(crate) forbids_deny: bool,
}

struct AclFiles {
    config: AccessListConfig,
    limits: AclLimits,
}

/// An access control list (ACL).
pub struct AccessList {
    rules: LiveValue<AclFiles>,
}

impl AccessList {
    /// Loads the files. Those beyond these limits are rejected, also at a reload.
    pub(crate) fn open_within(
        config: AccessListConfig,
        limits: AclLimits,
    ) -> Result<AccessList, AccessListError> {
        Ok(AccessList { rules: LiveValue::load(AclFiles { config, limits })? })
    }

    /// Decides whether `subject` may do this with the log of this name. A rule has to allow it, for that log or for
    /// `*`. A deny rule wins.
    #[must_use]
    pub(crate) fn decide(&self, subject: &str, log: &str, action: Action) -> Decision {
        self.rules.get().decide(subject, log, action)
    }

    /// Like [`AccessList::decide`], for a server: an evaluation holds up no other task.
    pub(in crate::security) fn allows(&self, subject: &str, log: &str, action: Action) -> bool {
        self.rules.get().allows(subject, log, action)
    }

    /// The objects of the rules that may allow `admin`.
    pub(in crate::security) fn admin_objects(&self) -> Vec<String> {
        self.rules.get().admin_objects.iter().cloned().collect()
    }

    /// Reloads the files if they changed. If they can't be used, the old rules stay. Call this every second. It blocks
    /// on the disk, so async code must not call it.
    pub fn reload_if_changed(&self) -> Reload {
        self.rules.reload_if_changed()
    }

    /// Why the last reload has rejected the files, if it has.
    pub(in crate::security) fn rejection(&self) -> Option<String> {
        self.rules.rejection()
    }
}

/// The text of the files of an ACL.
#[derive(PartialEq)]
pub(in crate::security) struct AccessListText {
    model: Option<String>,
    policy: String,
}

impl FileSource for AclFiles {
    type Contents = AccessListText;
    type Value = Rules;
    type Error = AccessListError;

    fn name(&self) -> &'static str {
        "ACL"
    }

    fn read(&self) -> Result<AccessListText, AccessListError> {
        let model = self.config.model_file.as_deref().map(read_text).transpose()?;
        Ok(AccessListText { model, policy: read_text(&self.config.policy_file)? })
    }

    fn build(&self, text: &AccessListText) -> Result<Rules, AccessListError> {
        let bad_model =
            |reason| AccessListError::Model { path: self.config.model_file.clone(), reason };
        let model =
            Model::parse(text.model.as_deref().unwrap_or(DEFAULT_MODEL)).map_err(bad_model)?;
        if self.limits.forbids_deny && model.effect != Effect::AllowOverride {
            let reason = "it has deny rules, which a stored rule could override: with --stored-access, `e` has to be \
                          `some(where (p.eft == allow))`, and denials belong in the stored rules";
            return Err(bad_model(reason.to_owned()));
        }
        let policy = Policy::parse(&text.policy, &self.config.policy_file, &model)?;
        warn_of_useless_rules(&policy, &model);
        warn_of_inner_stars(&policy, &model);
        Rules::new(model, self.config.model_file.as_deref(), policy)
    }
}

/// Warns of rules that never match. They are no error, since earlier versions have accepted them.
fn warn_of_useless_rules(policy: &Policy, model: &Model) {
    let is_built_in = model.is_built_in();
    let Some(object) = model.position("obj") else { return };
    for (fields, rule) in &policy.rules {
        if let Some(flaw) = flaw_of(&fields[object], is_built_in) {
            tracing::warn!("this rule never matches: {rule}; {flaw}");
        }
    }
}

/// Warns of patterns that Casbin matches only up to their first star.
fn warn_of_inner_stars(policy: &Policy, model: &Model) {
    let names = model.fields("p").unwrap_or_default();
    let patterns = Vec::from_iter((0..names.len()).filter(|at| model.has_wildcards_in(names[*at])));
    let effect = model.position("eft");
    for (fields, rule) in &policy.rules {
        if !patterns.iter().any(|at| has_inner_star(&fields[*at])) {
            continue;
        }
        let meaning = if effect.is_some_and(|at| fields[at] == "deny") {
            "a deny rule ignores that text, and denies every name that begins like the pattern"
        } else {
            "the whole pattern has to match, whereas Casbin ignores that text and allows more"
        };
        tracing::warn!("this rule has text after a star: {rule}; {meaning}");
    }
}

impl fmt::Debug for AccessList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AccessList")
            .field("config", &self.rules.source().config)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use tempfile::TempDir;

    use super::*;

    fn open(policy: &str, model: Option<&str>) -> (TempDir, Result<AccessList, AccessListError>) {
        let dir = tempfile::tempdir().expect("a directory");
        let policy_file = dir.path().join("policy.csv");
        let model_file = dir.path().join("model.conf");
        fs::write(&policy_file, policy).expect("written");
        let model_file = model.map(|model| {
            fs::write(&model_file, model).expect("written");
            model_file
        });
        (dir, AccessList::open(AccessListConfig { policy_file, model_file }))
    }

    fn allows(list: &AccessList, subject: &str) -> bool {
        list.decide(subject, "log", Action::Produce).allowed
    }

    #[test]
    fn a_changed_policy_takes_effect_and_a_broken_one_does_not() {
        let (dir, list) = open("p, root, *, produce\n", None);
        let list = list.expect("a list");
        let policy = dir.path().join("policy.csv");
        assert!(allows(&list, "root") && !allows(&list, "bob"));
        fs::write(&policy, "p, bob, *, produce\n").expect("written");
        assert_eq!(list.reload_if_changed(), Reload::Reloaded);
        assert!(!allows(&list, "root") && allows(&list, "bob"));
        for broken in ["p, eve, *, prodce\n", "p, eve\n", "\u{1}", "g, eve, admins"] {
            fs::write(&policy, format!("p, root, *, produce\n{broken}")).expect("written");
            let Reload::Refused(reason) = list.reload_if_changed() else { panic!("{broken}") };
            assert!(reason.contains("policy.csv:2: "), "{reason}");
            assert!(!allows(&list, "root") && allows(&list, "bob"), "{broken}");
        }
        for no_text in [b"p, \xff, *, produce", b"p, \0, *, produce"] {
            fs::write(&policy, no_text).expect("written");
            let Reload::Refused(reason) = list.reload_if_changed() else { panic!("{no_text:?}") };
            assert!(reason.contains("line 1 is not text"), "{reason}");
        }
        fs::remove_file(&policy).expect("removed");
        assert!(matches!(list.reload_if_changed(), Reload::Refused(_)));
        assert!(allows(&list, "bob"));
        fs::write(&policy, "p, root, *, produce\n").expect("written");
        assert_eq!(list.reload_if_changed(), Reload::Reloaded);
        assert!(allows(&list, "root") && !allows(&list, "bob"));
    }

    #[test]
    fn a_changed_model_takes_effect_and_a_broken_one_does_not() {
        let (dir, list) = open("p, root, *, produce\n", Some(DEFAULT_MODEL));
        let list = list.expect("a list");
        let model = dir.path().join("model.conf");
        let anybody = DEFAULT_MODEL.replace("r.sub == p.sub && ", "");
        fs::write(&model, &anybody).expect("written");
        assert_eq!(list.reload_if_changed(), Reload::Reloaded);
        assert!(allows(&list, "bob"));
        fs::write(&model, &anybody[..anybody.len() / 2]).expect("written");
        assert!(matches!(list.reload_if_changed(), Reload::Refused(_)));
        assert!(allows(&list, "bob"));
    }

    #[test]
    fn stored_rules_rule_out_a_model_with_deny_rules_also_at_a_reload() {
        let (dir, _) = open("", Some(DEFAULT_MODEL));
        let model_file = dir.path().join("model.conf");
        let policy_file = dir.path().join("policy.csv");
        let config = AccessListConfig { policy_file, model_file: Some(model_file.clone()) };
        let limits = AclLimits { forbids_deny: true };
        let list = AccessList::open_within(config.clone(), limits).expect("a list");

        let allow = "some(where (p.eft == allow))";
        let both = format!("{allow} && !some(where (p.eft == deny))");
        for effect in [both.as_str(), "priority(p.eft) || deny"] {
            let model = DEFAULT_MODEL.replace("p = sub, obj, act", "p = sub, obj, act, eft");
            fs::write(&model_file, model.replace(allow, effect)).expect("written");
            AccessList::open(config.clone()).expect("the model is valid");
            AccessList::open_within(config.clone(), limits).expect_err(effect);
            let Reload::Refused(reason) = list.reload_if_changed() else { panic!("{effect}") };
            assert!(reason.contains("--stored-access"), "{reason}");
        }
    }

    #[test]
    fn no_cached_decision_outlives_a_reload() {
        let model = DEFAULT_MODEL.replace("r.obj == p.obj", "keyMatch(r.obj, p.obj)");
        let (dir, list) = open("p, root, l*, produce\n", Some(&model));
        let list = list.expect("a list");
        assert!(allows(&list, "root") && !allows(&list, "bob"));
        fs::write(dir.path().join("policy.csv"), "p, bob, l*, produce\n").expect("written");
        assert_eq!(list.reload_if_changed(), Reload::Reloaded);
        assert!(!allows(&list, "root") && allows(&list, "bob"));
    }

    #[test]
    fn an_invalid_pattern_is_rejected_with_its_line() {
        let model = DEFAULT_MODEL.replace("r.sub == p.sub", "regexMatch(r.sub, p.sub)");
        // The bad rule is for another action than the first one, so most requests would never meet it.
        let (_dir, list) = open("p, .*, *, produce\np, a(, *, consume\n", Some(&model));
        let said = list.expect_err("rejected").to_string();
        assert!(
            said.contains("policy.csv:2: `a(` is not a valid pattern for `regexMatch`"),
            "{said}"
        );
    }

    #[test]
    fn files_that_are_not_there_or_make_no_sense_are_named() {
        let (_dir, list) = open("p, root, *, produce\n", Some("nonsense"));
        let said = list.expect_err("rejected").to_string();
        assert!(said.contains("model.conf: "), "{said}");
        let policy_file = PathBuf::from("/nowhere/policy.csv");
        let missing = AccessList::open(AccessListConfig { policy_file, model_file: None });
        let said = missing.expect_err("rejected").to_string();
        assert!(said.starts_with("can't read /nowhere/policy.csv: "), "{said}");
    }
}
