//! The bytes of deleted records in a round and in the checkpoint.

use std::sync::Arc;

use crate::log::Edit;
use crate::log::catalog::Checkpoint;
use crate::log::node::replica::round::{Command, Round};
use crate::log::node::wal::Boundary;
use crate::log::{LogId, LogName, Offset};

const ROUND: &[u8] = include_bytes!("../../../../../tests/data/round-with-deletion");
const CHECKPOINT: &[u8] = include_bytes!("../../../../../tests/data/checkpoint-with-deletion");

#[test]
fn a_round_with_a_deletion_is_written_and_read_as_ever() {
    let commands =
        vec![(LogId::default(), Command::Edit(Edit::DeleteRecords(LogName::default(), Offset(3))))];
    let round = Round { id: 1, after: 0, commands };
    assert_eq!(round.encode(), ROUND);
    assert_eq!(Round::decode(ROUND), Ok(round));
}

#[test]
fn a_checkpoint_with_a_deletion_is_written_and_read_as_ever() {
    let mut checkpoint =
        Checkpoint::of_boundary(Boundary { next_offset: Offset(3), ..Boundary::default() });
    Arc::make_mut(&mut checkpoint.catalog).put_deleted_to(&LogName::default(), Offset(3));
    assert_eq!(checkpoint.encode().unwrap(), CHECKPOINT);
    assert_eq!(Checkpoint::decode(CHECKPOINT), Some(checkpoint));
}
