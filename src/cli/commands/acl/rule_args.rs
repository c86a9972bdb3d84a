//! The flags that describe rules, and the rules that `kafka-acls.sh` makes of them.
//!
//! None has a variable, because a forgotten one would silently allow something else.

use std::collections::BTreeSet;

use clap::Args;

use super::rule_line::check;
use crate::cli::reporting::failure::Failure;
use crate::log::access::{
    AccessChange, AclRule, CLUSTER_NAME, Operation, PatternType, Permission, ResourceType, WILDCARD,
};

#[derive(Args, Clone, Debug)]
pub(super) struct RuleArgs {
    /// Whom the rules are for: a name such as alice, a principal such as User:CN=alice,O=Shop, or '*' for everybody
    // There is only one, or the second name in `--topic a b` would become a principal.
    #[arg(value_name = "PRINCIPAL", value_parser = principal)]
    principal: String,

    /// Write, Describe and Create on each --topic, and Write and Describe on each --transactional-id
    #[arg(long, requires = "topic", conflicts_with_all = ["operation", "deny"])]
    producer: bool,

    /// Read and Describe on each --topic, and Read on each --group
    #[arg(long, requires_all = ["topic", "group"], conflicts_with_all = ["operation", "deny"])]
    consumer: bool,

    /// Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs or another of Kafka's operations;
    /// repeatable [default: All]
    #[arg(long, value_name = "NAME", value_parser = operation)]
    operation: Vec<Operation>,

    /// A topic, or '*' for all; repeatable
    #[arg(short, long, value_name = "NAME")]
    topic: Vec<String>,

    /// A consumer group, or '*' for all; repeatable
    #[arg(long, value_name = "NAME")]
    group: Vec<String>,

    /// A transactional id, or '*' for all; repeatable
    #[arg(long, value_name = "ID")]
    transactional_id: Vec<String>,

    /// The cluster itself. Alter on it lets a user manage all users and rules
    #[arg(long)]
    cluster: bool,

    /// Take the names as prefixes
    #[arg(long)]
    prefixed: bool,

    /// As in kafka-acls.sh: `prefixed` is the same as --prefixed [default: literal]
    #[arg(long, value_name = "TYPE", value_parser = pattern_type, conflicts_with = "prefixed")]
    resource_pattern_type: Option<PatternType>,

    /// Only for connections from this IP address; repeatable [default: all addresses]
    #[arg(long, value_name = "IP")]
    host: Vec<String>,

    /// Deny the operations, whatever other stored rules allow
    #[arg(long)]
    deny: bool,
}

impl RuleArgs {
    /// The rules that the flags stand for. There is at least one.
    pub(super) fn rules(&self) -> Result<Vec<AclRule>, Failure> {
        if self.consumer && !self.producer && (self.cluster || !self.transactional_id.is_empty()) {
            let message = "--consumer alone makes no rule for --cluster or --transactional-id";
            return Err(Failure::usage(message).hint("leave that flag out, or add --producer"));
        }

        let mut rules = BTreeSet::new();
        let mut unused = Vec::new();
        let cluster = Vec::from_iter(self.cluster.then(|| CLUSTER_NAME.to_owned()));
        for (flag, resource, names) in [
            ("--topic", ResourceType::Topic, &self.topic),
            ("--group", ResourceType::Group, &self.group),
            ("--transactional-id", ResourceType::TransactionalId, &self.transactional_id),
            ("--cluster", ResourceType::Cluster, &cluster),
        ] {
            for name in names {
                let operations = self.operations_on(resource, flag)?;
                if operations.is_empty() {
                    unused.push(flag);
                }
                for operation in operations {
                    self.insert_rules(resource, name, operation, &mut rules);
                }
            }
        }

        if rules.is_empty() {
            let hint =
                "add --topic, --group or --transactional-id, or --cluster without --prefixed";
            return Err(Failure::usage("no resource is named for the rules").hint(hint));
        }
        unused.dedup();
        for flag in unused {
            tracing::warn!(
                "as in kafka-acls.sh, {flag} has no effect beside the other flags: it needs a command of its own"
            );
        }
        let rules = Vec::from_iter(rules);
        rules.iter().try_for_each(check).map_err(Failure::usage)?;
        AccessChange::AddRules(rules.clone()).check_size().map_err(Failure::usage)?;
        Ok(rules)
    }

    /// The operations that the flags name for a type of resource. `flag` is the one for that type.
    fn operations_on(&self, resource: ResourceType, flag: &str) -> Result<Vec<Operation>, Failure> {
        use Operation::{All, Create, Describe, Read, Write};

        if self.producer || self.consumer {
            let (of_producer, of_consumer): (&[Operation], &[Operation]) = match resource {
                ResourceType::Topic => (&[Write, Describe, Create], &[Read, Describe]),
                ResourceType::Group => (&[], &[Read]),
                ResourceType::TransactionalId => (&[Write, Describe], &[]),
                _ => (&[], &[]),
            };
            let of_producer = if self.producer { of_producer } else { &[] };
            let of_consumer = if self.consumer { of_consumer } else { &[] };
            return Ok([of_producer, of_consumer].concat());
        }
        if resource == ResourceType::Cluster && self.pattern() == PatternType::Prefixed {
            return Ok(Vec::new());
        }

        let known = operations_of(resource);
        if let Some(other) = self.operation.iter().find(|it| **it != All && !known.contains(it)) {
            let message = format!("the operation {} doesn't exist for {flag}", other.name());
            return Err(Failure::usage(message).hint(format!("use ALL, {}", names(known))));
        }
        Ok(if self.operation.is_empty() { vec![All] } else { self.operation.clone() })
    }

    /// Inserts a rule for each host.
    fn insert_rules(
        &self,
        resource: ResourceType,
        name: &str,
        operation: Operation,
        rules: &mut BTreeSet<AclRule>,
    ) {
        let all_hosts = [WILDCARD.to_owned()];
        let hosts = if self.host.is_empty() { &all_hosts[..] } else { &self.host[..] };
        // Kafka's script trims every value except a transactional id.
        let name = if resource == ResourceType::TransactionalId { name } else { name.trim() };
        rules.extend(hosts.iter().map(|host| AclRule {
            resource,
            pattern: self.pattern(),
            name: name.to_owned(),
            principal: self.principal.clone(),
            host: host.trim().to_owned(),
            operation,
            permission: if self.deny { Permission::Deny } else { Permission::Allow },
        }));
    }

    fn pattern(&self) -> PatternType {
        let of_switch = if self.prefixed { PatternType::Prefixed } else { PatternType::Literal };
        self.resource_pattern_type.unwrap_or(of_switch)
    }
}

/// The operations that Kafka has for a type of resource, beside `All`.
const fn operations_of(resource: ResourceType) -> &'static [Operation] {
    use Operation::{
        Alter, AlterConfigs, ClusterAction, Create, Delete, Describe, DescribeConfigs,
        IdempotentWrite, Read, TwoPhaseCommit, Write,
    };

    match resource {
        ResourceType::Topic => {
            &[Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs]
        }
        ResourceType::Group => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
        ResourceType::TransactionalId => &[Write, Describe, TwoPhaseCommit],
        ResourceType::Cluster => &[
            Create,
            Alter,
            Describe,
            ClusterAction,
            DescribeConfigs,
            AlterConfigs,
            IdempotentWrite,
        ],
        ResourceType::DelegationToken | ResourceType::User => &[],
    }
}

fn names(operations: &[Operation]) -> String {
    Vec::from_iter(operations.iter().map(|operation| operation.name())).join(", ")
}

/// Takes `DescribeConfigs` as Kafka's script does, and `DESCRIBE_CONFIGS` as its listings print it.
fn operation(word: &str) -> Result<Operation, String> {
    let plain = |name: &str| name.trim().replace(['_', '-'], "").to_ascii_uppercase();
    let found = Operation::ALL.iter().find(|it| plain(it.name()) == plain(word));
    found.copied().ok_or_else(|| format!("`{word}` is not one of {}", names(Operation::ALL)))
}

fn pattern_type(word: &str) -> Result<PatternType, String> {
    let found = PatternType::from_name(&word.to_ascii_uppercase());
    found.ok_or_else(|| format!("`{word}` is not one of literal, prefixed"))
}

/// A word without a colon is a user's name. Any other is a whole principal.
pub(super) fn principal(word: &str) -> Result<String, String> {
    let word = word.trim();
    let (kind, name) = word.split_once(':').unwrap_or(("User", word));
    if kind.is_empty() || name.is_empty() {
        return Err("write a name such as alice, or a principal such as User:alice".to_owned());
    }
    Ok(format!("{kind}:{name}"))
}
