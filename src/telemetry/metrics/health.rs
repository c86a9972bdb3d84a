//! The metrics of a server's own health: the scrub, known damage, waiting clients, its peer certificate, its
//! token keys, and the files that it reloads.

use std::fmt;
use std::time::Duration;

use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::MetricType;

use super::collectors::{counter, family, gauge};

#[derive(Debug, Default)]
pub(crate) struct HealthStats {
    pub(crate) longest_wait: Duration,
    pub(crate) is_peer_certificate_rejected: bool,
    pub(crate) has_failed_key_fetch: bool,
    pub(crate) has_rejected_file: bool,
    pub(crate) distrusts_stored_access: bool,
    pub(crate) has_failed_safety_check: bool,
    pub(crate) scrub_interval: Duration,
    /// The time since 1970.
    pub(crate) scrub_completed: Duration,
    pub(crate) n_scrubbed_bytes: u64,
    pub(crate) n_repaired_segments: u64,
    pub(crate) n_damaged_files: u64,
    pub(crate) damage: Vec<DamageStats>,
}

impl HealthStats {
    pub(super) fn encode(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        self.encode_gauges(encoder)?;
        counter(
            encoder,
            "proglog_scrub_read_bytes",
            "Bytes that the scrub has read",
            self.n_scrubbed_bytes as f64,
        )?;
        counter(
            encoder,
            "proglog_repaired_segments",
            "Damaged segments that this node has repaired",
            self.n_repaired_segments as f64,
        )?;

        let labels = self.damage.iter().map(|it| {
            vec![
                ("log", it.log.as_str()),
                ("file", it.file.as_str()),
                ("offsets", it.offsets.as_str()),
            ]
        });
        let described =
            ("proglog_damage", "1 for each of the first 100 files that are known to be damaged");
        family(encoder, described, labels.map(|labels| (labels, 1)), MetricType::Gauge)
    }

    fn encode_gauges(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        for (name, help, value) in [
            (
                "proglog_longest_wait_seconds",
                "For how long clients have been waiting for a connection or a response, except at the limit of \
                 connections for their own address",
                self.longest_wait.as_secs(),
            ),
            (
                "proglog_peer_tls_cert_rejected",
                "1 if peers with this node's CAs would reject its certificate",
                self.is_peer_certificate_rejected.into(),
            ),
            (
                "proglog_token_key_fetch_failed",
                "1 if the last fetch from a URL in `--token-key` has failed",
                self.has_failed_key_fetch.into(),
            ),
            (
                "proglog_reload_failed",
                "1 while a changed file of certificates, keys, users or ACL rules is rejected",
                self.has_rejected_file.into(),
            ),
            (
                "proglog_stored_access_untrusted",
                "1 while a server with `--stored-access` can't confirm that its stored rules and users are current, \
                 so that only its files count",
                self.distrusts_stored_access.into(),
            ),
            (
                "proglog_safety_check_failed",
                "1 if a safety check has kept records from being removed since the start",
                self.has_failed_safety_check.into(),
            ),
            (
                "proglog_scrub_interval_seconds",
                "The interval of the scrub; 0 if it is off",
                self.scrub_interval.as_secs(),
            ),
            (
                "proglog_scrub_completed_seconds",
                "When the last full pass of the scrub ended, in seconds since 1970; 0 before the first",
                self.scrub_completed.as_secs(),
            ),
            (
                "proglog_damaged_files",
                "Files in which the scrub or a read has found damage",
                self.n_damaged_files,
            ),
        ] {
            gauge(encoder, name, help, value as f64)?;
        }
        Ok(())
    }
}

/// The labels of a damaged file.
#[derive(Debug, Default)]
pub(crate) struct DamageStats {
    pub(crate) log: String,
    pub(crate) file: String,
    pub(crate) offsets: String,
}
