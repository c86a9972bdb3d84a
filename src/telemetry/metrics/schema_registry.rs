//! The metrics of the schema registry. Its requests are counted with those of HTTP.

use std::fmt;

use super::collectors::Scrape;

#[derive(Debug)]
pub(crate) struct RegistryStats {
    pub(crate) n_subjects: usize,
    pub(crate) n_versions: usize,
    pub(crate) is_incomplete: bool,
}

impl RegistryStats {
    pub(super) fn encode(self, out: &mut Scrape<'_>) -> fmt::Result {
        let help = "Subjects in the schema registry, soft-deleted ones included; absent without `--registry`";
        out.gauge("proglog_registry_subjects", help, self.n_subjects as f64)?;
        let help = "The versions of those subjects";
        out.gauge("proglog_registry_versions", help, self.n_versions as f64)?;
        let help =
            "1 if the schema registry rejects changes, because `_schemas` is damaged or too large";
        out.flag("proglog_registry_incomplete", help, self.is_incomplete)
    }
}
