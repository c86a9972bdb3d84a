//! Kafka's operations: which of them meet a need, and which of them the stored rules allow a caller.
//!
//! Rules match as in Kafka's `StandardAuthorizer`: a deny rule wins, and without a rule nothing is allowed.

use std::sync::Arc;

use super::identity::Identity;
use super::need::{Need, Resource};
use super::subject::ANONYMOUS;
use super::syntax::users_file::check_user_name;
use crate::log::access::{
    AclRule, CLUSTER_NAME, Operation, Permission, ResourceType, StoredAccess, WILDCARD,
};

/// Kafka's name for clients without a login.
const KAFKA_ANONYMOUS: &str = "ANONYMOUS";

/// Operations that meet a need if all of them are allowed.
#[derive(Clone, Copy, Debug)]
pub(super) enum Operations {
    /// On the resource that the request names.
    Own(&'static [Operation]),
    Cluster(&'static [Operation]),
}

/// The ways in which stored rules can meet a need. There is none if only the policy file can.
pub(super) fn ways_to_meet(need: Need, on: Resource<'_>) -> &'static [Operations] {
    use Operation::{Alter, AlterConfigs, Create, Delete, Describe, DescribeConfigs, Read, Write};
    use Operations::{Cluster, Own};

    let is_further_partition = match on {
        Resource::Log(log) if log.is_default() => return &[],
        Resource::Log(log) => log.partition_number() > 0,
        _ => false,
    };
    match need {
        // This isn't Kafka's growth of a topic: a single log has its own settings, and may leave a hole.
        Need::CreateTopic | Need::DeleteTopic if is_further_partition => &[],

        Need::Append | Need::UseTransaction => &[Own(&[Write])],
        Need::Read | Need::SeeProducers | Need::UseGroup => &[Own(&[Read])],
        Need::Subscribe
        | Need::SeeTopic
        | Need::SeeOffsets
        | Need::SeeGroup
        | Need::FindTransaction
        | Need::SeeTransaction => &[Own(&[Describe])],
        Need::SeeSize | Need::ListGroup => &[Own(&[Describe]), Cluster(&[Describe])],
        Need::SeeSettings => &[Own(&[DescribeConfigs])],
        Need::CreateTopic | Need::CreateByProducing => &[Own(&[Create]), Cluster(&[Create])],
        Need::DeleteTopic => &[Own(&[Delete, Describe]), Cluster(&[Delete])],
        Need::Truncate | Need::DeleteGroup => &[Own(&[Delete])],
        Need::Grow => &[Own(&[Alter])],
        Need::Configure => &[Own(&[AlterConfigs])],
        Need::ChangeTopic => &[Own(&[Alter, Describe]), Own(&[AlterConfigs, Describe])],
        Need::ReadSchemas => &[Own(&[Read]), Own(&[Write])],
        Need::ManageSchemas => &[Own(&[Delete, AlterConfigs])],
        Need::ListAccess => &[Cluster(&[Describe])],
        Need::ChangeAccess | Need::Reassign => &[Cluster(&[Alter])],
        Need::ListQuotas => &[Cluster(&[DescribeConfigs])],
        Need::ConfigureBrokers => &[Cluster(&[AlterConfigs])],
        Need::ActAsBroker => &[Cluster(&[Operation::ClusterAction])],
        Need::InFile(_) => &[],
    }
}

impl Operations {
    pub(super) fn are_allowed(
        self,
        access: &Arc<StoredAccess>,
        identity: &Identity,
        on: Resource<'_>,
    ) -> bool {
        let (operations, on) = self.with_resource(on);
        operations.iter().all(|&operation| {
            let decide = || allow(&rules_of(access, identity, on), operation);
            let Resource::Log(log) = on else { return decide() };
            identity.verdicts.get_or_decide(access, log.topic(), operation, decide)
        })
    }

    /// A rule that denies the caller one of these operations, whatever other rules allow.
    pub(super) fn deny_rule<'a>(
        self,
        access: &'a StoredAccess,
        identity: &Identity,
        on: Resource<'_>,
    ) -> Option<&'a AclRule> {
        let (operations, on) = self.with_resource(on);
        rules_of(access, identity, on).into_iter().find(|rule| {
            let names_one =
                rule.operation == Operation::All || operations.contains(&rule.operation);
            rule.permission == Permission::Deny && names_one
        })
    }

    /// The operations, and the resource on which they are needed in a request for `own`.
    const fn with_resource(self, own: Resource<'_>) -> (&'static [Operation], Resource<'_>) {
        match self {
            Operations::Own(operations) => (operations, own),
            Operations::Cluster(operations) => (operations, Resource::Cluster),
        }
    }

    /// Names the operations for a denial. `object` describes the resource of the request.
    pub(super) fn describe(self, object: &str) -> String {
        let (operations, object) = match self {
            Operations::Own(operations) => (operations, object),
            Operations::Cluster(operations) => (operations, "the cluster"),
        };
        let names = Vec::from_iter(operations.iter().map(|operation| operation.name()));
        format!("{} on {object}", names.join(" and "))
    }
}

/// The rules for this caller, its host and this resource.
fn rules_of<'a>(
    access: &'a StoredAccess,
    identity: &Identity,
    on: Resource<'_>,
) -> Vec<&'a AclRule> {
    let (resource, name) = match on {
        Resource::Log(log) => (ResourceType::Topic, log.topic()),
        Resource::Group(name) => (ResourceType::Group, name),
        Resource::TransactionalId(id) => (ResourceType::TransactionalId, id),
        Resource::Cluster => (ResourceType::Cluster, CLUSTER_NAME),
    };
    let Some(subject) = identity.subject.name() else { return Vec::new() };
    let of_user = |user: &str| access.rules_for(&["User:", user].concat(), resource, name);
    let is_deny = |rule: &AclRule| rule.permission == Permission::Deny;

    let mut rules = of_user(subject);
    // What is allowed to such a principal is meant for a certificate, or for clients without a login.
    if is_certificate_name(subject) || subject == KAFKA_ANONYMOUS {
        rules.retain(|rule| is_deny(rule));
    }
    if subject == ANONYMOUS {
        rules.extend(of_user(KAFKA_ANONYMOUS));
    }
    if let Some(whole_name) = &identity.certificate_name {
        rules.extend(of_user(whole_name));
    }
    rules.extend(of_user(WILDCARD));

    rules.retain(|rule| match identity.host {
        Some(host) => rule.matches_host(host),
        None => rule.host == WILDCARD || is_deny(rule),
    });
    rules
}

/// Whether the name in a principal stands for a certificate's whole name. The padding of base64 doesn't make it one.
pub(crate) fn is_certificate_name(name: &str) -> bool {
    name.trim_end_matches('=').contains('=')
}

/// Checks the name of a user that is to be stored. Only stored rules apply to it, so one has to be able to name it.
pub(crate) fn check_stored_name(name: &str) -> Result<(), String> {
    check_user_name(name)?;
    if name.contains('=') || name == KAFKA_ANONYMOUS {
        return Err(format!(
            "a stored user's name can't contain `=` or be {KAFKA_ANONYMOUS}, because rules for such names allow only \
             certificates and clients without a login"
        ));
    }
    Ok(())
}

/// Whether these rules allow an operation. An allow rule may imply other operations, but a deny rule doesn't.
fn allow(rules: &[&AclRule], wanted: Operation) -> bool {
    use Operation::{All, Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write};

    let names_it = |rule: &AclRule| rule.operation == wanted || rule.operation == All;
    let implies_it = |rule: &AclRule| {
        matches!(
            (rule.operation, wanted),
            (Read | Write | Delete | Alter, Describe) | (AlterConfigs, DescribeConfigs)
        )
    };
    let denies = |rule: &&AclRule| rule.permission == Permission::Deny && names_it(rule);
    let allows = |rule: &&AclRule| {
        rule.permission == Permission::Allow && (names_it(rule) || implies_it(rule))
    };
    !rules.iter().any(denies) && rules.iter().any(allows)
}
