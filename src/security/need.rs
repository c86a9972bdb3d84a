//! The needs of requests: every check of a permission names one, whatever the protocol.

use std::borrow::Cow;

use super::acl::{Action, object_of};
use crate::log::LogName;

/// What a permission is for.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Resource<'a> {
    Log(&'a LogName),
    Group(&'a str),
    TransactionalId(&'a str),
    Cluster,
}

impl<'a> Resource<'a> {
    /// The resource's name in the policy file, in which the default log has `default_object`.
    pub(super) fn object(self, default_object: &'a str) -> Cow<'a, str> {
        match self {
            Resource::Log(log) => object_of(log.as_str(), default_object).into(),
            Resource::Group(name) => format!("group:{name}").into(),
            Resource::TransactionalId(id) => format!("transaction:{id}").into(),
            Resource::Cluster => "*".into(),
        }
    }
}

/// What a request wants to do with a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Need {
    // On a log or its topic.
    Append,
    /// Read, search and decode records, or change a group's offsets in the topic.
    Read,
    /// Subscribe to the topic as a member of a group.
    Subscribe,
    /// Learn that the topic exists, and what partitions it has.
    SeeTopic,
    /// See where its logs begin and end, and where a group is in them.
    SeeOffsets,
    /// See its size among those of all partitions of a node.
    SeeSize,
    SeeProducers,
    SeeSettings,
    CreateTopic,
    CreateByProducing,
    DeleteTopic,
    Truncate,
    Grow,
    Configure,
    /// Send a request that grows or configures the topic, and get its description in return.
    ChangeTopic,
    Reassign,
    ReadSchemas,
    /// Delete schemas, or change their settings.
    ManageSchemas,

    // On a group.
    /// Join or leave it, remove its members, or set its offsets.
    UseGroup,
    SeeGroup,
    /// Find it in the list of all groups.
    ListGroup,
    /// Delete it, or some of its offsets.
    DeleteGroup,

    // On a transactional id.
    UseTransaction,
    /// Find its coordinator.
    FindTransaction,
    SeeTransaction,

    // On the cluster.
    /// List the stored rules and users.
    ListAccess,
    /// Change the stored rules and users.
    ChangeAccess,
    ListQuotas,
    /// No request needs these two, but tools are shown them among the caller's operations.
    ConfigureBrokers,
    ActAsBroker,

    /// Something that Kafka has no operation for, such as cursors, holds, metrics, backups and membership. Only this
    /// action in the policy file allows it.
    InFile(Action),
}

impl Need {
    /// The action that a denial asks for.
    pub(crate) const fn action(self) -> Action {
        match self {
            Need::Append
            | Need::CreateByProducing
            | Need::UseTransaction
            | Need::FindTransaction
            | Need::SeeTransaction => Action::Produce,
            Need::Read
            | Need::Subscribe
            | Need::SeeTopic
            | Need::SeeOffsets
            | Need::SeeSize
            | Need::SeeProducers
            | Need::SeeSettings
            | Need::ReadSchemas
            | Need::UseGroup
            | Need::SeeGroup
            | Need::ListGroup
            | Need::DeleteGroup => Action::Consume,
            Need::CreateTopic
            | Need::DeleteTopic
            | Need::Truncate
            | Need::Grow
            | Need::Configure
            | Need::ChangeTopic
            | Need::Reassign
            | Need::ManageSchemas
            | Need::ListAccess
            | Need::ChangeAccess
            | Need::ListQuotas
            | Need::ConfigureBrokers
            | Need::ActAsBroker => Action::Admin,
            Need::InFile(action) => action,
        }
    }

    /// The actions of the policy file that meet this need. Any one of them is enough.
    pub(super) fn actions(self) -> impl Iterator<Item = Action> {
        use Action::{Admin, Describe, Produce};
        let others: &[Action] = match self {
            Need::SeeTopic | Need::SeeSize => &[Produce, Admin, Describe],
            Need::SeeOffsets | Need::SeeGroup | Need::ListGroup => &[Describe],
            Need::SeeProducers | Need::SeeSettings => &[Produce, Admin],
            Need::ReadSchemas => &[Produce],
            Need::SeeTransaction => &[Admin],
            _ => &[],
        };
        std::iter::once(self.action()).chain(others.iter().copied())
    }
}
