//! The metrics of a server's own health: the scrub, known damage, waiting clients, its peer certificate, its
//! token keys, and the files that it reloads.

use std::fmt;
use std::time::Duration;

use super::collectors::Scrape;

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
    pub(super) fn encode(&self, out: &mut Scrape<'_>) -> fmt::Result {
        let help = "For how long clients have been waiting for a connection or a response, except at the limit of \
            connections for their own address";
        out.gauge("proglog_longest_wait_seconds", help, self.longest_wait.as_secs() as f64)?;
        let help = "1 if peers with this node's CAs would reject its certificate";
        out.flag("proglog_peer_tls_cert_rejected", help, self.is_peer_certificate_rejected)?;
        let help = "1 if the last fetch from a URL in `--token-key` has failed";
        out.flag("proglog_token_key_fetch_failed", help, self.has_failed_key_fetch)?;
        let help = "1 while a changed file of certificates, keys, users or ACL rules is rejected";
        out.flag("proglog_reload_failed", help, self.has_rejected_file)?;
        let help = "1 while a server with `--stored-access` can't confirm that its stored rules and users are current, \
            so that only its files count";
        out.flag("proglog_stored_access_untrusted", help, self.distrusts_stored_access)?;
        let help = "1 if a safety check has kept records from being removed since the start";
        out.flag("proglog_safety_check_failed", help, self.has_failed_safety_check)?;
        self.encode_damage(out)
    }

    fn encode_damage(&self, out: &mut Scrape<'_>) -> fmt::Result {
        let help = "The interval of the scrub; 0 if it is off";
        out.gauge("proglog_scrub_interval_seconds", help, self.scrub_interval.as_secs() as f64)?;
        let help =
            "When the last full pass of the scrub ended, in seconds since 1970; 0 before the first";
        out.gauge("proglog_scrub_completed_seconds", help, self.scrub_completed.as_secs() as f64)?;
        let help = "Files in which the scrub or a read has found damage";
        out.gauge("proglog_damaged_files", help, self.n_damaged_files as f64)?;
        let help = "Bytes that the scrub has read";
        out.counter("proglog_scrub_read_bytes", help, self.n_scrubbed_bytes as f64)?;
        let help = "Damaged segments that this node has repaired";
        out.counter("proglog_repaired_segments", help, self.n_repaired_segments as f64)?;

        let files = Vec::from_iter(self.damage.iter().map(|it| {
            (vec![("log", &*it.log), ("file", &*it.file), ("offsets", &*it.offsets)], ())
        }));
        let help = "1 for each of the first 100 files that are known to be damaged";
        out.gauges("proglog_damage", help, &files, |()| Some(1.0))
    }
}

/// The labels of a damaged file.
#[derive(Debug, Default)]
pub(crate) struct DamageStats {
    pub(crate) log: String,
    pub(crate) file: String,
    pub(crate) offsets: String,
}
