//! Revisions, by which a cache outside the log knows that its copies of records are still right.

use std::sync::atomic::{AtomicU64, Ordering};

/// Identifies a log for as long as it only grows at its end and shrinks at its start.
///
/// A log gets a new revision when it is opened, when its tail is truncated, and when compaction rewrites records. No
/// two logs of a process ever share one. So a record that was appended under a revision is still there, unchanged, if
/// the log has that revision and the record's offset lies between the log's bounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Revision(u64);

/// The revision that a log has at present.
#[derive(Debug)]
pub(super) struct CurrentRevision(AtomicU64);

impl CurrentRevision {
    pub(super) fn new() -> CurrentRevision {
        CurrentRevision(AtomicU64::new(unused_number()))
    }

    pub(super) fn get(&self) -> Revision {
        Revision(self.0.load(Ordering::SeqCst))
    }

    pub(super) fn renew(&self) {
        self.0.store(unused_number(), Ordering::SeqCst);
    }
}

fn unused_number() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

#[cfg(all(test, feature = "program", not(feature = "shuttle")))]
mod tests {
    use crate::log::types::CommitPolicy;
    use crate::log::{Append, Log, LogConfig, NewRecord, Offset, PackOptions};

    /// Appends four records with the same key.
    fn append(log: &Log) {
        let record = NewRecord { key: Some(b"k"), ..NewRecord::new(b"value") };
        for _ in 0..4 {
            log.append(&Append::new(std::slice::from_ref(&record))).expect("appended");
        }
    }

    /// Whether an action gives the log a new revision.
    fn renews(log: &Log, action: impl FnOnce()) -> bool {
        let before = log.revision();
        action();
        log.revision() != before
    }

    #[test]
    fn a_tail_truncation_and_a_reset_renew_the_revision_and_an_append_does_not() {
        let dir = tempfile::tempdir().unwrap();
        let config = LogConfig { commit: CommitPolicy::Explicit, ..LogConfig::default() };
        let log = Log::open(dir.path(), config).unwrap();
        assert!(!renews(&log, || append(&log)));
        assert!(renews(&log, || log.truncate_after(Offset(2)).unwrap()));
        assert!(renews(&log, || log.reset_to(Offset(10)).unwrap()));
    }

    #[test]
    fn compaction_and_reopening_renew_the_revision_and_compression_does_not() {
        let dir = tempfile::tempdir().unwrap();
        let open = || Log::open(dir.path(), LogConfig::default()).unwrap();
        let log = open();
        append(&log);
        log.seal().unwrap();
        let pack = |options: PackOptions| assert_eq!(log.pack(&options).unwrap().n_packs, 1);
        assert!(!renews(&log, || pack(PackOptions { compress: true, ..PackOptions::default() })));
        assert!(renews(&log, || pack(PackOptions { compact: true, ..PackOptions::default() })));
        let before = log.revision();
        drop(log);
        assert_ne!(open().revision(), before);
    }
}
