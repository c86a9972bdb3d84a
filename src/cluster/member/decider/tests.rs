//! The decisions that depend on the order within a round, on the term, or on the members.

use std::path::Path;
use std::time::Duration;

use super::*;
use crate::cluster::raft::tests::alone;
use crate::log::Edit;
use crate::log::copies::restore::{
    ChunkHead, CopiedLog, RestoreStep, RestoredLog, Swap, VerifiedChunk,
};
use crate::log::node::replica::{EntryKind, WalEntry};
use crate::log::node::wal::EntryId;
use crate::log::producers::Claim;
use crate::log::{
    Change, Definition, DefinitionChange, Log, LogEntry, LogName, LogSettings, NumberEdit,
    ProducerEpoch, ProducerStamp, SegmentInfo, SettingsChange, Successor, TransactionChange,
    TransactionError, TransactionOutcome, compressed_batch,
};
use crate::service::ServiceError;
use crate::service::{Batch, Producer};

const TERM: u64 = 3;
const PRODUCER: ProducerEpoch = ProducerEpoch { id: 5, epoch: 0 };

fn log() -> LogRef {
    (LogName::new("t").unwrap(), LogId(7))
}

fn in_term(term: u64, change: TransactionChange) -> LeaderRequest {
    LeaderRequest::Transaction { term: Some(term), id: "id".to_owned(), change }
}

fn init() -> LeaderRequest {
    let init = TransactionChange::Init {
        timeout_ms: 1000,
        named: None,
        new_producer_id: PRODUCER.id,
        max_timeout_ms: 1000,
    };
    in_term(TERM, init)
}

fn join() -> LeaderRequest {
    let logs = vec![(log().0, log().1, Offset(0))];
    in_term(TERM, TransactionChange::Join { producer: PRODUCER, logs })
}

fn end(outcome: TransactionOutcome) -> LeaderRequest {
    in_term(TERM, TransactionChange::End { producer: PRODUCER, outcome })
}

fn plain() -> LeaderRequest {
    LeaderRequest::Append {
        log: log(),
        append: Append::new(Records::Separate(Batch::of(NewRecord::new("a"))), None),
    }
}

fn produce(transaction: u64, sequence: u32) -> LeaderRequest {
    produce_since(None, transaction, sequence)
}

fn produce_since(not_before: Option<Offset>, transaction: u64, sequence: u32) -> LeaderRequest {
    let stamp = ProducerStamp { id: [1; 16], epoch: 0, sequence };
    let claim = Claim { stamp, not_before, may_start_anywhere: true, transaction };
    let producer = Some(Producer { claim });
    LeaderRequest::Append {
        log: log(),
        append: Append::new(Records::Separate(Batch::of(NewRecord::new("a"))), producer),
    }
}

/// A decider that has created the log, started the producer, and then accepted these requests, all in one round.
async fn decider_after(dir: &Path, requests: impl IntoIterator<Item = LeaderRequest>) -> Decider {
    let (consensus, _) = alone::start(dir).await;
    decider_on(&consensus, requests).await
}

async fn decider_on(
    consensus: &Consensus,
    requests: impl IntoIterator<Item = LeaderRequest>,
) -> Decider {
    let mut decider = Decider::new(consensus, TERM, 1, NodeLimits::default(), 1000);
    let (name, id) = log();
    let create = Change::Create { name, id, settings: LogSettings::default(), max_logs: 0 };
    for request in [LeaderRequest::Change(create), init()].into_iter().chain(requests) {
        let outcome = decider.decide(&request).await;
        assert!(!matches!(outcome, Outcome::Rejected(_) | Outcome::NotLeader), "{outcome:?}");
    }
    decider
}

async fn rejection(decider: &mut Decider, request: LeaderRequest) -> ServiceError {
    match decider.decide(&request).await {
        Outcome::Rejected(rejection) => rejection,
        accepted => panic!("{accepted:?}"),
    }
}

#[tokio::test]
async fn a_join_stands_between_the_appends_before_and_after_it() {
    let dir = tempfile::tempdir().unwrap();
    let decider = decider_after(dir.path(), [plain(), plain(), join(), produce(1, 0)]).await;
    let of_log = decider.round.commands.iter().filter(|(id, _)| *id == log().1);
    let commands = Vec::from_iter(of_log.map(|(_, command)| command));
    let join = Command::Edit(Edit::Number(
        LogName::default(),
        NumberEdit::Join { number: 1, end: Offset(2) },
    ));
    assert!(
        matches!(commands[1..], [Command::Append(..), middle, Command::Append(..)] if *middle == join),
        "{commands:?}"
    );
}

#[tokio::test]
async fn a_batch_is_rejected_once_its_transaction_has_ended() {
    let dir = tempfile::tempdir().unwrap();
    let requests = [join(), produce(1, 0), end(TransactionOutcome::Commit)];
    let decider = &mut decider_after(dir.path(), requests).await;
    for late in [produce(1, 0), produce(1, 1), produce(2, 1)] {
        let rejection = rejection(decider, late).await;
        assert!(matches!(rejection.transaction_error(), Some(TransactionError::NotOpen)));
    }
}

#[tokio::test]
async fn only_a_batch_of_the_same_transaction_is_a_duplicate() {
    let dir = tempfile::tempdir().unwrap();
    let requests = [join(), produce(1, 0), end(TransactionOutcome::Abort), join(), produce(2, 1)];
    let decider = &mut decider_after(dir.path(), requests).await;
    assert_eq!(rejection(decider, produce(2, 0)).await.code(), "sequence_reused");
    let retry = decider.decide(&produce(2, 1)).await;
    assert!(matches!(retry, Outcome::Appended { first: Offset(1), is_duplicate: true }));
}

#[tokio::test]
async fn a_leader_that_is_never_idle_frees_the_producers_of_closed_logs() {
    let dir = tempfile::tempdir().unwrap();
    let (consensus, resume) = alone::stalled(dir.path()).await;
    resume();
    let (name, id) = log();
    // New settings close the log.
    let change = SettingsChange::default();
    let close = LeaderRequest::Change(Change::Configure { name, id, change });
    let decider = &mut decider_on(&consensus, [produce(0, 0), close]).await;
    let keeps_tail = |decider: &mut Decider| {
        decider.producer_bytes = MAX_TABLES_BYTES + 1;
        decider.limit_memory();
        decider.tails.contains_key(&id)
    };
    let round = decider.finish_round();
    assert!(keeps_tail(decider), "the next append would get an offset that is taken");

    consensus.propose(round.into()).await.await.unwrap();
    let append = Append::new(Records::Separate(Batch::of(NewRecord::new("a"))), None);
    decider.decide(&LeaderRequest::Append { log: Default::default(), append }).await;
    let _in_flight = decider.finish_round();
    assert!(!keeps_tail(decider));
    let retry = decider.decide(&produce(0, 0)).await;
    assert!(
        matches!(retry, Outcome::Appended { first: Offset(0), is_duplicate: true }),
        "{retry:?}"
    );
}

#[tokio::test]
async fn an_idle_copy_of_a_producer_table_is_dropped_once_its_batches_are_applied() {
    let dir = tempfile::tempdir().unwrap();
    let (consensus, resume) = alone::stalled(dir.path()).await;
    resume();
    let decider = &mut decider_on(&consensus, [produce(0, 0)]).await;
    let bytes_after_unload = |decider: &mut Decider, now| {
        let tail = decider.tails.get_mut(&log().1).unwrap();
        tail.unload_if_idle(&decider.replica, log().1, now);
        decider.replica.producer_budget().used_bytes()
    };
    assert_eq!(bytes_after_unload(decider, Instant::now() + IDLE_TIME), 512);

    let round = decider.finish_round();
    consensus.propose(round.into()).await.await.unwrap();
    assert_eq!(bytes_after_unload(decider, Instant::now()), 2 * 512);
    assert_eq!(bytes_after_unload(decider, Instant::now() + IDLE_TIME), 512);
    let retry = decider.decide(&produce_since(Some(Offset(1)), 0, 0)).await;
    assert!(matches!(retry, Outcome::Appended { first: Offset(0), is_duplicate: true }));
}

#[tokio::test]
async fn the_decider_keeps_no_aborts() {
    let dir = tempfile::tempdir().unwrap();
    let decider = decider_after(dir.path(), [join(), end(TransactionOutcome::Abort)]).await;
    let numbers = &decider.catalog.get(&log().0).unwrap().numbers;
    assert_eq!((numbers.n_aborts(), numbers.n_unsaved()), (1, 0));
}

#[tokio::test]
async fn a_trim_stops_at_the_stable_offset() {
    let dir = tempfile::tempdir().unwrap();
    let decider = &mut decider_after(dir.path(), [plain(), join(), produce(1, 0), plain()]).await;
    let segment = |base| SegmentInfo::new(Offset(base)..Offset(base + 1), 1, 1);
    let trim = LeaderRequest::Remove {
        log: log(),
        kind: RemovalKind::Retention,
        before: Offset(3),
        segments: (0..3).map(segment).collect(),
    };
    assert!(matches!(decider.decide(&trim).await, Outcome::Trimmed(Offset(1))));
    decider.decide(&end(TransactionOutcome::Abort)).await;
    assert!(matches!(decider.decide(&trim).await, Outcome::Trimmed(Offset(3))));
}

/// A replacement of the log, and the requests for it.
fn staged() -> LogEntry {
    let mut entry = LogEntry::new(log().0, LogId(8), LogSettings::default());
    entry.is_replacement = true;
    entry
}

fn copy(offset: u64) -> LeaderRequest {
    let chunk =
        VerifiedChunk::new(ChunkHead::gap(Offset(offset)..Offset(offset + 1)), Vec::new()).unwrap();
    LeaderRequest::Restore(RestoreStep::Append(log().0, staged().id, chunk))
}

fn swap(end: u64) -> LeaderRequest {
    let end = Offset(end);
    let offsets = Offset(0)..end;
    let successor = Successor {
        entry: staged(),
        offsets,
        first_live: end,
        keeps_offsets: true,
        holes_end: None,
    };
    let entry = LogEntry::new(log().0, log().1, LogSettings::default());
    let live = vec![CopiedLog { entry, end, last_tag: None }];
    LeaderRequest::Restore(RestoreStep::Swap(Swap {
        successors: vec![successor],
        live,
        may_pause: false,
    }))
}

#[tokio::test]
async fn what_races_a_swap_within_its_round_stops_it_or_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let begin = RestoreStep::Begin(vec![RestoredLog { entry: staged(), ..RestoredLog::default() }]);
    let requests = [plain(), LeaderRequest::Restore(begin), copy(0), plain()];
    let decider = &mut decider_after(dir.path(), requests).await;
    let n_commands = decider.round.commands.len();
    assert_eq!(rejection(decider, swap(1)).await.code(), "topic_busy");
    assert_eq!(decider.round.commands.len(), n_commands);

    for request in [copy(1), join()] {
        decider.decide(&request).await;
    }
    assert_eq!(rejection(decider, swap(2)).await.code(), "transaction_open");
    decider.decide(&end(TransactionOutcome::Commit)).await;
    assert!(matches!(decider.decide(&swap(2)).await, Outcome::Changed(_)));
    for late in [plain(), join()] {
        assert_eq!(rejection(decider, late).await.code(), "log_replaced");
    }
}

#[tokio::test]
async fn the_timeout_of_an_earlier_term_aborts_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let decider = &mut decider_after(dir.path(), [join()]).await;
    let open = decider.catalog.transaction("id").unwrap().open.as_ref();
    let started_us = open.map(|open| open.started_us);
    let timeout = |term| in_term(term, TransactionChange::Abort { started_us, new_producer_id: 9 });
    assert!(matches!(decider.decide(&timeout(TERM - 1)).await, Outcome::NotLeader));
    assert_eq!(decider.catalog.open_transactions().count(), 1);
    decider.decide(&timeout(TERM)).await;
    assert_eq!(decider.catalog.open_transactions().count(), 0);
}

#[tokio::test]
async fn the_results_of_a_change_of_logs_are_commands_in_the_order_of_all_releases() {
    let dir = tempfile::tempdir().unwrap();
    let mut decider = decider_after(dir.path(), []).await;
    decider.finish_round();
    let (name, id) = log();
    let change = DefinitionChange { n_replicas: Some(3), ..DefinitionChange::default() };
    let define = Change::Define { name: name.clone(), id, change };
    let configure = Change::Configure { name: name.clone(), id, change: SettingsChange::default() };
    let delete = Change::Delete { name, id };

    decider.change(&Change::All(vec![delete.clone(), configure.clone()])).unwrap_err();
    assert_eq!(decider.round.commands, [], "a change that is rejected in part adds nothing");

    decider.change(&Change::All(vec![configure.clone(), define, configure, delete])).unwrap();
    let configured = || Command::Configure(LogSettings::default());
    let defined = || Command::Define(Definition::new(Some(3), []));
    let expected = [configured(), defined(), defined(), configured(), Command::Delete];
    assert_eq!(decider.round.commands, expected.map(|command| (id, command)));
}

#[tokio::test]
async fn a_node_learns_the_times_of_compressed_batches_from_the_round_once_no_rollback_is_possible()
{
    for has_mark in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let mut features = vec![StoredFeature::CompressedBatches];
        features.extend(has_mark.then_some(StoredFeature::ColumnBlocks));
        let marks = features.into_iter().map(|it| LeaderRequest::Change(Change::Use(it)));
        // The oldest time is in the first batch, and the greatest delay in the second.
        let appends = [[1000, 9000], [5000, 4000], [9000, 9500]].map(|times_ms| {
            let records = Records::Storable(Box::new(compressed_batch(&times_ms)));
            LeaderRequest::Append { log: log(), append: Append::new(records, None) }
        });
        let mut decider = decider_after(dir.path(), marks.chain(appends)).await;
        let entry = WalEntry { kind: EntryKind::Round, bytes: &decider.finish_round() };
        let replica = &decider.replica;
        replica.apply(EntryId { index: 0, term: TERM }, Some(entry), &mut |_| {}).unwrap();

        let check = |open: &Log| {
            assert_eq!(open.index_times(Offset(0)..Offset(6), Duration::ZERO), has_mark);
            if has_mark {
                assert_eq!(open.first_candidate(Offset(0), 1_000_000), Offset(6));
                let look_up_us = open.last_candidates(1_000_001).time_to_look_up(Offset(0));
                assert_eq!(look_up_us, Some(1_000_001 + 5_000_000));
            }
            Ok(())
        };
        replica.with_log(&replica.log(log().1).unwrap(), check).unwrap();
    }
}
