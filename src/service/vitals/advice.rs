//! What a standalone server advises for its damage: the cheapest way that works, and then the dearer ones.

use std::collections::BTreeSet;

use super::finding::Finding;
use crate::locks::Mutex;
use crate::log::{LogId, LogName, LogReader, ScrubbedDir};
use crate::text::remedy;

#[derive(Debug, Default)]
pub(super) struct Advice {
    /// The ids of the logs that `topics restore --replace` can't mend.
    irreplaceable: Mutex<BTreeSet<u64>>,
}

impl Advice {
    /// Looks at the ends of the log's segments, as `verify` does for its advice.
    pub(super) fn examine(&self, dir: &ScrubbedDir, finding: &Finding) {
        let Ok(name) = LogName::new(&finding.log) else { return };
        if name.is_default() || self.irreplaceable.lock().contains(&finding.log_id) {
            return;
        }
        // The files of a log end before its active segment if that was deleted.
        let is_replaceable = |log: LogReader| {
            finding.segment.is_some_and(|base| base < log.append_offset().0)
                && remedy::is_replaceable(&log)
        };
        let log = LogReader::open(&dir.path_of(&name, LogId(finding.log_id)));
        if finding.foreign.is_some() || !log.is_ok_and(is_replaceable) {
            self.rule_out_replacement(finding);
        }
    }

    pub(super) fn rule_out_replacement(&self, finding: &Finding) {
        self.irreplaceable.lock().insert(finding.log_id);
    }

    /// The advice for one of `all` findings. Never blocks.
    pub(super) fn of(&self, finding: &Finding, all: &[Finding]) -> String {
        let restore_all = remedy::restore_all_of_server("ADDR");
        let advice = format!(
            "{restore_all}. If the backup lacks them, stop the server, and run `proglog repair` for this log"
        );
        if finding.foreign.is_some() {
            return format!(
                "{advice}. If the server rejects a file that you know to be the right one, stop it, and delete \
                 logs/scrub.json"
            );
        }
        let Some(topic) = topic_of(finding) else { return advice };

        let irreplaceable = self.irreplaceable.lock();
        let is_in_the_way = |other: &Finding| {
            irreplaceable.contains(&other.log_id) && topic_of(other).as_ref() == Some(&topic)
        };
        if all.iter().chain([finding]).any(is_in_the_way) {
            return advice;
        }
        format!("{}. If that doesn't suit you, {advice}", remedy::restore_topic(&topic, "ADDR"))
    }
}

/// `None` for the default log.
fn topic_of(finding: &Finding) -> Option<LogName> {
    let name = LogName::new(&finding.log).ok()?;
    (!name.is_default()).then(|| name.topic_name())
}
