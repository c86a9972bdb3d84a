//! The rules of the producer table, row by row, and against a log that forgets nothing.

use super::*;
use crate::log::log::producers::SEQUENCE_MODULUS;

const NEXT: Offset = Offset(1000);

fn producer(id: u64, epoch: u16, sequence: u64) -> Claim {
    let id = u128::from(id).to_le_bytes();
    Claim::of(ProducerStamp { id, epoch, sequence: sequence as u32 })
}

const fn content(n_records: u32) -> BatchContent {
    BatchContent { n_records, checksum: 7 }
}

fn code(table: &ProducerTable, producer: Claim) -> Result<Decision, &'static str> {
    table.apply_rules(&producer, content(2), NEXT).map_err(|error| error.stable_code().row().name)
}

#[test]
fn a_known_producer_may_repeat_five_batches_or_continue() {
    let mut table = ProducerTable::new(Offset(0));
    for number in 0..6 {
        table.note(producer(1, 3, 2 * number).stamp, content(2), Offset(10 * number));
    }
    for (epoch, sequence, expected) in [
        (3, 10, Ok(Decision::Duplicate(Offset(50)))),
        (3, 2, Ok(Decision::Duplicate(Offset(10)))),
        (3, 12, Ok(Decision::Append)),
        (4, 0, Ok(Decision::Append)),
        (3, 0, Err("sequence_out_of_order")),
        (3, 11, Err("sequence_out_of_order")),
        (3, 13, Err("sequence_out_of_order")),
        (4, 12, Err("sequence_out_of_order")),
        (2, 0, Err("producer_fenced")),
    ] {
        assert_eq!(code(&table, producer(1, epoch, sequence)), expected, "{epoch}, {sequence}");
    }
    let reused = table.apply_rules(&producer(1, 3, 10), content(3), NEXT);
    assert_eq!(reused, Err(ProducerError::SequenceReused { first_offset: Offset(50) }));
}

#[test]
fn sequences_wrap() {
    let mut table = ProducerTable::new(Offset(5));
    table.note(producer(1, 0, SEQUENCE_MODULUS - 1).stamp, content(2), Offset(5));
    assert_eq!(code(&table, producer(1, 0, 1)), Ok(Decision::Append));
}

#[test]
fn an_unknown_producer_is_rejected_if_it_may_have_been_forgotten() {
    for (horizon, sequence, not_before, expected) in [
        (0, 0, None, Ok(Decision::Append)),
        (0, 2, None, Err("producer_unknown")),
        (5, 2, None, Ok(Decision::Append)),
        (5, 2, Some(5), Ok(Decision::Append)),
        (5, 0, Some(4), Err("producer_unknown")),
    ] {
        let producer = Claim { not_before: not_before.map(Offset), ..producer(1, 0, sequence) };
        assert_eq!(code(&ProducerTable::new(Offset(horizon)), producer), expected, "{producer:?}");
    }
}

#[test]
fn a_leader_adds_only_its_batches_that_are_not_applied_yet() {
    let mut applied = ProducerTable::new(Offset(0));
    let mut own = ProducerTable::new(Offset(4));
    for number in 0..5 {
        let stamp = producer(1, 0, 2 * number).stamp;
        if number < 4 {
            applied.note(stamp, content(2), Offset(2 * number));
        }
        if number >= 2 {
            own.note(stamp, content(2), Offset(2 * number));
        }
    }
    own.rebuild(applied, Offset(8));
    for sequence in [0, 2, 4, 6, 8] {
        assert_eq!(code(&own, producer(1, 0, sequence)), Ok(Decision::Duplicate(Offset(sequence))));
    }
}

#[test]
fn many_new_producers_do_not_displace_the_older_keys() {
    let key = producer(9, KEY_EPOCH, 0);
    let mut older = ProducerTable::new(Offset(0));
    older.note(key.stamp, content(1), Offset(0));
    older.note(producer(2, 0, 0).stamp, content(1), Offset(1));
    let mut table = ProducerTable { capacities: [3, 3], ..ProducerTable::new(Offset(2)) };
    (2..7).for_each(|id| table.note(producer(id, 0, 1).stamp, content(1), Offset(id)));
    table.rebuild(older, Offset(2));
    assert_eq!(table.apply_rules(&key, content(1), NEXT), Ok(Decision::Duplicate(Offset(0))));
    let forgotten = Claim { not_before: Some(Offset(2)), ..producer(2, 0, 1) };
    assert_eq!(code(&table, forgotten), Err("producer_unknown"));
}

/// A tiny table, which restarts and rebuilds from a few batches, gets retries of all earlier batches.
#[test]
fn with_not_before_no_retry_is_appended_twice() {
    let tiny = |start| ProducerTable { capacities: [3, 3], ..ProducerTable::new(Offset(start)) };
    let mut random = fastrand::Rng::with_seed(1);
    let mut n_duplicates = 0;
    let mut n_unknown = 0;
    let mut table = tiny(0);
    let mut log = Vec::<Claim>::new();
    let mut sequences = [0; 8];
    for _ in 0..20_000 {
        let next = Offset(log.len() as u64);
        if random.u8(..30) == 0 {
            table = tiny(next.0);
        }
        let id = random.usize(..8);
        let is_retry = !log.is_empty() && random.bool();
        let retried = log.len().saturating_sub(random.usize(1..20));
        let batch = match is_retry {
            true => log[retried],
            false if id == 0 => producer(8 + next.0, KEY_EPOCH, 0),
            false => producer(id as u64, 0, sequences[id]),
        };
        let batch = Claim { not_before: batch.not_before.or(Some(next)), ..batch };
        if table.decide(&batch, content(1), next) == Ok(None) {
            let mut older = tiny(table.start.0.saturating_sub(6));
            for at in older.start.0..table.start.0 {
                older.note(log[at as usize].stamp, content(1), Offset(at));
            }
            table.rebuild(older, table.start);
        }
        match table.apply_rules(&batch, content(1), next) {
            Ok(Decision::Append) => {
                assert!(!is_retry, "batch {retried} is appended again at {next}");
                table.note(batch.stamp, content(1), next);
                log.push(batch);
                sequences[id] += 1;
            }
            Ok(Decision::Duplicate(at)) => {
                assert!(is_retry && at == Offset(retried as u64), "{at} for {retried}");
                n_duplicates += 1;
            }
            Err(error) => {
                assert!(is_retry, "a new batch is rejected: {error}");
                n_unknown += 1;
            }
        }
    }
    assert!(n_duplicates > 1000 && n_unknown > 1000, "{n_duplicates}, {n_unknown}");
}

#[test]
fn a_full_table_of_keys_takes_40_bytes_for_each_and_so_does_a_copy() {
    let note = |table: &mut ProducerTable, number| {
        table.note(producer(number, KEY_EPOCH, 0).stamp, content(2), Offset(2 * number));
    };
    let mut original = ProducerTable::new(Offset(0));
    (0..40_000).for_each(|number| note(&mut original, number));
    let mut table = original.clone();
    (40_000..70_000).for_each(|number| note(&mut table, number));

    assert_eq!(table.memory_bytes(), 40 * 65_536);
    for number in 0..70_000 {
        let is_kept = number >= 70_000 - 65_536;
        let stored = Decision::Duplicate(Offset(2 * number));
        let expected = if is_kept { stored } else { Decision::Append };
        assert_eq!(code(&table, producer(number, KEY_EPOCH, 0)), Ok(expected));
    }
}

/// Frames can have a key several times. It then counts once, is as young as its newest batch, and keeps five batches.
#[test]
fn a_key_that_was_stored_again_is_remembered_like_a_producer() {
    let mut random = fastrand::Rng::with_seed(1);
    let mut keys = ProducerTable { capacities: [0, 8], ..ProducerTable::new(Offset(0)) };
    let mut producers = ProducerTable { capacities: [8, 0], ..ProducerTable::new(Offset(0)) };
    let offsets = |table: &ProducerTable| {
        let mut offsets = Vec::from_iter(table.batches().iter().map(|batch| batch.first_offset));
        offsets.sort_unstable();
        offsets
    };
    for offset in 0..3000 {
        let id = random.u64(..9 + offset / 100);
        let content = content(random.u32(1..3));
        keys.note(producer(id, KEY_EPOCH, 0).stamp, content, Offset(offset));
        producers.note(producer(id, 0, 0).stamp, content, Offset(offset));

        assert_eq!((offsets(&keys), keys.horizon()), (offsets(&producers), producers.horizon()));
        for id in 0..40 {
            let expected = code(&producers, producer(id, 0, 0));
            assert_eq!(code(&keys, producer(id, KEY_EPOCH, 0)), expected, "{id} at {offset}");
        }
    }
    assert!(keys.keys.memory_bytes() <= 8 * 40);
}

#[test]
fn the_newest_keys_are_found_while_their_numbers_wrap_around() {
    let id = |number: u64| u128::from(number).to_be_bytes();
    let mut ring = KeyRing { first_number: u32::MAX - 50, ..KeyRing::default() };
    for newest in 0..200_u64 {
        let oldest = newest.saturating_sub(15);
        ring.pop_before(Offset(oldest));
        ring.push(id(newest), BatchContent::default(), Offset(newest));
        for number in 0..200 {
            let expected = (oldest..=newest).contains(&number).then_some(Offset(number));
            assert_eq!(ring.get(&id(number)).map(|batch| batch.first_offset), expected);
        }
    }
}
