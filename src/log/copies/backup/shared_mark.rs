//! The file `incomplete` of a backup that was complete, while some of its compacted logs aren't whole.
//!
//! Several logs are copied at once, so the first one creates the file, and only the last one removes it. If one of them
//! doesn't become whole again, the file stays for a later pass to remove.

use std::sync::Arc;

use crate::locks::Mutex;
use crate::log::system::dir::LogDir;
use crate::log::types::LogError;

#[derive(Debug)]
pub(super) struct SharedMark {
    root: LogDir,
    holders: Mutex<Holders>,
}

#[derive(Debug, Default)]
struct Holders {
    count: usize,
    /// Whether a log has given up its hold without being whole.
    has_partial: bool,
}

/// One log's need for the file. Dropping it without [`MarkHold::release`] makes the file stay.
#[derive(Debug)]
pub(super) struct MarkHold(Option<Arc<SharedMark>>);

impl SharedMark {
    pub(super) fn new(root: LogDir) -> Arc<SharedMark> {
        Arc::new(SharedMark { root, holders: Mutex::default() })
    }

    /// Marks the backup durably. Returns `None` if it is incomplete anyway.
    pub(super) fn hold(self: &Arc<Self>) -> Result<Option<MarkHold>, LogError> {
        let mut holders = self.holders.lock();
        if holders.count == 0 {
            if self.root.list()?.is_incomplete {
                return Ok(None);
            }
            self.root.mark_incomplete()?;
            holders.has_partial = false;
        }
        holders.count += 1;
        Ok(Some(MarkHold(Some(Arc::clone(self)))))
    }

    /// Whether the backup is marked as incomplete, and not only because of the logs that are being copied.
    pub(super) fn is_incomplete_anyway(&self) -> bool {
        let holders = self.holders.lock();
        holders.count == 0 && self.root.is_marked_incomplete()
    }
}

impl MarkHold {
    /// Says that the log is durable and whole.
    pub(super) fn release(mut self) -> Result<(), LogError> {
        let Some(mark) = self.0.take() else { return Ok(()) };
        let mut holders = mark.holders.lock();
        holders.count -= 1;
        if holders.count == 0 && !holders.has_partial {
            mark.root.mark_complete()?;
        }
        Ok(())
    }
}

impl Drop for MarkHold {
    fn drop(&mut self) {
        if let Some(mark) = &self.0 {
            let mut holders = mark.holders.lock();
            holders.count -= 1;
            holders.has_partial = true;
        }
    }
}
