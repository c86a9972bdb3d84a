//! Keeps a reader's outcomes up to date. A commit changes no segment, so the reader watches the catalog, too.

use std::sync::Arc;

use super::LogReader;
use crate::log::format::record::Record;
use crate::log::reading::visibility::ReadStop;
use crate::log::transactions::Outcomes;
use crate::log::types::{LogError, Offset};

impl LogReader {
    /// Reads the catalog and the file `outcomes`. The end of the frames has to be known already: every record before
    /// it then has a number that a standalone catalog has handed out.
    pub(super) fn refresh_outcomes(&self, has_file: bool) -> Result<(), LogError> {
        let mut watching = self.watching.lock();
        let visibility = self.view.visibility();
        let offsets = self.view.offsets();
        if !(watching.is_needed || has_file || visibility.has_met_undecided()) {
            visibility.catch_up(None, offsets);
            return Ok(());
        }
        let sources = watching.watch.look()?;
        let is_used = sources.catalog.as_ref().is_some_and(|numbers| !numbers.is_unused());
        watching.is_needed = is_used || has_file || watching.watch.is_on_node()?;
        visibility.catch_up(Some(sources), offsets);
        Ok(())
    }

    /// The offset after the last record, even if an open transaction keeps readers from getting there.
    #[must_use]
    pub fn append_offset(&self) -> Offset {
        self.view.append_offset()
    }

    /// Where and why reading stops before the [append offset](LogReader::append_offset), if it does.
    pub(crate) fn stop(&self) -> Option<ReadStop> {
        let stable = self.view.stable_offset();
        (stable < self.view.append_offset()).then(|| self.view.visibility().explain(stable))?
    }

    /// What had become of the log's transactions at the last refresh.
    pub(crate) fn outcomes(&self) -> Arc<Outcomes> {
        self.view.outcomes()
    }

    /// The error if the file `outcomes` is missing, outdated or damaged.
    pub(crate) fn outcomes_damage(&self) -> Option<LogError> {
        self.view.outcomes_damage()
    }

    /// Like [`LogReader::read`], also for a record that is aborted or undecided.
    pub(crate) fn read_raw(&self, offset: Offset) -> Result<Record, LogError> {
        self.view.read(offset)
    }
}
