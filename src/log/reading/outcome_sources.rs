//! The two places that say what has become of a log's transactions: its file `outcomes`, and the catalog.

use crate::log::system::dir::LogDir;
use crate::log::transactions::{Numbers, Outcomes};
use crate::log::types::{LogError, Offset};

/// What was found in both places.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::log) struct OutcomeSources {
    /// The content of the file; `None` if there is none, or it is damaged.
    pub(in crate::log) file: Option<Outcomes>,
    /// The catalog's part; `None` if no readable catalog lists the log.
    pub(in crate::log) catalog: Option<Numbers>,
    /// The offset below which the catalog says that records are deleted.
    pub(in crate::log) deleted_to: Offset,
    /// Why the file can't be used, whatever the catalog says from now on.
    pub(in crate::log) flaw: Option<&'static str>,
}

impl OutcomeSources {
    /// Reads the file. Damage is no error here, since records outside of transactions stay readable.
    pub(in crate::log) fn of_file(dir: &LogDir) -> Result<OutcomeSources, LogError> {
        match Outcomes::load(dir) {
            Ok(file) => Ok(OutcomeSources { file, ..OutcomeSources::default() }),
            Err(LogError::OutcomesDamaged { reason, .. }) => {
                Ok(OutcomeSources { flaw: Some(reason), ..OutcomeSources::default() })
            }
            Err(error) => Err(error),
        }
    }

    /// Whether the file knows more than the catalog. That is normal only in a backup and on a node.
    pub(in crate::log) fn is_ahead_of(&self, catalog: &Numbers) -> bool {
        self.file.as_ref().is_some_and(|file| !file.is_backup() && file.is_newer_than(catalog))
    }

    /// Notes that a standalone catalog, which was read after the file, is older than the file. Such a catalog would
    /// hide committed records, and hand out numbers again.
    pub(in crate::log) const fn note_replaced_catalog(&mut self) {
        self.flaw = Some("it is newer than the catalog, which seems to be an old copy");
    }

    /// Why the outcomes of the log's transactions aren't known, as a clause.
    pub(in crate::log) fn damage(&self) -> Option<&'static str> {
        self.flaw.or_else(|| {
            let catalog = self.catalog.as_ref()?;
            match &self.file {
                Some(file) => {
                    (!file.covers(catalog)).then_some("it lacks aborts that the catalog counts")
                }
                None => (!Outcomes::default().covers(catalog)).then_some("it is missing"),
            }
        })
    }

    /// The offset below which the file says that records are deleted.
    pub(in crate::log) fn saved_deleted_to(&self) -> Offset {
        self.file.as_ref().map_or(Offset(0), |file| file.deleted_to)
    }

    /// Both together. After damage no number counts as decided.
    pub(in crate::log) fn outcomes(&self) -> Outcomes {
        if self.damage().is_some() {
            return Outcomes::default();
        }
        let file = self.file.clone().unwrap_or_default();
        self.catalog.as_ref().map(|catalog| file.following(catalog)).unwrap_or(file)
    }

    /// The end that the log had when it joined its oldest open transaction.
    pub(in crate::log) fn stable_limit(&self) -> Option<Offset> {
        match &self.catalog {
            Some(catalog) => catalog.stable_limit(),
            None => self.file.as_ref()?.stable_limit(),
        }
    }
}
