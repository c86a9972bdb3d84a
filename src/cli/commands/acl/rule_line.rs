//! A stored rule as a line of JSON, with the names that Kafka's tools print.

use serde::{Deserialize, Serialize};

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
    /// Returns `None` if a number has no known name.
    pub(super) fn of(rule: &AclBinding) -> Option<RuleLine> {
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

    pub(super) fn is_deny(&self) -> bool {
        self.permission == Permission::Deny.name()
    }

    /// Returns the rule of a line, or why it is invalid.
    pub(super) fn parse(text: &str) -> Result<AclRule, String> {
        let line: RuleLine = serde_json::from_str(text).map_err(|error| {
            // The parser sees only this line, so its number for it is wrong.
            error.to_string().replace(" at line 1 column ", " at column ")
        })?;
        // Kafka's protocol would cut a longer one, and a cut prefix covers more.
        if [&line.name, &line.principal].iter().any(|text| text.len() > i16::MAX as usize) {
            return Err(format!("a name or a principal has more than {} bytes", i16::MAX));
        }
        let rule = AclRule {
            resource: named(&line.resource_type, ResourceType::ALL, ResourceType::name)?,
            pattern: named(&line.pattern_type, PatternType::ALL, PatternType::name)?,
            operation: named(&line.operation, Operation::ALL, Operation::name)?,
            permission: named(&line.permission, Permission::ALL, Permission::name)?,
            name: line.name,
            principal: line.principal,
            host: line.host,
        };
        rule.validate().map(|()| rule)
    }
}

fn named<T: Copy>(word: &str, all: &[T], name: fn(T) -> &'static str) -> Result<T, String> {
    all.iter().copied().find(|it| name(*it) == word).ok_or_else(|| {
        let names = Vec::from_iter(all.iter().copied().map(name));
        format!("`{word}` is not one of {}", names.join(", "))
    })
}
