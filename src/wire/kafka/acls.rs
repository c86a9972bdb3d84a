//! ACL rules and filters as Kafka's messages have them: with numbers that may stand for nothing.

use super::reader::{Decoded, Reader};
use super::writer::Writer;
use crate::log::access::{
    AclFilter, AclRule, Operation, PatternFilter, PatternType, Permission, ResourceType, WILDCARD,
};

/// The number with which a filter selects all resource types, operations or permissions.
pub(super) const ANY: i8 = 1;

/// A rule that hasn't been validated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AclBinding {
    pub(crate) resource: i8,
    pub(crate) name: String,
    pub(crate) pattern: i8,
    pub(crate) principal: String,
    pub(crate) host: String,
    pub(crate) operation: i8,
    pub(crate) permission: i8,
}

impl AclBinding {
    pub(super) fn decode(r: &mut Reader) -> Decoded<AclBinding> {
        Ok(AclBinding {
            resource: r.i8()?,
            name: r.string()?,
            pattern: pattern(r)?,
            principal: r.string()?,
            host: r.string()?,
            operation: r.i8()?,
            permission: r.i8()?,
        })
    }

    /// Whether the rule is about this topic: by its name, by a prefix, or by the wildcard.
    pub(crate) fn covers_topic(&self, topic: &str) -> bool {
        let is_named = match PatternType::from_number(self.pattern) {
            Some(PatternType::Literal) => self.name == topic || self.name == WILDCARD,
            Some(PatternType::Prefixed) => topic.starts_with(&self.name),
            None => false,
        };
        is_named && self.resource == ResourceType::Topic.number()
    }

    /// Returns the rule, or why it is invalid.
    pub(crate) fn to_rule(&self) -> Result<AclRule, String> {
        let rule = AclRule {
            resource: known("resource type", self.resource, ResourceType::from_number)?,
            pattern: known("pattern type", self.pattern, PatternType::from_number)?,
            name: self.name.clone(),
            principal: self.principal.clone(),
            host: self.host.clone(),
            operation: known("operation", self.operation, Operation::from_number)?,
            permission: known("permission type", self.permission, Permission::from_number)?,
        };
        rule.validate().map(|()| rule)
    }
}

impl From<&AclRule> for AclBinding {
    fn from(rule: &AclRule) -> AclBinding {
        AclBinding {
            resource: rule.resource.number(),
            name: rule.name.clone(),
            pattern: rule.pattern.number(),
            principal: rule.principal.clone(),
            host: rule.host.clone(),
            operation: rule.operation.number(),
            permission: rule.permission.number(),
        }
    }
}

/// A filter that hasn't been validated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AclBindingFilter {
    resource: i8,
    name: Option<String>,
    pattern: i8,
    principal: Option<String>,
    host: Option<String>,
    operation: i8,
    permission: i8,
}

impl AclBindingFilter {
    pub(super) fn decode(r: &mut Reader) -> Decoded<AclBindingFilter> {
        Ok(AclBindingFilter {
            resource: r.i8()?,
            name: r.nullable_string()?,
            pattern: pattern(r)?,
            principal: r.nullable_string()?,
            host: r.nullable_string()?,
            operation: r.i8()?,
            permission: r.i8()?,
        })
    }

    /// Returns the filter, or why it is invalid.
    pub(crate) fn to_filter(&self) -> Result<AclFilter, String> {
        Ok(AclFilter {
            resource: known_or_any("resource type", self.resource, ResourceType::from_number)?,
            pattern: known("pattern type", self.pattern, PatternFilter::from_number)?,
            name: self.name.clone(),
            principal: self.principal.clone(),
            host: self.host.clone(),
            operation: known_or_any("operation", self.operation, Operation::from_number)?,
            permission: known_or_any("permission type", self.permission, Permission::from_number)?,
        })
    }
}

/// Reads a pattern type. Version 0 has only literal names.
pub(super) fn pattern(r: &mut Reader) -> Decoded<i8> {
    if r.version >= 1 { r.i8() } else { Ok(PatternType::Literal.number()) }
}

fn known<T>(field: &str, number: i8, from_number: fn(i8) -> Option<T>) -> Result<T, String> {
    from_number(number).ok_or_else(|| format!("the {field} {number} is invalid here"))
}

fn known_or_any<T>(
    field: &str,
    number: i8,
    from_number: fn(i8) -> Option<T>,
) -> Result<Option<T>, String> {
    if number == ANY { Ok(None) } else { known(field, number, from_number).map(Some) }
}

impl Writer {
    /// Writes the fields of a rule that say which resources it is about.
    pub(crate) fn acl_pattern(&mut self, rule: &AclRule) -> &mut Writer {
        self.i8(rule.resource.number()).string(&rule.name);
        self.since(1, |out| out.i8(rule.pattern.number()))
    }

    /// Writes the other fields of a rule.
    pub(crate) fn acl_entry(&mut self, rule: &AclRule) -> &mut Writer {
        self.string(&rule.principal).string(&rule.host);
        self.i8(rule.operation.number()).i8(rule.permission.number())
    }
}
