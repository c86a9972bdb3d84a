//! What a node remembers of its repairs since its start: which finding is due, and why the others stay.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use super::finding::Finding;
use crate::locks::Mutex;
use crate::log::Offset;
use crate::log::node::replica::RepairError;
use crate::wire::peers::Repair;

/// The first and the longest pause after a failure. The pause doubles with each further failure.
const FIRST_RETRY: Duration = Duration::from_secs(10);
const LAST_RETRY: Duration = Duration::from_secs(3600);

/// A disk that damages one segment this often won't stop doing so.
const MAX_REPAIRS: u32 = 3;

/// The id of a log, and the base offset of one of its segments.
type SegmentKey = (u64, u64);

/// By default, nothing is repaired.
#[derive(Debug, Default)]
pub(crate) struct Repairs {
    is_on: AtomicBool,
    n_repaired: AtomicU64,
    segments: Mutex<BTreeMap<SegmentKey, Attempts>>,
}

#[derive(Debug, Default)]
struct Attempts {
    n_repairs: u32,
    /// Set until an attempt succeeds, or the finding is gone.
    failure: Option<Failure>,
}

#[derive(Debug)]
struct Failure {
    reason: String,
    at: Instant,
    pause: Duration,
    /// Whether replacing this node would be a way out.
    may_replace: bool,
}

/// `None` if the finding isn't about a segment, so that no peer can help.
fn key_of(finding: &Finding) -> Option<SegmentKey> {
    Some((finding.log_id, finding.segment?))
}

impl Repairs {
    pub(crate) fn turn_on(&self) {
        self.is_on.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_on(&self) -> bool {
        self.is_on.load(Ordering::Relaxed)
    }

    pub(crate) fn n_repaired(&self) -> u64 {
        self.n_repaired.load(Ordering::SeqCst)
    }

    /// Has to be called as soon as the new file is in place, so that the scrub drops a result about the old one.
    pub(crate) fn count_repair(&self) {
        self.n_repaired.fetch_add(1, Ordering::SeqCst);
    }

    /// The oldest finding whose repair is due, and the base offset of its segment.
    pub(crate) fn next_due(
        &self,
        findings: Vec<Finding>,
        now: Instant,
    ) -> Option<(Finding, Offset)> {
        let damaged = BTreeSet::from_iter(findings.iter().filter_map(key_of));
        let mut segments = self.segments.lock();
        segments.retain(|key, attempts| {
            if !damaged.contains(key) {
                attempts.failure = None;
            }
            attempts.n_repairs > 0 || attempts.failure.is_some()
        });
        let is_due = |attempts: &Attempts| {
            attempts.n_repairs < MAX_REPAIRS
                && attempts.failure.as_ref().is_none_or(|failure| now - failure.at >= failure.pause)
        };
        findings.into_iter().find_map(|finding| {
            let key = key_of(&finding)?;
            segments.get(&key).is_none_or(is_due).then_some((finding, Offset(key.1)))
        })
    }

    pub(crate) fn note_success(&self, finding: &Finding) {
        let Some(key) = key_of(finding) else { return };
        let mut segments = self.segments.lock();
        let attempts = segments.entry(key).or_default();
        attempts.n_repairs += 1;
        attempts.failure = None;
    }

    /// Returns the pause before the next attempt.
    pub(crate) fn note_failure(
        &self,
        finding: &Finding,
        error: &RepairError,
        now: Instant,
    ) -> Duration {
        let Some(key) = key_of(finding) else { return LAST_RETRY };
        let mut segments = self.segments.lock();
        let failure = &mut segments.entry(key).or_default().failure;
        let pause = match &*failure {
            Some(last) if !error.waits_for_cluster() => (2 * last.pause).min(LAST_RETRY),
            // An attempt without a quorum costs nothing, and should succeed soon after the quorum is back.
            _ => FIRST_RETRY,
        };
        let reason = format!("{error}; it tries again after {} s", pause.as_secs());
        // After a divergence, a new node might copy the wrong records. After a loss, it could copy none.
        let may_replace = !error.waits_for_cluster()
            && !matches!(error, RepairError::Diverged { .. } | RepairError::Lost { .. });
        *failure = Some(Failure { reason, at: now, pause, may_replace });
        pause
    }

    /// Whether the node expects to repair all of these findings, and what is in the way, if that is known. Only
    /// `Running` keeps the status from advising to replace the node.
    pub(crate) fn outlook(&self, findings: &[Finding]) -> (Repair, String) {
        let keys: Option<Vec<SegmentKey>> = findings.iter().map(key_of).collect();
        let Some(keys) = keys else { return (Repair::Unspecified, String::new()) };
        if !self.is_on() {
            return (Repair::Unspecified, "it runs with --no-repair".to_owned());
        }
        let segments = self.segments.lock();
        let attempts = || keys.iter().filter_map(|key| segments.get(key));
        if attempts().any(|it| it.n_repairs >= MAX_REPAIRS) {
            let reason =
                format!("it has repaired that segment {MAX_REPAIRS} times, so its disk is failing");
            return (Repair::Unspecified, reason);
        }
        let failures = attempts().filter_map(|it| it.failure.as_ref());
        match failures.min_by_key(|failure| failure.may_replace) {
            Some(failure) if failure.may_replace => (Repair::Retrying, failure.reason.clone()),
            Some(failure) => (Repair::Running, failure.reason.clone()),
            None => (Repair::Running, String::new()),
        }
    }
}
