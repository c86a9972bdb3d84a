//! The catalog's fields for a bucket, in rounds, in the checkpoint, and for readers of the directory.

use std::ops::ControlFlow;
use std::sync::Arc;

use super::history::{self, History};
use super::memory_disk::MemoryDisk;
use super::node;
use crate::log::Edit;
use crate::log::catalog::{BucketState, Eviction, ObjectId};
use crate::log::node::replica::{Checkpoint, Command, Replica, Round};
use crate::log::node::wal::Boundary;
use crate::log::{Catalog, LogError, LogId, LogName, LogReader, Offset, PackOptions};

const ROUND: &[u8] = include_bytes!("../../../../../tests/data/round-with-bucket");
const CHECKPOINT: &[u8] = include_bytes!("../../../../../tests/data/checkpoint-with-bucket");

const EVICTION: Eviction = Eviction {
    start: Offset(1),
    end: Offset(2),
    last_timestamp_us: 1_800_000_000_000_000,
    was_compacted: false,
};

pub(super) fn state() -> Arc<BucketState> {
    let id = |cycle, random| ObjectId { cycle, random };
    Arc::new(BucketState {
        former: None,
        url: "s3://backups/prod".to_owned(),
        confirmed: Some(id(5, 0x555)),
        attempts: vec![id(6, 0x666), id(6, 0x667)],
        evicts: true,
    })
}

fn commands() -> Vec<(LogId, Command<'static>)> {
    let commands = [
        Command::Edit(Edit::SetBucket(state())),
        Command::Edit(Edit::SetEviction(LogName::default(), EVICTION)),
    ];
    commands.map(|command| (LogId::default(), command)).into()
}

fn node_after_eviction(disk: &MemoryDisk) -> Replica {
    let mut history = History::empty();
    history.push_unmodelled(vec![history::append(LogId::default(), 0, 3)]);
    history.push_unmodelled(commands());
    history.push_unmodelled(vec![(LogId::default(), Command::Trim(EVICTION.end))]);
    let replica = node::create(disk);
    (0..3).for_each(|_| node::receive(&replica, &history).unwrap());
    node::apply_all(&replica).unwrap();
    replica
}

#[test]
fn a_round_with_a_bucket_is_written_and_read_as_ever() {
    let round = Round { id: 1, after: 0, commands: commands() };
    assert_eq!(round.encode(), ROUND);
    assert_eq!(Round::decode(ROUND), Ok(round));
}

#[test]
fn a_checkpoint_with_a_bucket_is_written_and_read_as_ever() {
    let mut catalog = Catalog::default();
    for (_, command) in commands() {
        let Command::Edit(edit) = command else { panic!("{command:?} is no edit") };
        catalog.put(edit.clone());
    }
    let catalog = Arc::new(catalog);
    let checkpoint = Checkpoint { catalog, ..Checkpoint::of_boundary(Boundary::default()) };
    assert_eq!(checkpoint.encode().unwrap(), CHECKPOINT);
    assert_eq!(Checkpoint::decode(CHECKPOINT), Some(checkpoint));
}

#[test]
fn a_node_gets_the_fields_from_its_wal_and_then_from_its_checkpoint() {
    let disk = MemoryDisk::new(false);
    let replica = node_after_eviction(&disk);
    let applied = replica.catalog();
    assert_eq!(
        (&applied.bucket, applied.eviction(&LogName::default())),
        (&Some(state()), EVICTION)
    );

    replica.checkpoint().unwrap();
    replica.close().unwrap();
    drop(replica);
    assert_eq!(node::open(&disk).unwrap().catalog(), applied);
}

#[test]
fn a_reader_of_the_directory_reports_evicted_records_that_a_pack_has_dropped() {
    let disk = MemoryDisk::new(false);
    let replica = node_after_eviction(&disk);
    let log = replica.log(LogId::default()).unwrap();
    replica.seal(&log).unwrap();
    let open_reader = || LogReader::open_on(Arc::new(disk.clone()), node::dir()).unwrap();
    let [opened_before, of_one_record] = [open_reader(), open_reader()];

    let before = replica.prepare_pass(&log, log.extent().append_offset, &mut true, 0).unwrap();
    let options = PackOptions { compress: true, before, ..PackOptions::default() };
    let control = &mut |_| ControlFlow::Continue(());
    replica.with_log(&log, |open| replica.pack((&log, open), &options, 0, control)).unwrap();

    assert_eq!(open_reader().lowest_offset(), EVICTION.end, "SKIPPED");
    let evicted = of_one_record.read(EVICTION.start);
    assert!(matches!(evicted, Err(LogError::Evicted { .. })), "SKIPPED: {evicted:?}");
    for reader in [opened_before, open_reader()] {
        let first_from = |offset| Ok(reader.scan(offset)?.next_record().unwrap()?.offset);
        let evicted = first_from(EVICTION.start);
        assert!(matches!(evicted, Err(LogError::Evicted { .. })), "SKIPPED: {evicted:?}");
        assert_eq!(first_from(EVICTION.end).unwrap(), EVICTION.end);
        assert_eq!(reader.log_start().unwrap(), EVICTION.start);
    }
}
