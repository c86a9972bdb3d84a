//! The settings of a topic that `backup` copies from Kafka. They pass through the same table as those of a request, and
//! include defaults of the old broker, which stay in force without being the topic's own.

use std::collections::BTreeMap;
use std::time::Duration;

use super::cleanup_policy::CleanupPolicy;
use super::settings_table::{Rule, TABLE};
use super::topic_settings::{Accepted, SET, TopicDefaults, TopicSettings};
use crate::log::{Definition, DefinitionChange, LogEntry, LogSettings, MAX_RECORD_BYTES_LIMIT};
use crate::wire::kafka::error_code::Failure;
use crate::wire::kafka::request::ConfigChange;

/// What a topic's settings in Kafka become in its copy.
pub(crate) struct CopiedSettings {
    pub(crate) settings: LogSettings,
    pub(crate) definition: Definition,
    /// The settings that a server would reject, each with the reason. They are left out.
    pub(crate) rejected: Vec<(String, String)>,
}

impl CopiedSettings {
    /// Translates the values of settings. Those that `is_default` names are marked as the old broker's defaults.
    pub(crate) fn of(
        values: &BTreeMap<&str, String>,
        is_default: impl Fn(&str) -> bool,
    ) -> CopiedSettings {
        let table = TopicSettings::of_any_server();
        let unset = LogEntry::default();
        let mut policy = CleanupPolicy::of(&unset.settings);
        let mut accepted = Accepted::default();
        let mut rejected = Vec::new();
        for (name, value) in values {
            let mut next = accepted.clone();
            match table.add(&setting(name, value), &unset, &mut policy, &mut next) {
                Ok(()) => accepted = next,
                Err(reason) => rejected.push(((*name).to_owned(), reason)),
            }
        }
        policy.apply(&unset, None, &mut accepted.settings, &mut accepted.definition);
        list_defaults(&mut accepted.definition, is_default);
        let definition = Definition::default().changed(&accepted.definition);
        CopiedSettings { settings: accepted.settings.settings(), definition, rejected }
    }

    /// Whether a server accepts this setting without acting on it.
    pub(crate) fn is_ignored(name: &str) -> bool {
        TABLE.iter().any(|(known, _, rule)| *known == name && matches!(rule, Rule::Harmless))
    }
}

impl TopicSettings {
    /// The table for a server whose flags and nodes aren't known yet. It rejects only what every server would.
    pub(crate) fn of_any_server() -> TopicSettings {
        let defaults = TopicDefaults {
            compresses_fetches: false,
            n_partitions: 1,
            auto_create: false,
            settings: LogSettings::default(),
            syncs_appends: true,
            ignores_durability: false,
            max_timestamp_ahead: None,
        };
        TopicSettings {
            defaults,
            n_voters: usize::MAX,
            quorum: usize::MAX,
            max_timestamp_ahead: Duration::MAX,
            max_record_bytes: MAX_RECORD_BYTES_LIMIT,
            evicts: false,
            is_standalone: false,
        }
    }

    /// Checks the settings of AlterConfigs, which replace all of a topic's own. The defaults that the topic has brought
    /// along stay unless the request names them, because a tool that sends back what it has read doesn't know of them.
    pub(crate) fn accept_over_defaults(
        &self,
        configs: &[ConfigChange],
        old: &Definition,
    ) -> Result<Accepted, Failure> {
        let is_named = |name: &str| configs.iter().any(|config| config.name == name);
        let kept = Vec::from_iter(old.defaults().filter(|name| !is_named(name)));
        let defaults = kept.iter().filter_map(|name| Some(setting(name, old.text(name)?)));
        let all = Vec::from_iter(configs.iter().cloned().chain(defaults));
        let mut accepted = self.accept(&all, None)?;
        list_defaults(&mut accepted.definition, |name| kept.contains(&name));
        Ok(accepted)
    }
}

fn setting(name: &str, value: &str) -> ConfigChange {
    ConfigChange { name: name.to_owned(), operation: SET, value: Some(value.to_owned()) }
}

/// Adds the list of the texts that are defaults, if there are any.
fn list_defaults(change: &mut DefinitionChange, is_default: impl Fn(&str) -> bool) {
    let names = change.texts.keys().map(String::as_str).filter(|name| is_default(name));
    let list = Vec::from_iter(names).join(",");
    if !list.is_empty() {
        change.texts.insert(Definition::DEFAULTS.to_owned(), Some(list));
    }
}
