//! A stored ACL rule, which Kafka calls an ACL binding.

use std::fmt;
use std::net::IpAddr;

/// The name of the only resource of the type `Cluster`.
pub(crate) const CLUSTER_NAME: &str = "kafka-cluster";

/// As a literal name it stands for all resources of a type, and as a host for all clients.
pub(crate) const WILDCARD: &str = "*";

/// What a rule counts towards the size limit, without its text.
const BYTES_PER_RULE: usize = 16;

kafka_enum! {
    /// The kind of resource that a rule is about.
    ResourceType {
        Topic = 2 "TOPIC",
        Group = 3 "GROUP",
        Cluster = 4 "CLUSTER",
        TransactionalId = 5 "TRANSACTIONAL_ID",
        DelegationToken = 6 "DELEGATION_TOKEN",
        User = 7 "USER",
    }
}

kafka_enum! {
    /// Whether a rule has the whole name of a resource, or its beginning.
    PatternType {
        Literal = 3 "LITERAL",
        Prefixed = 4 "PREFIXED",
    }
}

kafka_enum! {
    /// What a rule allows or denies.
    Operation {
        All = 2 "ALL",
        Read = 3 "READ",
        Write = 4 "WRITE",
        Create = 5 "CREATE",
        Delete = 6 "DELETE",
        Alter = 7 "ALTER",
        Describe = 8 "DESCRIBE",
        ClusterAction = 9 "CLUSTER_ACTION",
        DescribeConfigs = 10 "DESCRIBE_CONFIGS",
        AlterConfigs = 11 "ALTER_CONFIGS",
        IdempotentWrite = 12 "IDEMPOTENT_WRITE",
        CreateTokens = 13 "CREATE_TOKENS",
        DescribeTokens = 14 "DESCRIBE_TOKENS",
        TwoPhaseCommit = 15 "TWO_PHASE_COMMIT",
    }
}

kafka_enum! {
    /// Whether a rule allows or denies.
    Permission {
        Deny = 2 "DENY",
        Allow = 3 "ALLOW",
    }
}

/// A rule, as it was given. Lookups and the catalog's format rely on the order of the fields.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct AclRule {
    pub(crate) resource: ResourceType,
    pub(crate) pattern: PatternType,
    pub(crate) name: String,
    /// A type and a name, such as `User:alice`.
    pub(crate) principal: String,
    /// `*`, or an IP address.
    pub(crate) host: String,
    pub(crate) operation: Operation,
    pub(crate) permission: Permission,
}

impl AclRule {
    /// A value that sorts before all rules with these fields, and after all rules with lower ones.
    pub(super) fn lowest(
        resource: ResourceType,
        pattern: PatternType,
        name: &str,
        principal: &str,
    ) -> AclRule {
        AclRule {
            resource,
            pattern,
            name: name.to_owned(),
            principal: principal.to_owned(),
            host: String::new(),
            operation: Operation::All,
            permission: Permission::Deny,
        }
    }

    /// Whether two rules have the same resource type, pattern type and name.
    pub(crate) fn has_pattern_of(&self, other: &AclRule) -> bool {
        self.resource == other.resource && self.pattern == other.pattern && self.name == other.name
    }

    /// Rejects what Kafka rejects, and a host that could never match. Such a deny would protect nothing.
    pub(crate) fn validate(&self) -> Result<(), String> {
        if self.name.is_empty() {
            return Err("the resource name is empty: use `*` for all resources".to_owned());
        }
        if self.resource == ResourceType::Cluster && self.name != CLUSTER_NAME {
            return Err(format!("the only valid name for the CLUSTER resource is {CLUSTER_NAME}"));
        }
        if !self.principal.contains(':') {
            return Err(format!(
                "the principal {:?} has no colon after its type: write it as in `User:alice`",
                self.principal
            ));
        }
        if self.host != WILDCARD && self.host.parse::<IpAddr>().is_err() {
            return Err(format!(
                "the host {:?} would never match: use `*` or one IP address",
                self.host
            ));
        }
        Ok(())
    }

    /// Whether the rule applies to a client with this address. An IPv4 address equals its form in IPv6.
    pub(crate) fn matches_host(&self, client: IpAddr) -> bool {
        self.host == WILDCARD
            || self
                .host
                .parse::<IpAddr>()
                .is_ok_and(|it| it.to_canonical() == client.to_canonical())
    }

    pub(super) fn n_bytes(&self) -> usize {
        BYTES_PER_RULE + self.name.len() + self.principal.len() + self.host.len()
    }
}

impl fmt::Display for AclRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} {} on {} {} {} for {} from {}",
            self.permission.name(),
            self.operation.name(),
            self.resource.name(),
            self.pattern.name(),
            self.name,
            self.principal,
            self.host
        )
    }
}
