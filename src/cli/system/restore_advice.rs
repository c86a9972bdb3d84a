//! The notes with which `verify` and `repair` say how damaged records come back from a backup, the cheapest way first.

use std::collections::BTreeMap;
use std::path::Path;

use crate::cli::reporting::output::quoted;
use crate::log::copies::backup::promotion_plan::PromotionStage;
use crate::log::{CatalogReader, LogName, LogReader};
use crate::text::remedy;

/// The damaged logs of a directory.
#[derive(Default)]
pub(crate) struct RestoreAdvice {
    /// For each topic, whether all its damage is records that can't be read. The default log counts as a topic here.
    topics: BTreeMap<LogName, bool>,
}

impl RestoreAdvice {
    pub(crate) fn add(&mut self, log: &LogName, has_only_unreadable_records: bool) {
        *self.topics.entry(log.topic_name()).or_insert(!log.is_default()) &=
            has_only_unreadable_records;
    }

    /// The notes for a standalone directory. There are none without damage, and none for a half-promoted directory,
    /// which no backup reads or continues.
    pub(crate) fn notes(&self, root: &Path) -> Vec<String> {
        if self.topics.is_empty() || PromotionStage::of(root) == Some(PromotionStage::Begun) {
            return Vec::new();
        }
        if CatalogReader::open(root).is_ok_and(|reader| reader.is_unserved_backup()) {
            return vec![remedy::for_backup(&quoted(root.as_os_str()))];
        }
        let restore_all = match server_of(root) {
            Some(server) => remedy::restore_all_of_server(&server),
            None => remedy::restore_all_of_dir(&quoted(root.as_os_str())),
        };
        let mut notes = self.for_topics(root);
        notes.push(match notes.len() {
            0 => restore_all,
            n_mended if n_mended == self.topics.len() => {
                format!("if that doesn't suit you, {restore_all}")
            }
            _ => format!("for the other damaged logs, {restore_all}"),
        });
        notes
    }

    /// A note for each topic that a running server can mend alone.
    pub(crate) fn for_topics(&self, root: &Path) -> Vec<String> {
        if self.topics.is_empty() {
            return Vec::new();
        }
        let Ok(reader) = CatalogReader::open(root) else { return Vec::new() };
        let Ok(catalog) = reader.load() else { return Vec::new() };
        let is_replaceable = |topic: &LogName| {
            let logs = catalog.topic(topic);
            logs.is_ok_and(|logs| {
                logs.iter().all(|log| reader.read(log).is_ok_and(|it| remedy::is_replaceable(&it)))
            })
        };
        let server = server_of(root).unwrap_or_else(|| "ADDR".to_owned());
        let topics = self.topics.iter().filter(|(topic, may_be)| **may_be && is_replaceable(topic));
        topics.map(|(topic, _)| remedy::restore_topic(topic, &server)).collect()
    }
}

/// The address of the server that has a directory, or a placeholder if some process has it and doesn't say more.
fn server_of(root: &Path) -> Option<String> {
    #[cfg(feature = "program")]
    if let Some(server) = super::running_server::RunningServer::of(root) {
        return Some(server.grpc.to_string());
    }
    LogReader::open(root).is_ok_and(|log| log.has_writer()).then(|| "ADDR".to_owned())
}
