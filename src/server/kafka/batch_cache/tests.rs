//! Tests the bound of the cache, and what a fetch finds there while the outcome of an append is on its way.

use std::future::ready;
use std::pin::pin;

use futures_util::FutureExt;

use super::*;
use crate::log::{Appended, Durability, LogName};
use crate::server::limits::large_logs::{LOG, LargeLogs};
use crate::service::Record;
use crate::wire::kafka::batch::RecordBatch;
use crate::wire::kafka::compressor::compress_batches;
use crate::wire::kafka::fetched::{BatchOptions, BatchWriter};

const CODEC: BatchCodec = BatchCodec::Lz4;

async fn open_log(logs: &LargeLogs) -> (LogHandle, Series) {
    let log = logs.registry.get(&LogName::new(LOG).expect("a name"), None).await.expect("a log");
    log.read(Offset(0)).await.expect("a record");
    let series = Series::of(&log, CODEC).expect("the log is open");
    (log, series)
}

fn batch_of(record: &Record) -> Option<Resendable> {
    let options = BatchOptions { needs_record: true, ..<_>::default() };
    let mut writer = BatchWriter::new(options, 1);
    let record = Record { value: vec![0; 1000].into(), ..record.clone() };
    writer.push(&record.borrowed()).expect("it is needed");
    let batch = RecordBatch::check(&compress_batches(CODEC, &writer.finish().bytes).into())
        .expect("a batch");
    batch.decompress(1 << 20).expect("it is compressed").resendable
}

#[tokio::test]
async fn a_batch_is_expected_until_its_outcome_arrives_even_if_its_producer_is_gone() {
    let logs = LargeLogs::new().await;
    let (log, series) = open_log(&logs).await;
    let record = log.read(Offset(0)).await.expect("a record");
    let next = log.info().next;
    let appended =
        Appended { first_offset: next, last_offset: next, durability: Durability::Fsync };
    let receipt = |is_duplicate| Ok(Receipt { appended, is_duplicate });
    for (outcome, is_kept) in
        [(receipt(false), true), (receipt(true), false), (Err(ServiceError::AnswerLost), false)]
    {
        let cache = Arc::<BatchCache>::default();
        let (answer, pending) = PendingAppend::new();
        drop(cache.keep(&log, batch_of(&record), 0, ready(Ok(pending))).await);
        assert!(matches!(cache.look_up((series, Offset(next.0 - 1))), Lookup::Miss(None)));
        let mut waiting = pin!(cache.wait_for((series, next)));
        assert!(waiting.as_mut().now_or_never().is_none());
        answer.give_receipt(outcome);
        waiting.await;
        assert_eq!(matches!(cache.look_up((series, next)), Lookup::Hit(_)), is_kept);
    }
}

#[tokio::test]
async fn new_batches_push_out_the_oldest() {
    let (_, series) = open_log(&LargeLogs::new().await).await;
    for batch_bytes in [100, 1 << 20] {
        let mut state = State::default();
        let n_kept = MAX_BYTES / (batch_bytes + BYTES_PER_ENTRY);
        for offset in 0..n_kept as u64 + 3 {
            let batch = Batches { bytes: vec![0; batch_bytes], ..Batches::default() };
            state.insert((series, Offset(offset)), batch, 0);
        }
        let oldest = state.batches.keys().next();
        assert_eq!((state.batches.len(), oldest), (n_kept, Some(&(series, Offset(3)))));
    }
}

#[tokio::test]
async fn expected_batches_count_towards_the_bound() {
    let (_, series) = open_log(&LargeLogs::new().await).await;
    let key = (series, Offset(0));
    let cache = Arc::<BatchCache>::default();
    let large = Batches { bytes: vec![0; MAX_BYTES - 1000], ..Batches::default() };
    cache.state.lock().insert(key, large, 0);
    let first = cache.expect(key, MAX_EXPECTED_BYTES).expect("room");
    assert_eq!(cache.state.lock().n_bytes, 0);
    assert!(cache.expect(key, 1).is_none());
    drop(first);
    assert!(cache.expect(key, 1).is_some());
}
