//! The policy file: one rule a line, in Casbin's CSV format.
//!
//! Casbin skips lines that it can't parse. Here each of them is an error. Otherwise a typo would go unnoticed until a
//! caller is wrongly denied or allowed.

use std::collections::{BTreeSet, HashSet};
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::action::Action;
use super::effect::Effect;
use super::error::AccessListError;
use super::model::Model;

/// A rule, and its place in the policy file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Rule {
    pub file: PathBuf,
    /// The line's number, from 1.
    pub line: usize,
    /// The line itself.
    pub text: String,
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}: {}", self.file.display(), self.line, self.text)
    }
}

/// The rules of a file without duplicates: sorted by priority if they have one, otherwise in the order of the file.
#[derive(Debug, Default)]
pub(super) struct Policy {
    /// The rules that allow or deny: their fields, and their places.
    pub(super) rules: Vec<(Vec<String>, Arc<Rule>)>,
    /// The fields of the rules that assign roles.
    pub(super) roles: Vec<Vec<String>>,
}

impl Policy {
    pub(super) fn parse(text: &str, file: &Path, model: &Model) -> Result<Policy, AccessListError> {
        let mut policy = Policy::default();
        let mut known = HashSet::new();
        for (index, text) in text.lines().enumerate() {
            let text = text.trim();
            // A spreadsheet puts a comment in quotes if it has a comma.
            if text.trim_start_matches('"').starts_with('#') {
                continue;
            }

            let line = index + 1;
            let error = |reason| {
                let reason = other_kind(text).or_else(|| wrong_separator(text)).unwrap_or(reason);
                AccessListError::Policy { path: file.into(), line, reason }
            };
            let mut fields = fields(text).map_err(error)?;
            // A spreadsheet fills each line with empty cells, up to the length of the longest.
            while fields.last().is_some_and(String::is_empty) {
                fields.pop();
            }
            if fields.is_empty() {
                continue;
            }

            check(&fields, model).map_err(error)?;
            if !known.insert(fields.clone()) {
                continue;
            }
            if fields.remove(0) == "g" {
                policy.roles.push(fields);
            } else {
                let rule = Rule { file: file.into(), line, text: text.to_owned() };
                policy.rules.push((fields, Arc::new(rule)));
            }
        }

        if let Some(at) = model.position("priority") {
            // This is Casbin's own order. The sort is stable: rules of the same priority stay in the order of the file.
            policy.rules.sort_by_key(|(fields, _)| fields[at].parse::<i64>().unwrap_or(i64::MAX));
        }
        Ok(policy)
    }

    /// The indexes of the rules that name the action `describe`, alone or in a pattern.
    pub(super) fn rules_with_describe(&self, model: &Model) -> BTreeSet<usize> {
        let Some(at) = model.position("act") else { return BTreeSet::new() };
        let describe = Action::Describe.as_str();
        (0..self.rules.len()).filter(|index| self.rules[*index].0[at].contains(describe)).collect()
    }

    /// The objects of the rules whose action is `admin`, or may be a pattern for it.
    pub(super) fn admin_objects(&self, model: &Model) -> BTreeSet<String> {
        let Some(object) = model.position("obj") else { return BTreeSet::new() };
        let may_be_admin = |fields: &[String]| {
            let action = model.position("act").and_then(|at| Action::from_name(&fields[at]));
            action.is_none_or(|action| action == Action::Admin)
        };
        let rules = self.rules.iter().filter(|(fields, _)| may_be_admin(fields));
        rules.map(|(fields, _)| fields[object].clone()).collect()
    }
}

/// Explains a line that `acl export` has printed.
fn other_kind(line: &str) -> Option<String> {
    line.starts_with('{').then(|| {
        "this is JSON, but a policy has lines like `p, SUBJECT, LOG, ACTION`; the file of `proglog acl export` is for \
         `proglog acl import`"
            .to_owned()
    })
}

fn check(fields: &[String], model: &Model) -> Result<(), String> {
    let (rule_type, fields) = fields.split_first().ok_or("there is nothing in it")?;
    let Some(names) = model.fields(rule_type) else {
        return Err(match rule_type.as_str() {
            "g" => "the model has no roles, `[role_definition]`".into(),
            other => format!("a rule starts with `p`, not `{}`", other.escape_debug()),
        });
    };
    if fields.len() != names.len() {
        let names = names.join(", ");
        let n_fields = fields.len();
        return Err(format!(
            "a rule is `{rule_type}, {names}`; this one has {n_fields} fields after the `{rule_type}`"
        ));
    }

    for (name, value) in names.into_iter().zip(fields) {
        if rule_type == "p" {
            model.expressions.check(name, value)?;
        }
        match name {
            _ if value.is_empty() => return Err(format!("its `{name}` is empty")),
            "act" if !model.knows_action(value) => {
                let actions = Action::ALL.map(Action::as_str).join(", ");
                let value = value.escape_debug();
                return Err(format!("`{value}` is not an action: use one of {actions}"));
            }
            "priority" if value.parse::<i64>().is_err() => {
                return Err(
                    "its `priority` is not an integer; the rule with the lowest wins".into()
                );
            }
            "eft" if !matches!(value.as_str(), "allow" | "deny") => {
                return Err("its `eft` is neither `allow` nor `deny`".into());
            }
            "eft" if value == "deny" && model.effect == Effect::AllowOverride => {
                return Err("the model's effect ignores rules that deny".into());
            }
            _ => {}
        }
    }
    Ok(())
}

/// Explains an invalid line that has a spreadsheet's other separators in place of commas.
fn wrong_separator(line: &str) -> Option<String> {
    let first_field = line.split(',').next()?.trim();
    let separators = if first_field.contains(';') || line.ends_with(';') {
        "semicolons"
    } else if first_field.contains('\t') {
        "tabs"
    } else {
        return None;
    };
    Some(format!("its fields are separated by {separators}: save the file with commas instead"))
}

/// Splits a line at its commas. White space around a field is dropped, and a field in quotes may contain commas.
fn fields(line: &str) -> Result<Vec<String>, String> {
    let mut fields = Vec::new();
    let mut rest = line;
    loop {
        let (field, following) = match rest.trim_start().strip_prefix('"') {
            Some(quoted) => {
                let (field, following) = quoted.split_once('"').ok_or("a quote isn't closed")?;
                let following = following.trim_start();
                if !following.is_empty() && !following.starts_with(',') {
                    return Err("there is something after a closing quote".into());
                }
                (field, following.strip_prefix(','))
            }
            None => match rest.split_once(',') {
                Some((field, following)) => (field.trim(), Some(following)),
                None => (rest.trim(), None),
            },
        };
        fields.push(field.to_owned());
        match following {
            Some(following) => rest = following,
            None => return Ok(fields),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::model::DEFAULT_MODEL;
    use super::*;

    const ROLES: &str = "[role_definition]\ng = _, _\n[matchers]";

    fn parse_with(model: &str, text: &str) -> Result<Policy, String> {
        let model = Model::parse(model).expect("a model");
        let policy = Policy::parse(text, Path::new("policy.csv"), &model);
        policy.map_err(|error| error.to_string())
    }

    fn parse(text: &str) -> Result<Policy, String> {
        parse_with(DEFAULT_MODEL, text)
    }

    #[test]
    fn the_policy_of_the_original_is_read() {
        let policy = parse("p, root, *, produce\np, root, *, consume\n").expect("a policy");
        let (fields, rule) = &policy.rules[1];
        assert_eq!(fields, &["root", "*", "consume"]);
        assert_eq!(rule.to_string(), "policy.csv:2: p, root, *, consume");
    }

    #[test]
    fn comments_blank_lines_and_duplicates_are_skipped() {
        let text = "# who\n\n  p,root ,\"a, b\",produce\r\n\tp, root, \"a, b\", produce";
        let policy = parse(text).expect("a policy");
        assert_eq!(policy.rules.len(), 1);
        assert_eq!(policy.rules[0].0, ["root", "a, b", "produce"]);
        assert_eq!(policy.rules[0].1.line, 3);
        assert!(parse("").expect("a policy").rules.is_empty());
    }

    #[test]
    fn a_line_that_makes_no_sense_is_named() {
        for (line, said) in [
            (
                "p, root, *, prodce",
                "`prodce` is not an action: use one of produce, consume, admin, metrics, describe",
            ),
            ("p, root, *, *", "`*` is not an action"),
            ("p, root, *, produce # all", "is not an action"),
            ("p, root, *", "has 2 fields after the `p`"),
            ("p, root, *, produce, allow", "has 4 fields"),
            ("p, root, *, produce,,x", "has 5 fields"),
            ("p, , *, produce", "its `sub` is empty"),
            ("p", "has 0 fields"),
            ("p2, root, *, produce", "a rule starts with `p`, not `p2`"),
            ("root, *, produce", "a rule starts with `p`, not `root`"),
            ("g, root, admins", "the model has no roles"),
            ("p, \"root, *, produce", "a quote isn't closed"),
            ("p, \"root\"x, *, produce", "something after a closing quote"),
        ] {
            let rejected = parse(&format!("p, a, *, produce\n{line}\n")).expect_err(line);
            assert!(
                rejected.starts_with("policy.csv:2: ") && rejected.contains(said),
                "{rejected}"
            );
        }
    }

    #[test]
    fn rules_with_priorities_are_in_their_order() {
        let model = DEFAULT_MODEL.replace("p = sub, obj, act", "p = priority, sub, obj, act");
        let text =
            "p, 10, a, x, produce\np, 9, b, x, produce\np, -1, c, x, produce\np, 9, d, x, produce";
        let policy = parse_with(&model, text).expect("a policy");
        let lines: Vec<usize> = policy.rules.iter().map(|(_, rule)| rule.line).collect();
        assert_eq!(lines, [3, 2, 4, 1]);
        for bad in ["high", "1.5", "99999999999999999999"] {
            let rejected = parse_with(&model, &format!("p, {bad}, a, x, produce")).expect_err(bad);
            assert!(rejected.contains("`priority` is not an integer"), "{rejected}");
        }
    }

    #[test]
    fn roles_and_effects_are_read_if_the_model_has_them() {
        let model = DEFAULT_MODEL.replace("[matchers]", ROLES);
        let policy = parse_with(&model, "p, admins, *, admin\ng, root, admins").expect("a policy");
        assert_eq!(policy.roles, [["root", "admins"]]);
        assert!(parse_with(&model, "g, root").expect_err("rejected").contains("g, subject, role"));
        let model = DEFAULT_MODEL.replace("p = sub, obj, act", "p = sub, obj, act, eft");
        assert!(parse_with(&model, "p, root, *, admin, allow").is_ok());
        // The effect would ignore the rule, and nobody would notice.
        let rejected = parse_with(&model, "p, root, *, admin, deny").expect_err("rejected");
        assert!(rejected.contains("ignores rules"), "{rejected}");
        let both = "some(where (p.eft == allow)) && !some(where (p.eft == deny))";
        let model = model.replace("some(where (p.eft == allow))", both);
        assert!(parse_with(&model, "p, root, *, admin, deny").is_ok());
        assert!(
            parse_with(&model, "p, root, *, admin, dny").expect_err("rejected").contains("eft")
        );
    }
}
