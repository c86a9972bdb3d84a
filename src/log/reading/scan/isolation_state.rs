//! The state with which a scan applies isolation without looking up the outcome of each record.

use crate::log::format::frame::TransactionHint;
use crate::log::types::Offset;

/// What a scan remembers about transactions.
#[derive(Debug)]
pub(super) struct IsolationState {
    /// Whether the scan returns aborted and undecided records, too.
    pub(super) is_raw: bool,
    /// The hint of the last transaction whose records may be returned. Only a frame with another one is looked at.
    pub(super) passed: TransactionHint,
    /// The bytes of aborted frames since the scan last paused, and after how many it does.
    pub(super) skipped_since_pause: u64,
    pub(super) max_skipped_bytes: u64,
    /// The bytes of all aborted frames that the scan has skipped.
    pub(super) skipped_bytes: u64,
    /// The last record that was reported as corrupt only because its outcome is unknown.
    pub(super) unknown: Option<Offset>,
}

/// How a scan goes on after a look at its next record.
pub(super) enum IsolationStep {
    Lend,
    /// The scan has moved on, or has to load the stable offset again.
    Repeat,
    /// The scan has reached the end of the visible records, or has skipped as much as it may.
    Pause,
}

impl IsolationState {
    pub(super) const RAW: IsolationState = IsolationState {
        is_raw: true,
        passed: TransactionHint::NONE,
        skipped_since_pause: 0,
        max_skipped_bytes: u64::MAX,
        skipped_bytes: 0,
        unknown: None,
    };

    /// Whether the end of a frame shows that it may be returned.
    #[inline(always)]
    pub(super) fn passes_at_a_glance(&self, frame: &[u8]) -> bool {
        let hint = TransactionHint::of(frame);
        hint == TransactionHint::NONE || hint == self.passed
    }

    /// Forgets the last transaction. The next segment may belong to another log.
    pub(super) const fn reset(&mut self) {
        self.passed = TransactionHint::NONE;
    }

    pub(super) fn pass(&mut self, hint: TransactionHint) -> IsolationStep {
        if hint != TransactionHint::UNKNOWN {
            self.passed = hint;
        }
        IsolationStep::Lend
    }

    pub(super) fn count_skipped(&mut self, n_bytes: u64) -> IsolationStep {
        self.skipped_bytes = self.skipped_bytes.saturating_add(n_bytes);
        self.count_passed(n_bytes)
    }

    /// Counts bytes towards the next pause.
    pub(super) fn count_passed(&mut self, n_bytes: u64) -> IsolationStep {
        self.skipped_since_pause = self.skipped_since_pause.saturating_add(n_bytes);
        if self.skipped_since_pause < self.max_skipped_bytes {
            return IsolationStep::Repeat;
        }
        self.skipped_since_pause = 0;
        IsolationStep::Pause
    }
}
