//! Applies the size limit of one log on a server, and reports what that limit sees.

use std::ops::Range;

use crate::log::{
    Baseline, LogEntry, LogError, Offset, SegmentInfo, SegmentSize, SizeLimitStatus, Waiting,
};
use crate::retention::legacy::{Legacy, followed};
use crate::retention::size::{PendingSegments, SizeRule};
use crate::service::backend::{LogTable, ServedLog};
use crate::service::bucket::retention::WholeLog;
use crate::service::packer::{KeepFrom, lacks_space};

/// A backlog is large once it exceeds both this size and half of the limit.
const MIN_LARGE_BYTES: u64 = 32 << 20;

/// A log as its size limit sees it.
#[derive(Clone, Copy)]
pub(super) struct LimitedLog<'a> {
    pub(super) table: &'a dyn LogTable,
    pub(super) entry: &'a LogEntry,
    pub(super) log: &'a dyn ServedLog,
    pub(super) whole: &'a WholeLog<'a>,
    pub(super) baseline: Option<&'a Baseline>,
}

/// The state of one log's size limit.
#[derive(Default)]
pub(super) struct SizeCheck {
    /// The last result for a packed log, since finding it may read the files of a closed log.
    last: Option<(Inputs, SizeVerdict)>,
    compaction: KeepFrom,
    has_warned_of_legacy: bool,
    /// The size of the backlog that was last reported, or 0.
    backlog_bytes: u64,
}

/// What the result for a packed log depends on.
#[derive(PartialEq)]
struct Inputs {
    offsets: Range<Offset>,
    n_bytes: u64,
    n_passes: u64,
    is_stuck: bool,
    rule: SizeRule,
}

#[derive(Clone, Copy, Default)]
struct SizeVerdict {
    keep_from: Offset,
    /// The size of the backlog if it is to be reported, and otherwise 0.
    backlog_bytes: u64,
}

/// What the size limit of a log sees on this server. `None` if the log has no limit, or can't be read.
pub(in crate::service) fn size_limit_status(
    table: &dyn LogTable,
    entry: &LogEntry,
) -> Option<SizeLimitStatus> {
    let limit_bytes = entry.settings.size_limit(table.default_size_limit())?;
    let catalog = table.catalog().ok()?;
    let log = table.log(entry).ok()?;
    let manifest = table.bucket().and_then(|served| served.manifests.loaded());
    let whole = WholeLog::new(&*log, entry.id, manifest.as_deref());

    let baselines = table.backlogs().baselines(&catalog);
    let follow = |it| followed(it, &entry.settings, table.default_size_limit());
    let baseline = baselines.get(entry.id).map(follow);

    let baseline = baseline.as_ref();
    let limited = LimitedLog { table, entry, log: &*log, whole: &whole, baseline };
    let waiting = baselines.waiting(entry.id);
    let compresses = table.does_any_member_compress();
    let mut rule = SizeRule::of(&catalog, entry, limit_bytes, waiting, compresses);
    let segments = log.segments();
    let sizes = if is_plain(&rule, &segments) {
        whole.sizes(segments.iter().map(SegmentSize::of_plain))
    } else {
        limited.complete(&mut rule, &mut KeepFrom::default()).ok()?;
        whole.sizes(log.segment_sizes().ok()?)
    };

    Some(SizeLimitStatus {
        limit_bytes,
        counted_bytes: rule.counted_bytes(&sizes),
        waiting_bytes: rule.waiting_bytes(&sizes),
        is_old: rule.legacy.is_some_and(|legacy| legacy.baseline.legacy_limit.is_some()),
    })
}

/// Whether a log simply counts its files, so that they needn't be read.
fn is_plain(rule: &SizeRule, segments: &[SegmentInfo]) -> bool {
    rule.pending == PendingSegments::default() && !segments.iter().any(SegmentInfo::may_be_pack)
}

impl LimitedLog<'_> {
    /// Adds the baseline and the minimum lag to the rule of a log that isn't plain.
    fn complete(self, rule: &mut SizeRule, compaction: &mut KeepFrom) -> Result<(), LogError> {
        let LimitedLog { table, entry, log, baseline, .. } = self;
        let segment_bytes = table.segment_bytes(&entry.settings);
        rule.legacy = baseline.cloned().map(|baseline| Legacy { baseline, segment_bytes });
        if entry.settings.compact {
            // Records within the minimum lag count, since nothing else bounds them. Those under a hold keep waiting, or
            // setting a hold would remove older keys.
            rule.pending.compacts_before =
                compaction.lowered_for_lag(log, entry, Offset(u64::MAX))?;
        }
        Ok(())
    }
}

impl SizeCheck {
    /// The offset below which the limit removes segments. Without a `rule`, this only ends the report of a backlog.
    pub(super) fn keep_from(&mut self, limited: LimitedLog<'_>, rule: Option<SizeRule>) -> Offset {
        // Requests for a log report why it can't be read.
        let verdict = rule.and_then(|rule| self.check(limited, rule).ok()).unwrap_or_default();
        if verdict.backlog_bytes > 0 || self.backlog_bytes > 0 {
            self.report_backlog(limited, verdict.backlog_bytes);
        }
        verdict.keep_from
    }

    fn check(
        &mut self,
        limited: LimitedLog<'_>,
        mut rule: SizeRule,
    ) -> Result<SizeVerdict, LogError> {
        let LimitedLog { table, entry, log, whole, .. } = limited;
        let segments = log.segments();
        let sizes = whole.sizes(segments.iter().map(SegmentSize::of_plain));
        let n_bytes = sizes.iter().map(|size| size.count).sum();
        if n_bytes <= rule.limit_bytes {
            return Ok(SizeVerdict::default());
        }
        if is_plain(&rule, &segments) {
            return Ok(SizeVerdict { keep_from: rule.keep_from(&sizes), backlog_bytes: 0 });
        }

        limited.complete(&mut rule, &mut self.compaction)?;
        let offsets = log.offsets();
        let backlog = table.backlogs().get(entry.id);
        // The oldest records of a compacted log may be the only ones of their keys, so a full disk removes none.
        let is_stuck = backlog.is_stuck
            && !entry.settings.compact
            && lacks_space(table, log)
            && table.leading_term().is_some();
        let inputs = Inputs { offsets, n_bytes, n_passes: backlog.n_passes, is_stuck, rule };
        if let Some((_, verdict)) = self.last.as_ref().filter(|(last, _)| *last == inputs) {
            return Ok(*verdict);
        }

        let sizes = whole.sizes(log.segment_sizes()?);
        let waiting_bytes = inputs.rule.waiting_bytes(&sizes);
        let is_packed =
            entry.settings.compact || inputs.rule.pending.compresses_before == Waiting::NO_END;
        let is_large = waiting_bytes > MIN_LARGE_BYTES.max(inputs.rule.limit_bytes / 2);
        let is_reported = backlog.failure.is_some() || (is_packed && is_large);
        let backlog_bytes = if is_reported { waiting_bytes } else { 0 };

        let verdict = SizeVerdict { keep_from: self.apply(&inputs, &sizes), backlog_bytes };
        self.last = Some((inputs, verdict));
        Ok(verdict)
    }

    fn apply(&mut self, inputs: &Inputs, sizes: &[SegmentSize]) -> Offset {
        let rule = &inputs.rule;
        if !self.has_warned_of_legacy && rule.is_held_up_by_segment_size(sizes) {
            self.has_warned_of_legacy = true;
            tracing::warn!(
                old_limit = rule.legacy.as_ref().and_then(|it| it.baseline.legacy_limit),
                "this log takes more than its --retain-bytes: the server has found it already compressed or compacted, \
                 so it keeps one full segment. If you lower that limit by any amount, it applies as given"
            );
        }
        let keep_from = rule.keep_from(sizes);
        if !inputs.is_stuck {
            return keep_from;
        }
        // This is the one exception to the rule. Without it, one log's backlog could stop all appends forever.
        let mut unpacked = rule.clone();
        unpacked.pending.compresses_before = Offset(0);
        let forced = unpacked.keep_from(sizes);
        if forced > keep_from {
            tracing::error!(
                before = forced.0,
                "the disk is full and this log can't be compressed, so its size limit counts the records that wait, \
                 and removes records that might have fitted"
            );
        }
        forced.max(keep_from)
    }

    fn report_backlog(&mut self, limited: LimitedLog<'_>, n_bytes: u64) {
        let LimitedLog { table, entry, log, .. } = limited;
        table.backlogs().update(entry.id, |backlog| backlog.large_bytes = n_bytes);
        if let Some(metrics) = log.meter().metrics() {
            metrics.set_backlog_bytes(n_bytes);
        }
        if self.backlog_bytes == 0
            && let Some(text) = table.backlogs().get(entry.id).describe(entry.settings.compact)
        {
            tracing::warn!("this log has a backlog: {text}");
        }
        self.backlog_bytes = n_bytes;
    }
}
