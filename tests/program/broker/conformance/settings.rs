//! DescribeConfigs, AlterConfigs and IncrementalAlterConfigs.

use std::collections::BTreeMap;

use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::{
    AlterConfigsRequest, DescribeConfigsRequest, IncrementalAlterConfigsRequest,
    alter_configs_request as whole, incremental_alter_configs_request as incremental,
};

use super::Case;
use crate::broker::wire::{Wire, find, message, only, text};
use crate::kafka::{Connection, code};

/// The types of resources.
pub(crate) const TOPIC_RESOURCE: i8 = 2;
pub(crate) const BROKER_RESOURCE: i8 = 4;

/// The sources of a value.
pub(crate) const SET_FOR_TOPIC: i8 = 1;
pub(crate) const DEFAULT: i8 = 5;

/// The types of values.
const LONG: i8 = 5;
const LIST: i8 = 7;

/// An operation of IncrementalAlterConfigs, with its setting and its value.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Change<'a> {
    Set(&'a str, &'a str),
    Delete(&'a str),
    Append(&'a str, &'a str),
    Subtract(&'a str, &'a str),
    /// Any number for the operation, and a null value.
    Null(i8, &'a str),
}

/// The type and the name of a resource, with its settings or their changes.
pub(crate) type Resource<'a, T> = (i8, &'a str, &'a [T]);

/// An error code with its message.
pub(crate) type Verdict = (i16, String);

/// Returns the verdict of each resource, in the order of the request.
macro_rules! verdicts {
    ($resources:expr, $response:expr) => {
        Vec::from_iter($resources.iter().map(|(kind, name, _)| {
            let mut results = $response.responses.iter();
            let result = results.find(|it| it.resource_type == *kind && it.resource_name == **name);
            let result = result.expect("a result for each resource");
            (result.error_code, result.error_message.as_deref().unwrap_or_default().to_owned())
        }))
    };
}

/// Sends AlterConfigs.
pub(crate) fn replace(
    wire: &Wire,
    resources: &[Resource<(&str, &str)>],
    validate_only: bool,
) -> Vec<Verdict> {
    let config = |(name, value): &(&str, &str)| {
        message!(wire, whole::AlterableConfig { name: text(name), value: Some(text(value)) })
    };
    let encoded = resources.iter().map(|(kind, name, configs)| {
        message!(
            wire,
            whole::AlterConfigsResource {
                resource_type: *kind,
                resource_name: text(name),
                configs: configs.iter().map(config).collect(),
            }
        )
    });
    let response = wire
        .call(&message!(wire, AlterConfigsRequest { resources: encoded.collect(), validate_only }));
    verdicts!(resources, response)
}

/// Sends IncrementalAlterConfigs.
pub(crate) fn change(
    wire: &Wire,
    resources: &[Resource<Change>],
    validate_only: bool,
) -> Vec<Verdict> {
    let config = |change: &Change| {
        let (operation, name, value) = match *change {
            Change::Set(name, value) => (0, name, Some(value)),
            Change::Delete(name) => (1, name, None),
            Change::Append(name, value) => (2, name, Some(value)),
            Change::Subtract(name, value) => (3, name, Some(value)),
            Change::Null(operation, name) => (operation, name, None),
        };
        message!(
            wire,
            incremental::AlterableConfig {
                name: text(name),
                config_operation: operation,
                value: value.map(text)
            }
        )
    };
    let encoded = resources.iter().map(|(kind, name, changes)| {
        message!(
            wire,
            incremental::AlterConfigsResource {
                resource_type: *kind,
                resource_name: text(name),
                configs: changes.iter().map(config).collect(),
            }
        )
    });
    let response = wire.call(&message!(
        wire,
        IncrementalAlterConfigsRequest {
            resources: encoded.collect(),
            validate_only: validate_only
        }
    ));
    verdicts!(resources, response)
}

/// Sends DescribeConfigs, and returns all settings of a topic.
pub(crate) fn describe(wire: &Wire, topic: &str) -> BTreeMap<String, String> {
    let resource = message!(
        wire,
        DescribeConfigsResource {
            resource_type: TOPIC_RESOURCE,
            resource_name: text(topic),
            configuration_keys: None,
        }
    );
    let response = wire.call(&message!(wire, DescribeConfigsRequest { resources: vec![resource] }));
    let configs = only(&response.results).configs.iter();
    configs
        .map(|it| (it.name.to_string(), it.value.as_deref().expect("a value").to_owned()))
        .collect()
}

pub(crate) fn codes(verdicts: Vec<Verdict>) -> Vec<i16> {
    verdicts.into_iter().map(|(code, _)| code).collect()
}

/// Asserts that a topic has these settings, and takes all others from the server.
#[track_caller]
pub(crate) fn assert_own(client: &mut Connection, topic: &str, settings: &[(&str, &str)]) {
    let settings = settings.iter().map(|(name, value)| (name.to_string(), value.to_string()));
    assert_eq!(client.own_configs(topic), Ok(BTreeMap::from_iter(settings)));
}

pub(super) fn describe_configs(&Case { name, wire, .. }: &Case, client: &mut Connection) {
    let own = &format!("{name}-own");
    client.create_topic(own, 1, &[("retention.ms", "86400000".to_owned())]).expect("created");
    let resource = |kind, name, keys: Option<&[&str]>| {
        message!(
            wire,
            DescribeConfigsResource {
                resource_type: kind,
                resource_name: text(name),
                configuration_keys: keys.map(|keys| keys.iter().copied().map(text).collect()),
            }
        )
    };
    let response = wire.call(&message!(wire, DescribeConfigsRequest {
        resources: vec![
            resource(TOPIC_RESOURCE, "absent", None),
            resource(TOPIC_RESOURCE, own, Some(&["cleanup.policy", "unknown", "retention.ms"])),
            resource(TOPIC_RESOURCE, name, None),
            resource(BROKER_RESOURCE, "1", None),
            resource(BROKER_RESOURCE, "", None),
            resource(BROKER_RESOURCE, "2", None),
            resource(BROKER_RESOURCE, "01", None),
        ],
        [1..] include_synonyms: true,
        [3..] include_documentation: true,
    }));
    let named = |name: &str| find(&response.results, |result| result.resource_name == *name);
    assert_eq!(named("absent").error_code, code::UNKNOWN_TOPIC_OR_PARTITION);
    assert_eq!(named(own).configs.len(), 2);
    assert!(named(name).configs.is_sorted_by_key(|config| &config.name));
    assert_eq!(named("").error_code, 0);
    for unknown in ["2", "01"].map(named) {
        assert_eq!((unknown.error_code, unknown.configs.len()), (code::INVALID_REQUEST, 0));
    }
    for (resource, key, value, source, kind, is_read_only) in [
        (&**own, "retention.ms", "86400000", SET_FOR_TOPIC, LONG, false),
        (name, "retention.ms", "-1", DEFAULT, LONG, false),
        (name, "cleanup.policy", "delete", DEFAULT, LIST, false),
        (name, "message.timestamp.before.max.ms", "9223372036854775807", DEFAULT, LONG, false),
        ("1", "log.retention.ms", "-1", DEFAULT, LONG, true),
    ] {
        let config = find(&named(resource).configs, |config| config.name == *key);
        assert_eq!((config.value.as_deref(), config.is_sensitive), (Some(value), false));
        assert_eq!(config.read_only, is_read_only, "{config:?}");
        match wire.version {
            0 => assert_eq!(config.is_default, source == DEFAULT, "{config:?}"),
            _ => assert_eq!(config.config_source, source, "{config:?}"),
        }
        assert_eq!(config.config_type, if wire.version >= 3 { kind } else { 0 }, "{config:?}");
    }
}

pub(super) fn alter_configs(&Case { name, wire, .. }: &Case, client: &mut Connection) {
    let first = [("retention.bytes", "5000000000"), ("retention.ms", "86400000")];
    let second = [("segment.bytes", "1048576")];
    for (settings, validate_only, expected) in [
        (&first[..], true, &[][..]),
        (&first, false, &first),
        (&second, false, &second),
        (&[], false, &[]),
    ] {
        let resources = [(TOPIC_RESOURCE, "absent", settings), (TOPIC_RESOURCE, name, settings)];
        assert_eq!(
            codes(replace(wire, &resources, validate_only)),
            [code::UNKNOWN_TOPIC_OR_PARTITION, 0]
        );
        assert_own(client, name, expected);
    }
}

pub(super) fn incremental_alter_configs(&Case { name, wire, .. }: &Case, client: &mut Connection) {
    let first =
        [Change::Set("retention.bytes", "5000000000"), Change::Set("retention.ms", "86400000")];
    let second = [Change::Delete("retention.bytes"), Change::Set("segment.bytes", "1048576")];
    for (changes, validate_only, expected) in [
        (&first, true, &[][..]),
        (&first, false, &[("retention.bytes", "5000000000"), ("retention.ms", "86400000")]),
        (&second, false, &[("retention.ms", "86400000"), ("segment.bytes", "1048576")]),
    ] {
        let resources = [(TOPIC_RESOURCE, "absent", &changes[..]), (TOPIC_RESOURCE, name, changes)];
        assert_eq!(
            codes(change(wire, &resources, validate_only)),
            [code::UNKNOWN_TOPIC_OR_PARTITION, 0]
        );
        assert_own(client, name, expected);
    }
}
