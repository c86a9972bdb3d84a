//! The catalog's fields for a bucket, in rounds and in the checkpoint.

use std::sync::Arc;

use super::history::{self, History};
use super::memory_disk::MemoryDisk;
use super::node;
use crate::log::catalog::{BucketState, Eviction, ObjectId};
use crate::log::member::Boundary;
use crate::log::replica::{Checkpoint, Command, Round};
use crate::log::{Catalog, LogId, LogName, Offset};

const ROUND: &[u8] = include_bytes!("../../../../tests/data/round-with-bucket");
const CHECKPOINT: &[u8] = include_bytes!("../../../../tests/data/checkpoint-with-bucket");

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
    let commands = [Command::SetBucket(state()), Command::SetEviction(EVICTION)];
    commands.map(|command| (LogId::default(), command)).into()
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
        catalog.put(command.to_edit(&LogName::default()).unwrap());
    }
    let catalog = Arc::new(catalog);
    let checkpoint = Checkpoint { catalog, ..Checkpoint::of_boundary(Boundary::default()) };
    assert_eq!(checkpoint.encode().unwrap(), CHECKPOINT);
    assert_eq!(Checkpoint::decode(CHECKPOINT), Some(checkpoint));
}

#[test]
fn a_node_gets_the_fields_from_its_wal_and_then_from_its_checkpoint() {
    let mut history = History::empty();
    history.push_unmodelled(vec![history::append(LogId::default(), 0, 3)]);
    history.push_unmodelled(commands());
    history.push_unmodelled(vec![(LogId::default(), Command::Trim(EVICTION.end))]);
    let disk = MemoryDisk::new(false);
    let replica = node::create(&disk);
    (0..3).for_each(|_| node::receive(&replica, &history).unwrap());
    node::apply_all(&replica).unwrap();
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
