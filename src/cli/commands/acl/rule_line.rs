//! A stored rule as a line of JSON or of a table, with the names that Kafka's tools print.

use std::io::{self, Write};

use serde::{Deserialize, Serialize};

use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{print_json, print_table};
use crate::error::StableCode;
use crate::log::access::{AclRule, Operation, PatternType, Permission, ResourceType};
use crate::wire::kafka::acls::AclBinding;

/// Every field is required, and no other is allowed, because a guess could allow more than the author has meant.
#[derive(Debug, Deserialize, Serialize, PartialEq, Eq, PartialOrd, Ord)]
#[serde(deny_unknown_fields)]
pub(super) struct RuleLine {
    permission: String,
    principal: String,
    operation: String,
    resource_type: String,
    pattern_type: String,
    name: String,
    host: String,
}

impl RuleLine {
    /// The lines of these rules. With the deny rules first, a list that is cut short allows nothing that the whole one
    /// denies.
    pub(super) fn sorted(rules: &[AclBinding]) -> Result<Vec<RuleLine>, Failure> {
        let mut lines = Vec::new();
        for rule in rules {
            lines.push(RuleLine::of(rule).ok_or_else(|| {
                let message = format!("the server has a kind of rule that proglog lacks: {rule:?}");
                Failure::new(StableCode::KafkaProtocol, message)
            })?);
        }
        lines.sort_by(|one, other| (!one.is_deny(), one).cmp(&(!other.is_deny(), other)));
        Ok(lines)
    }

    /// Returns `None` if a number has no known name.
    fn of(rule: &AclBinding) -> Option<RuleLine> {
        Some(RuleLine {
            permission: Permission::from_number(rule.permission)?.name().to_owned(),
            principal: rule.principal.clone(),
            operation: Operation::from_number(rule.operation)?.name().to_owned(),
            resource_type: ResourceType::from_number(rule.resource)?.name().to_owned(),
            pattern_type: PatternType::from_number(rule.pattern)?.name().to_owned(),
            name: rule.name.clone(),
            host: rule.host.clone(),
        })
    }

    fn is_deny(&self) -> bool {
        self.permission == Permission::Deny.name()
    }

    /// Returns the rule of a line, or why it is invalid.
    pub(super) fn parse(text: &str) -> Result<AclRule, String> {
        let line: RuleLine = serde_json::from_str(text).map_err(|error| {
            // The parser sees only this line, so its number for it is wrong.
            error.to_string().replace(" at line 1 column ", " at column ")
        })?;
        let rule = AclRule {
            resource: named(&line.resource_type, ResourceType::ALL, ResourceType::name)?,
            pattern: named(&line.pattern_type, PatternType::ALL, PatternType::name)?,
            operation: named(&line.operation, Operation::ALL, Operation::name)?,
            permission: named(&line.permission, Permission::ALL, Permission::name)?,
            name: line.name,
            principal: line.principal,
            host: line.host,
        };
        check(&rule).map(|()| rule)
    }
}

/// Checks a rule that is to be sent to a server.
pub(super) fn check(rule: &AclRule) -> Result<(), String> {
    // Kafka's protocol would cut a longer one, and a cut prefix covers more.
    if [&rule.name, &rule.principal].iter().any(|text| text.len() > i16::MAX as usize) {
        return Err(format!("a name or a principal has more than {} bytes", i16::MAX));
    }
    rule.validate()
}

/// Prints rules as a table, or as the lines that `acl import` reads.
pub(super) fn print(
    lines: Vec<RuleLine>,
    context: &Context,
    out: &mut impl Write,
) -> io::Result<()> {
    if context.is_json() || lines.is_empty() {
        return lines.iter().try_for_each(|line| print_json(out, line));
    }
    let rows = lines.into_iter().map(|line| {
        [
            line.permission,
            line.principal,
            line.operation,
            line.resource_type,
            line.pattern_type,
            line.name,
            line.host,
        ]
    });
    let headings = ["PERMISSION", "PRINCIPAL", "OPERATION", "RESOURCE", "PATTERN", "NAME", "HOST"];
    print_table(out, headings, rows)
}

fn named<T: Copy>(word: &str, all: &[T], name: fn(T) -> &'static str) -> Result<T, String> {
    all.iter().copied().find(|it| name(*it) == word).ok_or_else(|| {
        let names = Vec::from_iter(all.iter().copied().map(name));
        format!("`{word}` is not one of {}", names.join(", "))
    })
}
