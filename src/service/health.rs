//! What a server knows about its own health, for `info`, `cluster status` and metrics. None of it affects `/readyz`.
//!
//! - `waits`: how long clients' requests have been waiting
//! - `scrub_state`, `finding`: the progress of the scrub, and the damage that is known
//! - `repairs`: a node's attempts to repair that damage
//! - `producers`: the Kafka connections that have appended to each topic

mod finding;
mod producers;
mod repairs;
mod scrub_state;
mod waits;

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

pub(crate) use self::finding::Finding;
pub(crate) use self::producers::{ProducedTopics, Producers};
pub(crate) use self::scrub_state::{ScrubPosition, ScrubState};
pub(crate) use self::waits::{DiskWaits, RequestWait, Wait, Waits};
use crate::locks::Mutex;
use crate::log::{FileFault, LogName, UnsafeRemoval};
use crate::security::tls::ServerTls;
use crate::security::{Guard, ProviderKeys, UsableAccess};
use crate::telemetry::{DamageStats, HealthStats, Metrics};
use crate::wire::v1::{DamagedFile, ServerHealth};

/// The most findings that a response lists, and that get a series of their own.
const MAX_LISTED_FINDINGS: usize = 100;

/// The reason why a file was rejected may quote it, and a node sends its problems to its peers.
const MAX_REASON_BYTES: usize = 500;

/// How a server protects its clients' connections.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Safeguards {
    pub(crate) has_tls: bool,
    pub(crate) has_logins: bool,
    pub(crate) has_acl: bool,
    /// Whether token keys come from an identity provider.
    pub(crate) has_key_url: bool,
}

/// The default is that of a server within a test's process.
#[derive(Debug, Default)]
pub(crate) struct HealthState {
    pub(crate) waits: Arc<Waits>,
    pub(crate) producers: Producers,
    pub(crate) scrub: Option<Arc<ScrubState>>,
    pub(crate) safeguards: Safeguards,
    /// Whether it runs with `--registry`.
    pub(crate) has_registry: bool,
    /// The certificates for clients and for peers.
    pub(crate) tls: Option<Arc<ServerTls>>,
    pub(crate) peer_tls: OnceLock<Arc<ServerTls>>,
    pub(crate) guard: Option<Arc<Guard>>,
    pub(crate) providers: Vec<Arc<ProviderKeys>>,
    /// Why peers would reject this node's certificate.
    pub(crate) certificate_problem: Mutex<Option<String>>,
}

impl HealthState {
    fn file_faults(&self) -> Vec<FileFault> {
        self.scrub.as_ref().map(|scrub| scrub.file_faults()).unwrap_or_default()
    }

    /// Why reloads have rejected files. A file that serves both clients and peers counts once.
    fn rejections(&self) -> BTreeSet<String> {
        let of_tls = self.tls.iter().chain(self.peer_tls.get()).filter_map(|tls| tls.rejection());
        self.guard.iter().flat_map(|guard| guard.rejections()).chain(of_tls).collect()
    }

    fn distrusts_stored_access(&self) -> bool {
        self.guard.as_ref().is_some_and(|guard| matches!(guard.stored(), UsableAccess::Untrusted))
    }

    /// The problem of stored users whose names the users file has, too.
    fn hidden_users(&self) -> Option<String> {
        let names = self.guard.as_ref()?.hidden_users().join(", ");
        (!names.is_empty()).then(|| {
            format!(
                "its users file hides the stored users of the same names ({}): delete them from one of the two",
                &names[..names.floor_char_boundary(MAX_REASON_BYTES)]
            )
        })
    }

    /// The problems other than damage in logs, each with advice.
    pub(crate) fn problems(&self) -> Vec<String> {
        let faults = self.file_faults().into_iter().map(|fault| fault.message);
        self.problems_without_damage().into_iter().chain(faults).collect()
    }

    /// The problems that [`HealthState::damage`] doesn't list.
    pub(crate) fn problems_without_damage(&self) -> Vec<String> {
        // A test may run several servers in its process, and the failure doesn't say whose it is.
        let removal = if self.scrub.is_some() { UnsafeRemoval::first_reported() } else { None };
        let removal = removal.map(|failure| {
            format!("{failure}: please report it with this node's log. A restart clears it")
        });
        let certificate = self.certificate_problem.lock().clone();
        let distrust = self.distrusts_stored_access().then(|| {
            "it can't confirm that its stored ACL rules and users are current, so only its files count: it needs a \
             quorum and an intact catalog"
                .to_owned()
        });
        let of_providers = self.providers.iter().map(|provider| provider.problem());
        let of_files = self.rejections().into_iter().map(|reason| {
            let reason = &reason[..reason.floor_char_boundary(MAX_REASON_BYTES)];
            format!(
                "it has rejected a changed file ({reason}): mend the file, or the next start fails"
            )
        });
        [self.waits.problem(), certificate, removal, self.hidden_users(), distrust]
            .into_iter()
            .chain(of_providers)
            .flatten()
            .chain(of_files)
            .collect()
    }

    /// `None` for a test's server, which has no scrub and doesn't know its safeguards.
    pub(crate) fn report(&self, node_id: u64) -> Option<ServerHealth> {
        let scrub = self.scrub.as_ref()?;
        let Safeguards { has_tls, has_logins, has_acl, has_key_url } = self.safeguards;
        Some(ServerHealth {
            node_id,
            scrub_interval_seconds: scrub.interval.map(|interval| interval.as_secs()),
            scrub_completed_us: scrub.progress().completed_us,
            n_damaged_files: scrub.n_findings() + self.file_faults().len() as u64,
            has_tls,
            has_logins,
            has_acl,
            has_key_url,
            has_registry: self.has_registry,
            wants_vote: None,
            n_repaired_segments: scrub.repairs.n_repaired(),
            tls_cert_expiry_seconds: self.tls.as_ref().map(|tls| tls.not_after()),
            peer_tls_cert_expiry_seconds: self.peer_tls.get().map(|tls| tls.not_after()),
        })
    }

    /// The first damaged files of the logs that `is_visible` accepts. Other files count as the default log's. Each
    /// advice of a standalone server comes once, with the first file to which it applies.
    pub(crate) fn damage(&self, is_visible: impl Fn(&LogName) -> bool) -> Vec<DamagedFile> {
        let Some(scrub) = &self.scrub else { return Vec::new() };
        let findings = scrub.findings();
        let visible = findings
            .iter()
            .filter(|finding| LogName::new(&finding.log).is_ok_and(|name| is_visible(&name)));
        let mut given = BTreeSet::new();
        let describe = |finding: &Finding| DamagedFile {
            first_offset: finding.offsets.as_ref().map(|offsets| offsets.start),
            last_offset: finding.offsets.as_ref().map(|offsets| offsets.end.saturating_sub(1)),
            message: match scrub.advice(finding, &findings) {
                Some(advice) if given.insert(advice.clone()) => format!("{finding}; {advice}"),
                _ => finding.to_string(),
            },
            log: finding.log.clone(),
        };
        let faults = if is_visible(&LogName::default()) { self.file_faults() } else { Vec::new() };
        let faults = faults
            .into_iter()
            .map(|fault| DamagedFile { message: fault.message, ..DamagedFile::default() });
        faults.chain(visible.map(describe)).take(MAX_LISTED_FINDINGS).collect()
    }

    pub(crate) fn export(self: Arc<Self>, metrics: &Metrics) {
        let Some(scrub) = self.scrub.clone() else { return };
        let describe = |it: Range<u64>| format!("{}-{}", it.start, it.end.saturating_sub(1));
        let damage = move |finding: Finding| DamageStats {
            offsets: finding.offsets.map(describe).unwrap_or_default(),
            file: finding.segment.map_or("outcomes".to_owned(), |base| format!("{base}.store")),
            log: finding.log,
        };
        let of_fault = |fault: FileFault| DamageStats {
            file: fault.path.display().to_string(),
            ..DamageStats::default()
        };

        metrics.watch_health(move || HealthStats {
            longest_wait: self.waits.longest().map(|(waited, _)| waited).unwrap_or_default(),
            is_peer_certificate_rejected: self.certificate_problem.lock().is_some(),
            has_failed_key_fetch: self.providers.iter().any(|it| it.problem().is_some()),
            has_rejected_file: !self.rejections().is_empty(),
            distrusts_stored_access: self.distrusts_stored_access(),
            has_failed_safety_check: UnsafeRemoval::first_reported().is_some(),
            scrub_interval: scrub.interval.unwrap_or_default(),
            scrub_completed: Duration::from_micros(scrub.progress().completed_us.unwrap_or(0)),
            n_scrubbed_bytes: scrub.n_read_bytes(),
            n_repaired_segments: scrub.repairs.n_repaired(),
            n_damaged_files: scrub.n_findings() + self.file_faults().len() as u64,
            damage: (self.file_faults().into_iter().map(of_fault))
                .chain(scrub.findings().into_iter().map(damage))
                .take(MAX_LISTED_FINDINGS)
                .collect(),
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::check_removal;
    use crate::telemetry::ExpositionFormat;

    #[test]
    fn a_failed_safety_check_shows_in_the_status_and_the_metrics() {
        let dir = tempfile::tempdir().unwrap();
        let scrub = Some(Arc::new(ScrubState::load(dir.path(), None, true)));
        let health_state = Arc::new(HealthState { scrub, ..HealthState::default() });
        check_removal(false, "this is a test").unwrap_err().report();
        assert!(health_state.problems().concat().contains("a safety check has kept the records"));
        let metrics = Metrics::new();
        health_state.export(&metrics);
        let text = metrics.render(ExpositionFormat::for_accept(""));
        assert!(text.contains("proglog_safety_check_failed 1"), "{text}");
    }
}
