//! Translates between Kafka's topic settings and those of logs, for the Kafka listener and for a backup of Kafka.

pub(crate) mod cleanup_policy;
mod settings_table;
pub(crate) mod topic_settings;
