//! Selects the rules to list or to delete, as Kafka's `AclBindingFilter` does.

use super::rule::{AclRule, Operation, PatternType, Permission, ResourceType, WILDCARD};

kafka_enum! {
    /// The pattern types that a filter selects. `Match` selects all rules that apply to the resource of its name.
    PatternFilter {
        Any = 1 "ANY",
        Match = 2 "MATCH",
        Literal = 3 "LITERAL",
        Prefixed = 4 "PREFIXED",
    }
}

/// A field that is `None` selects all rules. Texts are compared exactly, so `User:*` selects only that principal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AclFilter {
    pub(crate) resource: Option<ResourceType>,
    pub(crate) pattern: PatternFilter,
    pub(crate) name: Option<String>,
    pub(crate) principal: Option<String>,
    pub(crate) host: Option<String>,
    pub(crate) operation: Option<Operation>,
    pub(crate) permission: Option<Permission>,
}

impl AclFilter {
    pub(super) fn matches(&self, rule: &AclRule) -> bool {
        self.resource.is_none_or(|resource| resource == rule.resource)
            && self.only_pattern().is_none_or(|pattern| pattern == rule.pattern)
            && self.name.as_deref().is_none_or(|name| self.matches_name(name, rule))
            && self.principal.as_ref().is_none_or(|principal| *principal == rule.principal)
            && self.host.as_ref().is_none_or(|host| *host == rule.host)
            && self.operation.is_none_or(|operation| operation == rule.operation)
            && self.permission.is_none_or(|permission| permission == rule.permission)
    }

    fn matches_name(&self, name: &str, rule: &AclRule) -> bool {
        match (self.pattern, rule.pattern) {
            (PatternFilter::Match, PatternType::Literal) => {
                rule.name == name || rule.name == WILDCARD
            }
            (PatternFilter::Match, PatternType::Prefixed) => name.starts_with(&rule.name),
            _ => rule.name == name,
        }
    }

    /// The pattern type, if the filter selects only one.
    pub(super) fn only_pattern(&self) -> Option<PatternType> {
        PatternType::from_number(self.pattern.number())
    }
}
