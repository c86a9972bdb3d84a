//! Retention for all logs of a server.

mod baselines;
mod size_check;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Instant;

use self::baselines::BaselineKeeper;
use self::size_check::{LimitedLog, SizeCheck};
use super::backend::LogTable;
use super::bucket::retention::{WholeLog, seal_for_eviction};
use super::rollback::RollbackWarning;
use crate::log::{Catalog, SegmentInfo};
use crate::retention::enforcer::{KeepFrom, RetainedLog, RetentionEnforcer, TICK};
use crate::retention::size::SizeRule;
use crate::service::audit::{Actor, Event, Summary};
use crate::service::{Background, Retention};

pub(super) use self::size_check::size_limit_status;

/// Starts the thread that removes old segments. `default` is for logs without settings of their own.
pub(crate) fn start_retention(
    table: Arc<dyn LogTable>,
    default: Retention,
    background: &Background,
) -> io::Result<()> {
    let mut enforcers = BTreeMap::<_, (RetentionEnforcer, SizeCheck)>::new();
    let mut has_warned_of_space = false;
    let mut rollback = RollbackWarning::start(Arc::clone(&table));
    let mut keeper = BaselineKeeper::new(default.max_bytes);
    let summary = Summary::default();

    background.start("proglog-retain", TICK, move || {
        // The term is read first, so that the catalog has all changes of earlier terms.
        let term = table.leading_term();
        // Without the catalog, holds are unknown. A part of a change could have a size limit without its floor.
        let Ok(catalog) = table.whole_catalog() else { return };
        let baselines = keeper.refresh(&*table, &catalog, term);
        let noted = table.backlogs().baselines(&catalog);

        if let Some(served) = table.bucket() {
            served.removals.note(&catalog);
        }
        warn_if_nearly_full(&catalog, &mut has_warned_of_space);
        rollback.check();

        let manifest = table.bucket().and_then(|served| served.manifests.loaded());
        let evicting = table.bucket().filter(|served| served.settings.local_age.is_some());
        let compresses = table.does_any_member_compress();
        let mut previous = std::mem::take(&mut enforcers);
        let mut removed = BTreeMap::<&str, u64>::new();
        for entry in catalog.logs() {
            if let Some(served) = evicting
                && let Ok(log) = table.log(entry)
            {
                seal_for_eviction(served, entry, &*log);
            }

            let retention = default.with(&entry.settings);
            let known = previous.remove(&entry.id);
            if retention.keeps_all() && known.is_none() {
                continue;
            }
            let (mut enforcer, mut size) = known.unwrap_or_default();

            // Skip a log that can't be opened. Its clients get that error.
            if let Ok(log) = table.log(entry) {
                let name = (!entry.name.is_default()).then_some(entry.name.as_str());
                let _named = name.map(|log| tracing::error_span!("retention", log).entered());
                let whole = WholeLog::new(&*log, entry.id, manifest.as_deref());
                let baseline = baselines.get(entry.id);
                let limited =
                    LimitedLog { table: &*table, entry, log: &*log, whole: &whole, baseline };
                let waiting = noted.waiting(entry.id);
                let rule_for = |limit| SizeRule::of(&catalog, entry, limit, waiting, compresses);
                // A follower checks, too, since it reports its own backlog.
                let for_size = size.keep_from(limited, retention.max_bytes.map(rule_for));

                let start = log.offsets().start.max(entry.deleted_to);
                let gaps = SegmentInfo::gaps_in(&whole.segments());
                if term.is_some() && table.leading_term() == term {
                    let keep_from = KeepFrom { for_size, stable: log.stable_offset() };
                    enforcer.tick(&whole, retention, keep_from);
                }
                if enforcer.removed_to > start {
                    *removed.entry(entry.name.topic()).or_default() +=
                        gaps.n_records(start..enforcer.removed_to);
                }
            }

            if !retention.keeps_all() {
                enforcers.insert(entry.id, (enforcer, size));
            }
        }

        for (topic, n_removed) in removed {
            summary.add(&Actor::default(), Event::records_expired(topic), n_removed);
        }
        summary.log_due(Instant::now());
    })
}

/// The warning comes at this share of the limit, and again only after the catalog has shrunk below the second one.
const WARN_PERCENT: u64 = 80;
const RESET_PERCENT: u64 = 75;

/// Warns before the catalog is so full that it rejects new groups and cursors.
fn warn_if_nearly_full(catalog: &Catalog, has_warned: &mut bool) {
    let (n_bytes, max_bytes) = catalog.usage_bytes();
    let percent = 100 * n_bytes / max_bytes;
    *has_warned &= percent >= RESET_PERCENT;
    if percent >= WARN_PERCENT && !*has_warned {
        *has_warned = true;
        tracing::warn!(
            "the catalog is {percent} % full, and from 90 % on it rejects new groups and cursors: remove unused \
             ones with `proglog groups delete`, or set --group-retention"
        );
    }
}
