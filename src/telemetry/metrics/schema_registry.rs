//! The metrics of the schema registry. Its requests are counted with those of HTTP.

use std::fmt;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;

use super::collectors::{Probe, gauge};

#[derive(Debug)]
pub(crate) struct RegistryStats {
    pub(crate) n_subjects: usize,
    pub(crate) n_versions: usize,
    pub(crate) is_incomplete: bool,
}

pub(super) struct RegistryCollector(pub(super) Probe<Option<RegistryStats>>);

impl fmt::Debug for RegistryCollector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RegistryCollector")
    }
}

impl Collector for RegistryCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let Some(stats) = self.0() else { return Ok(()) };
        let help = "Subjects in the schema registry, soft-deleted ones included; absent without `--registry`";
        gauge(&mut encoder, "proglog_registry_subjects", help, stats.n_subjects as f64)?;
        let help = "The versions of those subjects";
        gauge(&mut encoder, "proglog_registry_versions", help, stats.n_versions as f64)?;
        let help =
            "1 if the schema registry rejects changes, because `_schemas` is damaged or too large";
        gauge(
            &mut encoder,
            "proglog_registry_incomplete",
            help,
            u8::from(stats.is_incomplete).into(),
        )
    }
}
