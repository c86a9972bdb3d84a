//! Syncs run while others append. What they report is durable.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use proglog::testing::log::member::{Boundary, EntryId, MemberLog};

use super::calls::{batch, id, receive, store_blank};
use super::memory_disk::{End, MemoryDisk};
use super::random::Random;
use crate::stored_record::to_frames;
use crate::support::{seed, small_segments};

const DIR: &str = "/log";

fn index(id: Option<EntryId>) -> Option<u64> {
    id.map(|id| id.index)
}

/// Appends batches, with a control entry now and then. Once a sync has reported one of them, the power fails after
/// `n_calls` more calls to the disk. Returns the index of the newest entry that a sync has reported.
fn append_and_sync_until_power_cut(log: &MemberLog, disk: &MemoryDisk, n_calls: u64) -> u64 {
    let has_synced = AtomicBool::new(false);
    let has_ended = AtomicBool::new(false);
    thread::scope(|scope| {
        let syncing = scope.spawn(|| {
            let mut newest = None;
            while !has_ended.load(Ordering::Acquire) {
                let Ok(synced) = log.sync().map(index) else { break };
                assert!(synced >= newest, "{synced:?} after {newest:?}");
                newest = synced;
                if newest > Some(0) && !has_synced.swap(true, Ordering::AcqRel) {
                    disk.end_after(n_calls);
                }
            }
            newest
        });
        let mut offset = 0;
        for index in (1..).take_while(|_| !syncing.is_finished()) {
            if index % 7 == 0 {
                if store_blank(log, id(index, 3)).is_err() {
                    break;
                }
                continue;
            }
            let frames = to_frames(&batch(index, offset, &[b"some", b"of", b"a batch"]));
            if receive(log, id(index, 3), &frames).is_err() {
                break;
            }
            offset += 3;
        }
        has_ended.store(true, Ordering::Release);
        let synced = syncing.join().expect("no panic");
        assert!(disk.has_ended(), "the log rejects entries");
        synced.expect("a synced entry")
    })
}

#[test]
fn what_a_sync_reports_while_others_append_survives_a_power_cut() {
    let mut random = Random::new(seed());
    for _ in 0..40 {
        let disk = MemoryDisk::new(random.happens(50));
        let fs = Arc::new(disk.clone());
        let log = MemberLog::create_on(
            fs,
            Path::new(DIR),
            small_segments(),
            (1, 7),
            &Boundary::default(),
        );
        let log = log.expect("a new member");
        store_blank(&log, id(0, 3)).expect("an entry");
        let synced = append_and_sync_until_power_cut(&log, &disk, random.within(0..=180));
        drop(log);
        let fs = Arc::new(disk.after(End::PowerCut, &mut random));
        let log = MemberLog::open_on(fs, Path::new(DIR), small_segments()).expect("a member");
        assert!(log.refusal().is_none(), "{:?}", log.refusal());
        assert!(
            index(log.last()) >= Some(synced),
            "{synced} is lost: {:?} is the newest",
            log.last()
        );
    }
}
