//! The examples of docs/embedding.md do what the page says, and so do the short forms of calls.

use std::ops::ControlFlow;
use std::path::Path;
use std::sync::{Arc, mpsc};
use std::time::Duration;
use std::{io, thread};

use proglog::log::{
    Append, CatalogReader, CursorUpdate, Expected, Header, Log, LogError, LogName, LogReader,
    NewRecord, Offset, Record,
};

use crate::support::{LogDir, build, damage, small_segments};
use crate::waiting::PATIENCE;

fn append_order(log: &Log) -> Result<Offset, LogError> {
    let headers = [Header::new("source", "shop")];
    let placed = NewRecord::new(b"placed").with_key(b"order-7");
    let paid = NewRecord { headers: &headers, ..NewRecord::new(b"paid").with_key(b"order-7") };
    Ok(log.append(&Append::new(&[placed, paid]))?.first_offset)
}

fn count_bytes(log: &Log) -> Result<usize, LogError> {
    let mut n_bytes = 0;
    for record in log.records(log.lowest_offset())? {
        n_bytes += record?.value.len();
    }
    Ok(n_bytes)
}

fn follow(dir: &Path, mut handle: impl FnMut(Record) -> ControlFlow<()>) -> Result<(), LogError> {
    let log = LogReader::open(dir)?;
    let mut records = log.records(log.lowest_offset())?;
    loop {
        for record in &mut records {
            if handle(record?).is_break() {
                return Ok(());
            }
        }
        log.wait_for(records.next_offset(), Duration::from_secs(1))?;
    }
}

fn consume(dir: &Path, mut handle: impl FnMut(Record)) -> Result<(), LogError> {
    let directory = CatalogReader::open(dir)?;
    let catalog = directory.load()?;
    let entry = catalog.get(&LogName::default())?;
    let log = directory.read(entry)?;
    let cursor = entry.cursor("mailer").map(|cursor| cursor.offset);
    let mut records = log.records(cursor.unwrap_or(log.lowest_offset()))?;
    for record in &mut records {
        handle(record?);
    }
    let mut update = CursorUpdate::new("mailer", records.next_offset());
    update.hold = Some(true);
    directory.set_cursor(entry, update.expecting(Expected::unchanged(cursor)))?;
    Ok(())
}

fn remove_older(log: &Log, dir: &Path, time_us: u64) -> Result<Offset, LogError> {
    let first_new = log.offset_at_time(time_us)?;
    let hold = CatalogReader::open(dir)?.load()?.get(&LogName::default())?.hold();
    log.truncate_before(hold.map_or(first_new, |hold| hold.min(first_new)))
}

async fn append_async(log: &Arc<Log>, value: Vec<u8>) -> io::Result<Offset> {
    let log = Arc::clone(log);
    Ok(tokio::task::spawn_blocking(move || log.append_value(value)).await??)
}

#[test]
fn the_page_has_only_these_examples() {
    let blocks = include_str!("../../../docs/embedding.md").split("```rust\n").skip(1);
    let examples = Vec::from_iter(blocks.map(|rest| rest.split_once("```").expect("an end").0));
    assert_eq!(examples.len(), 6);
    for example in examples {
        assert!(include_str!("embedding.rs").contains(example), "{example}");
    }
}

#[test]
fn records_come_back_with_their_keys_and_headers() {
    let dir = LogDir::quick();
    let log = Log::open_default(dir.path()).expect("a new log");
    assert_eq!(log.append_value(String::from("one")).expect("an append"), Offset::from(0));
    assert_eq!(Ok(append_order(&log).expect("an append")), "1".parse());
    assert_eq!(count_bytes(&log).expect("records"), 13);
    let paid = log.records(2).expect("in range").next().expect("one").expect("intact");
    assert_eq!(paid.key.as_deref(), Some(&b"order-7"[..]));
    assert_eq!(paid.headers, [Header { name: "source".into(), value: b"shop".into() }]);
}

#[test]
fn a_tailing_reader_gets_the_records_that_come_later() {
    let dir = LogDir::quick();
    let log = Log::open_default(dir.path()).expect("a new log");
    log.append_value("first").expect("an append");
    let (sender, received) = mpsc::channel();
    let path = dir.path();
    let follower = thread::spawn(move || {
        follow(&path, |record| {
            sender.send(record.value).expect("a receiver");
            if record.offset == Offset(1) {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        })
    });
    let receive = || received.recv_timeout(PATIENCE).expect("a record");
    assert_eq!(receive(), b"first");
    log.append_value("second").expect("an append");
    assert_eq!(receive(), b"second");
    follower.join().expect("no panic").expect("no error");
}

#[test]
fn a_cursor_resumes_and_keeps_its_records_from_retention() {
    let dir = LogDir::quick();
    let log = Log::open_default(dir.path()).expect("a new log");
    let mut handled = Vec::new();
    for round in 0..3 {
        consume(&dir.path(), |record| handled.push(record.offset.0)).expect("a cursor");
        log.append_value("event").expect("an append");
        log.seal().expect("a new segment");
        assert_eq!(remove_older(&log, &dir.path(), u64::MAX).expect("a removal"), Offset(round));
    }
    assert_eq!(handled, [0, 1]);
}

#[tokio::test]
async fn a_task_appends_and_gets_the_error_of_the_log() {
    let dir = LogDir::quick();
    let log = Arc::new(Log::open_default(dir.path()).expect("a new log"));
    assert_eq!(append_async(&log, b"one".into()).await.expect("an append"), Offset(0));
    let error = append_async(&log, vec![0; 5 << 20]).await.expect_err("too large");
    assert_eq!(error.kind(), io::ErrorKind::InvalidInput);
    assert!(matches!(error.downcast(), Ok(LogError::RecordTooLarge { .. })));
}

#[test]
fn the_iterator_ends_after_an_error_and_stays_at_that_record() {
    let dir = build(&small_segments(), 5);
    damage(&dir, 2);
    let mut records = LogReader::open(&dir.path()).expect("a log").records(0).expect("in range");
    for expected in [&[true, true, false][..], &[false]] {
        assert_eq!(Vec::from_iter(records.by_ref().take(9).map(|it| it.is_ok())), expected);
        assert_eq!(records.next_offset(), Offset(2));
    }
}
