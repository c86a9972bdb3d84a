//! Translates between Kafka's topic settings and those of logs, for the Kafka listener and for a backup of Kafka.

pub(crate) mod cleanup_policy;
pub(crate) mod copied_settings;
mod settings_table;
pub(crate) mod shown_settings;
pub(crate) mod topic_settings;
