//! Warns of the rules and the settings of a Kafka cluster that won't have their old effect in proglog.

use std::collections::BTreeMap;

use crate::cli::reporting::context::Context;
use crate::client::kafka::{BrokerSettings, KafkaClient};
use crate::log::access::{AclRule, Operation, Permission, ResourceType};
use crate::security::is_certificate_name;
use crate::text::words::{counted, named_up_to};
use crate::wire::kafka::acls::AclBinding;

const OPEN_BY_DEFAULT: &str = "allow.everyone.if.no.acl.found";

/// The settings that give callers other names, each with the value that changes nothing. A listener may have its own.
const MAPPINGS: [(&str, &str); 4] = [
    ("ssl.principal.mapping.rules", "DEFAULT"),
    ("sasl.kerberos.principal.to.local.rules", "DEFAULT"),
    ("sasl.oauthbearer.sub.claim.name", "sub"),
    (
        "principal.builder.class",
        "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder",
    ),
];

/// Kafka's own authorizers, which decide by the rules alone.
const AUTHORIZERS: [&str; 3] = [
    "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "kafka.security.authorizer.AclAuthorizer",
    "kafka.security.auth.SimpleAclAuthorizer",
];

/// Names each deny rule that denies less here. Allow rules are only counted for each principal, since a missing right
/// shows at once.
pub(super) fn of_rules<'a>(rules: impl IntoIterator<Item = &'a AclRule>) {
    let mut n_allows = BTreeMap::new();
    for rule in rules {
        let Some(reason) = difference(rule) else { continue };
        if rule.permission == Permission::Deny {
            tracing::warn!(
                "in proglog, the deny rule `{rule}` won't deny what it does in Kafka: {reason}"
            );
        } else {
            *n_allows.entry((&rule.principal, reason)).or_insert(0_u64) += 1;
        }
    }
    for ((principal, reason), n_rules) in n_allows {
        let n_rules = counted(n_rules, "rule");
        tracing::warn!(
            "in proglog, {n_rules} for {principal} won't allow what Kafka does: {reason}"
        );
    }
}

/// Why a rule's principal stands for no caller here, if it doesn't.
pub(super) fn covers_nobody(rule: &AclRule) -> Option<String> {
    let Some(name) = rule.principal.strip_prefix("User:") else {
        let principal = &rule.principal;
        return Some(format!(
            "it covers nobody, because a caller of that name is `User:{principal}`"
        ));
    };
    if is_certificate_name(name) && !name.split([',', '+']).any(|part| part.starts_with("CN=")) {
        let reason = "a name with `=` stands for the whole name of a certificate, and that always has a `CN=`";
        return Some(reason.to_owned());
    }
    None
}

/// Why a rule has another effect here than in Kafka, if it has.
fn difference(rule: &AclRule) -> Option<String> {
    use Operation::{
        AlterConfigs, ClusterAction, DescribeConfigs, IdempotentWrite, TwoPhaseCommit,
    };
    use ResourceType::{Cluster, DelegationToken, Group, Topic, User};

    if let Some(reason) = covers_nobody(rule) {
        return Some(reason);
    }

    let is_deny = rule.permission == Permission::Deny;
    let reason = match (rule.resource, rule.operation) {
        (DelegationToken | User, _) => "there are no delegation tokens",
        (_, ClusterAction | TwoPhaseCommit) | (Group, DescribeConfigs | AlterConfigs) => {
            let operation = rule.operation.name();
            return Some(format!("no request needs {operation} on a {}", rule.resource.name()));
        }
        (Cluster, AlterConfigs) if !is_deny => "no request changes the settings of a broker",
        (Cluster, IdempotentWrite) if is_deny => {
            "whoever may write to a topic may do so idempotently"
        }
        (Cluster, DescribeConfigs) if is_deny => {
            "whoever has logged in sees the settings of a broker"
        }
        (Topic, DescribeConfigs) if is_deny => {
            "over HTTP and gRPC, whoever may describe a topic sees its settings"
        }
        _ => return None,
    };
    Some(reason.to_owned())
}

/// Names the settings by which Kafka allows more than its rules say, or gives its callers other names.
pub(super) fn of_brokers(client: &KafkaClient, rules: &[AclBinding], context: &Context) {
    let settings = match client.broker_settings() {
        Ok(Some(settings)) => settings,
        Ok(None) => return,
        Err(error) => {
            tracing::warn!(
                "Kafka's settings can't be read: {error}. Check yourself whether it has {OPEN_BY_DEFAULT}, \
                 super.users or rules that map principals, since those don't come along"
            );
            return;
        }
    };

    // Kafka lists this setting only if it is set, and usually hides its value.
    let is_false = |value: &String| value.trim().eq_ignore_ascii_case("false");
    if settings.get(OPEN_BY_DEFAULT).is_some_and(|value| !value.as_ref().is_some_and(is_false)) {
        tracing::warn!(
            "Kafka sets {OPEN_BY_DEFAULT}. If that is true, every client may use the topics, groups and \
             transactional ids that have no rule, but proglog denies them: add rules for those clients"
        );
        warn_of_open_topics(client, rules);
    }
    if settings.contains_key("super.users") {
        context.note("Kafka's super.users don't come along: give each of them rules, or a place in the policy file");
    }
    for warning in of_plugins(&settings) {
        tracing::warn!("{warning}");
    }
}

fn warn_of_open_topics(client: &KafkaClient, rules: &[AclBinding]) {
    let topics = match client.metadata() {
        Ok(cluster) => cluster.topics,
        Err(error) => {
            tracing::warn!("the topics without a rule can't be listed: {error}");
            return;
        }
    };
    let open = topics.iter().filter(|topic| {
        !topic.is_internal && !rules.iter().any(|rule| rule.covers_topic(&topic.name))
    });
    let names = Vec::from_iter(open.map(|topic| &topic.name));
    if let Some(topics) = named_up_to("topic", &names, usize::MAX) {
        tracing::warn!("no rule covers the {topics}");
    }
}

/// The warnings about settings that change the names of callers, or the meaning of rules.
fn of_plugins(settings: &BrokerSettings) -> Vec<String> {
    let mut warnings = Vec::new();
    for (name, value) in settings {
        let value = value.as_deref();
        let is_mapping = MAPPINGS.iter().any(|(key, neutral)| {
            // A listener's own setting is listed only if it is set, and its value may be hidden.
            name.ends_with(key) && value.map_or(name != key, |value| value != *neutral)
        });
        if is_mapping {
            warnings.push(format!(
                "Kafka names its callers by {name}, which doesn't come along. A rule for such a name, also a deny \
                 rule, covers only a caller who has that name in proglog"
            ));
        }
        if name == "authorizer.class.name"
            && let Some(class) = value.filter(|it| !it.is_empty() && !AUTHORIZERS.contains(it))
        {
            warnings.push(format!(
                "Kafka's authorizer {class} may allow or deny more than these rules say"
            ));
        }
    }
    warnings
}
