//! Retention for all logs of a server, and the holds that limit it.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use super::backend::LogTable;
use super::catalog_space::SpaceWarning;
use crate::log::{LogName, Offset, SegmentInfo, held_before};
use crate::service::retention::enforcer::{RetentionEnforcer, TICK};
use crate::service::{Background, Retention};

/// Starts the thread that removes old segments. `default` is for logs without settings of their own.
pub(crate) fn start_retention(
    table: Arc<dyn LogTable>,
    default: Retention,
    background: &Background,
) -> io::Result<()> {
    let mut enforcers = BTreeMap::<_, RetentionEnforcer>::new();
    let mut space = SpaceWarning::default();
    background.start("proglog-retain", TICK, move || {
        // Without the catalog, holds are unknown.
        let Ok(catalog) = table.catalog() else { return };
        space.check(&catalog);
        let mut previous = std::mem::take(&mut enforcers);
        for entry in catalog.logs() {
            let retention = default.with(&entry.settings);
            if retention.keeps_all() {
                continue;
            }
            let mut enforcer = previous.remove(&entry.id).unwrap_or_default();
            // Requests for a log report why it can't be opened.
            if table.enforces_retention()
                && let Ok(log) = table.log(entry)
            {
                let name = Some(entry.name.as_str()).filter(|_| !entry.name.is_default());
                let _named = name.map(|log| tracing::error_span!("retention", log).entered());
                enforcer.tick(&*log, retention);
            }
            enforcers.insert(entry.id, enforcer);
        }
    })
}

/// Lowers the offset `before` which segments are removed, for a holding cursor. Warns if it loses records even so.
pub(crate) fn kept_for_hold(
    log: &LogName,
    segments: &[SegmentInfo],
    before: Offset,
    hold: Option<Offset>,
    hold_bytes: u64,
) -> Offset {
    let held = held_before(segments, before, hold, hold_bytes);
    let mut removed = segments.iter().take_while(|segment| segment.next_offset <= held);
    if let Some(hold) = hold.filter(|hold| removed.any(|segment| segment.next_offset > *hold)) {
        let log = log.as_str();
        tracing::warn!(log, %hold, "a holding cursor is more than --hold-bytes behind: records are removed unread");
    }
    held
}
