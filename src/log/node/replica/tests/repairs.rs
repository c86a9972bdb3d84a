//! The obstacles to a repair that `tests/simulation/repairs` can't set up: a peer's copy, and too little space.

use std::ops::ControlFlow;

use super::memory_disk::MemoryDisk;
use super::packs::{HOUR_US, LOG, N_ROUNDS, Updates, pass};
use crate::log::node::replica::{Protection, RepairError, Replica};
use crate::log::{Offset, PackProgress, PassControl};

/// The space that a disk has for a pack.
struct Room {
    size_bytes: u64,
    reserved_bytes: u64,
}

impl Room {
    const fn of(size_bytes: u64) -> Room {
        Room { size_bytes, reserved_bytes: 0 }
    }
}

impl PassControl for Room {
    fn check(&mut self, _: PackProgress) -> ControlFlow<()> {
        ControlFlow::Continue(())
    }

    fn free_bytes(&mut self) -> u64 {
        self.size_bytes - self.reserved_bytes
    }

    fn set_temporary_bytes(&mut self, n_bytes: u64) {
        self.reserved_bytes = n_bytes;
    }
}

/// A node, and a peer that has compacted the same log.
fn nodes(updates: &Updates) -> [Replica; 2] {
    let nodes = [(); 2].map(|()| updates.node(&MemoryDisk::new(true), N_ROUNDS));
    assert!(pass(&nodes[1], HOUR_US, false).unwrap().n_removed > 0);
    nodes
}

/// Replaces the node's first segment by the records of the peer.
fn repair([own, peer]: &[Replica; 2], now_us: u64, room: &mut Room) -> Result<(), RepairError> {
    let log = own.log(LOG).unwrap();
    let of_peer = peer.log(LOG).unwrap();
    let mut repair = own.begin_repair(&log, Offset(0), now_us)?;
    while !repair.missing().is_empty() {
        let frames = peer.with_log(&of_peer, |open| open.read_frames(repair.missing())).unwrap();
        own.extend_repair(&log, &mut repair, Some(frames))?;
        repair.flush(room)?;
    }
    let repaired = repair.finish(room)?;
    own.commit_repair(&log, repaired, now_us, &|_, _, _| Ok(None)).map(drop)
}

#[test]
fn a_repair_compacts_nothing_while_a_peer_copies_the_log() {
    let updates = Updates::random(7, N_ROUNDS);
    let nodes = nodes(&updates);
    nodes[0].log(LOG).unwrap().note_copy(Offset(0), HOUR_US);
    let during = repair(&nodes, HOUR_US + 1, &mut Room::of(u64::MAX));
    assert!(matches!(during, Err(RepairError::Protected(Protection::Copy))), "{during:?}");
    repair(&nodes, 2 * HOUR_US, &mut Room::of(u64::MAX)).unwrap();
    updates.check(&nodes[0]);
}

#[test]
fn a_repair_reserves_the_space_of_its_pack_and_takes_no_more_than_is_free() {
    let updates = Updates::random(7, N_ROUNDS);
    let repaired = nodes(&updates);
    let mut room = Room::of(u64::MAX);
    repair(&repaired, HOUR_US, &mut room).unwrap();
    let pack_bytes = repaired[0].log(LOG).unwrap().segments()[0].store_bytes;
    assert!(room.reserved_bytes >= pack_bytes, "{} of {pack_bytes}", room.reserved_bytes);

    let short = nodes(&updates);
    let segments = || short[0].log(LOG).unwrap().segments();
    let before = segments();
    let failed = repair(&short, HOUR_US, &mut Room::of(room.reserved_bytes - 1));
    let is_enough = |n_bytes| n_bytes >= room.reserved_bytes;
    assert!(matches!(failed, Err(RepairError::NoSpace(it)) if is_enough(it)), "{failed:?}");
    assert_eq!(segments(), before);
    repair(&short, HOUR_US, &mut Room::of(room.reserved_bytes)).unwrap();
}
