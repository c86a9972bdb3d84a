//! The changes that leave a trace, with the same words for every interface.

use std::collections::BTreeSet;

use crate::log::access::{AccessChange, AccessOutcome, AclRule, UserChange};
use crate::log::{
    Catalog, CursorUpdate, LogName, LogSettings, SettingKey, SettingsChange, TopicAction,
    TopicChange,
};
use crate::text::settings::UNLIMITED;

/// The message and the fields of one line.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Event {
    pub(super) message: &'static str,
    pub(super) topic: Option<String>,
    pub(super) log: Option<String>,
    pub(super) group: Option<String>,
    pub(super) cursor: Option<String>,
    pub(super) transactional_id: Option<String>,
    pub(super) detail: Option<String>,
    /// In a summary, the number of records or offsets since the previous line.
    pub(super) count: Option<u64>,
}

impl Event {
    fn of_log(message: &'static str, log: &LogName) -> Event {
        Event { message, log: Some(log.to_string()), ..Event::default() }
    }

    fn of_topic(message: &'static str, topic: &str) -> Event {
        Event { message, topic: Some(topic.to_owned()), ..Event::default() }
    }

    fn of_group(message: &'static str, group: &str, topic: Option<&str>) -> Event {
        let topic = topic.map(str::to_owned);
        Event { message, group: Some(group.to_owned()), topic, ..Event::default() }
    }

    /// The event for a deletion or a change of settings. A new topic and new partitions have none.
    pub(crate) fn of_topic_change(change: &TopicChange) -> Option<Event> {
        let topic = change.topic.as_str();
        match change.action {
            TopicAction::Create { .. } => None,
            TopicAction::Delete => Some(Event::of_topic("a topic was deleted", topic)),
            TopicAction::Configure { settings, .. } => {
                let mut changed = describe(settings);
                // The limits of a compacted topic may be stored only as texts, to apply later.
                for key in SettingKey::ALL {
                    if let Some(Some(text)) = change.definition.texts.get(key.kafka_name()) {
                        changed.push(format!("{}={text}", key.kafka_name()));
                    }
                }
                Event::of_topic("a topic's settings were changed", topic).with_settings(&changed)
            }
        }
    }

    pub(crate) fn of_log_change(log: &LogName, change: SettingsChange) -> Option<Event> {
        Event::of_log("a log's settings were changed", log).with_settings(&describe(change))
    }

    fn with_settings(self, changed: &[String]) -> Option<Event> {
        (!changed.is_empty()).then(|| Event { detail: Some(changed.join(", ")), ..self })
    }

    /// The event for an update that releases a hold or moves a group. Other updates are the commits of consumers.
    pub(crate) fn of_cursor_update(
        catalog: &Catalog,
        log: &LogName,
        update: &CursorUpdate,
    ) -> Option<Event> {
        let old = catalog.get(log).ok()?.cursor(&update.name)?;
        if old.hold && update.hold == Some(false) {
            return Some(Event {
                cursor: Some(update.name.clone()),
                ..Event::of_log("a hold was released", log)
            });
        }
        (old.is_group && old.offset != update.offset)
            .then(|| Event::offsets_set(&update.name, log.topic()))
    }

    /// `topics` has their names, with commas between them.
    pub(crate) fn restore_begun(topics: &str) -> Event {
        Event::of_topic("a restore of topics was begun", topics)
    }

    pub(crate) fn topics_restored(topics: &str) -> Event {
        Event::of_topic("restored topics were published", topics)
    }

    pub(crate) fn topics_replaced(topics: &str) -> Event {
        Event::of_topic("topics were replaced from a backup", topics)
    }

    pub(crate) fn restore_cancelled(topics: &str) -> Event {
        Event::of_topic("a restore of topics was cancelled", topics)
    }

    pub(crate) fn log_deleted(log: &LogName) -> Event {
        Event::of_log("a log was deleted", log)
    }

    pub(super) fn log_truncated(log: &LogName) -> Event {
        Event::of_log("a log was truncated", log)
    }

    pub(crate) fn records_deleted(topic: &str) -> Event {
        Event::of_topic("DeleteRecords removed records", topic)
    }

    pub(crate) fn records_expired(topic: &str) -> Event {
        Event::of_topic("retention removed records", topic)
    }

    pub(crate) fn cursor_deleted(log: &LogName, cursor: &str) -> Event {
        Event { cursor: Some(cursor.to_owned()), ..Event::of_log("a cursor was deleted", log) }
    }

    pub(super) fn group_reset(group: &str, topic: &LogName) -> Event {
        Event::of_group("a group was reset", group, Some(topic.as_str()))
    }

    /// Kafka's tools reset a group with the request that a consumer outside of a group commits with.
    pub(crate) fn offsets_set(group: &str, topic: &str) -> Event {
        let message = "a group's offsets were reset or committed by a non-member";
        Event::of_group(message, group, Some(topic))
    }

    pub(crate) fn offsets_deleted(group: &str, topic: &str) -> Event {
        Event::of_group("a group's offsets were deleted", group, Some(topic))
    }

    pub(crate) fn group_deleted(group: &str) -> Event {
        Event::of_group("a group was deleted", group, None)
    }

    pub(crate) fn group_expired(group: &str) -> Event {
        Event::of_group("the offsets of an idle group have expired", group, None)
    }

    pub(crate) fn transaction_aborted(id: &str) -> Event {
        let message = "an operator aborted a transaction";
        Event { message, transactional_id: Some(id.to_owned()), ..Event::default() }
    }

    pub(crate) fn schemas_deleted(detail: String, is_permanent: bool) -> Event {
        let message = if is_permanent {
            "schemas were deleted for good"
        } else {
            "schemas were soft-deleted"
        };
        Event { message, detail: Some(detail), ..Event::default() }
    }

    pub(crate) fn registry_configured(detail: String) -> Event {
        let message = "a setting of the schema registry was changed";
        Event { message, detail: Some(detail), ..Event::default() }
    }

    /// The event for a whole change of rules or users, in case its outcome stays unknown.
    pub(super) fn access_requested(change: &AccessChange) -> Event {
        let (message, entries): (_, Vec<_>) = match change {
            AccessChange::AddRules(rules) => {
                ("ACL rules were added", rules.iter().map(AclRule::to_string).collect())
            }
            AccessChange::DeleteRules(filters) => {
                ("ACL rules were deleted", filters.iter().map(|it| format!("{it:?}")).collect())
            }
            AccessChange::AlterUsers(users) => {
                ("stored users were changed", users.iter().map(describe_user).collect())
            }
        };
        let detail = Some(entries.join("; "));
        Event { message, detail, count: Some(entries.len() as u64), ..Event::default() }
    }

    /// An event for each rule or user that a change has changed.
    pub(super) fn of_access_change(
        change: &AccessChange,
        outcomes: &[AccessOutcome],
    ) -> Vec<Event> {
        let event = |message, detail| Event { message, detail: Some(detail), ..Event::default() };
        let mut events = Vec::new();
        let mut deleted = BTreeSet::<&AclRule>::new();
        for (at, outcome) in outcomes.iter().enumerate() {
            match (change, outcome) {
                (AccessChange::AddRules(rules), AccessOutcome::Changed) => {
                    events.push(event("an ACL rule was added", rules[at].to_string()));
                }
                (AccessChange::AlterUsers(users), AccessOutcome::Changed) => {
                    events.push(event("a stored user was changed", describe_user(&users[at])));
                }
                (_, AccessOutcome::Deleted(rules)) => deleted.extend(rules),
                _ => {}
            }
        }
        events
            .extend(deleted.iter().map(|rule| event("an ACL rule was deleted", rule.to_string())));
        events
    }

    pub(crate) fn bucket_taken_over() -> Event {
        Event { message: "an operator took the bucket over", ..Event::default() }
    }
}

/// Names the user and the mechanisms, but nothing of a credential.
fn describe_user(change: &UserChange) -> String {
    let credentials = change.credentials.iter().map(|(mechanism, credential)| {
        format!("{} {}", mechanism.name(), if credential.is_some() { "set" } else { "deleted" })
    });
    format!("{}: {}", change.name, Vec::from_iter(credentials).join(", "))
}

/// Returns `NAME=VALUE` for each setting that a change names.
fn describe(change: SettingsChange) -> Vec<String> {
    let describe = |key: SettingKey| {
        let value = match change[key]? {
            None => "default".to_owned(),
            Some(LogSettings::DELETE_WITHOUT_LIMIT_MS..) => UNLIMITED.to_owned(),
            Some(number) => number.to_string(),
        };
        Some(format!("{}={value}", key.name()))
    };
    SettingKey::ALL.into_iter().filter_map(describe).collect()
}
