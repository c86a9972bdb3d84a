//! Tests that a copy's time is never later than a record that the copy lacks.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::caller::{Directory, Silent};
use super::{BACKUP, MemoryDisk, pass, with_options};
use crate::backup::{BackupPass, Options, Outcome, Session, Stop};
use crate::log::copies::backup::BackupDir;
use crate::log::copies::backup::as_of::AsOf;
use crate::log::copies::backup::testing::TestSource;
use crate::log::{CatalogReader, LogChoice, LogEntry, LogName, Offset};
use crate::text::time::now_us;

pub(super) fn as_of(disk: &MemoryDisk) -> AsOf {
    let reader = CatalogReader::open_on(Arc::new(disk.clone()), Path::new(BACKUP));
    reader.unwrap().as_of().unwrap_or_default()
}

fn choices(names: &[&str]) -> Vec<LogChoice> {
    names.iter().map(|name| LogChoice::parse(name).unwrap()).collect()
}

fn names<T: FromIterator<LogName>>(names: &[&str]) -> T {
    names.iter().map(|name| LogName::new(name).unwrap()).collect()
}

fn back_up(source: &TestSource, disk: &MemoryDisk, options: &Options) -> AsOf {
    // The time has to be right whether or not a log fails.
    drop(with_options(source.path(), disk, options, |pass, outcome| pass.run(false, outcome)));
    as_of(disk)
}

#[test]
fn the_time_is_that_of_the_start_of_the_pass() {
    let source = TestSource::new();
    let first_read_us = AtomicU64::new(u64::MAX);
    let before_read = &|_: &LogEntry| {
        first_read_us.fetch_min(now_us(), Ordering::Relaxed);
    };
    let source = &Directory { reader: CatalogReader::open(source.path()).unwrap(), before_read };
    let disk = MemoryDisk::new(true);
    let path = Path::new(BACKUP);
    let backup = &BackupDir::open_on(Arc::new(disk.clone()), path, Offset(0)).unwrap();
    let options = &Options::default();
    let stop = &Stop::when(|| false);
    let session = Session { backup, path, options, observer: &Silent, stop };

    let begun_us = now_us();
    BackupPass::new(session, source).run(true, &mut Outcome::default()).unwrap();
    let time_us = as_of(&disk).time_us.unwrap();
    assert!(begun_us <= time_us);
    assert!(time_us <= first_read_us.into_inner(), "the time is TOO LATE");
}

#[test]
fn a_failed_log_holds_the_time_back_until_its_loss_is_accepted() {
    let source = TestSource::new();
    let disk = MemoryDisk::new(true);
    source.append("a", 0, "copied");
    let whole = back_up(&source, &disk, &Options::default());
    ["missed", "new"].into_iter().for_each(|value| source.append("a", 0, value));
    source.truncate("a", 2);

    let stalled = back_up(&source, &disk, &Options::default());
    assert_eq!(stalled.time_us, whole.time_us, "the time is TOO LATE");
    assert_eq!(stalled.stalled, names(&["a"]));
    assert!(stalled.last_pass_us > whole.last_pass_us);

    let accepted = back_up(&source, &disk, &Options { accepts_loss: true, ..Options::default() });
    assert!(accepted.time_us > stalled.last_pass_us && accepted.stalled.is_empty());
}

#[test]
fn a_log_that_is_left_out_has_stalled_only_if_the_copy_has_it() {
    let source = TestSource::new();
    let without_b = &Options { excluded: choices(&["b"]), ..Options::default() };
    let only_a = &Options { only: LogChoice::parse("a").ok(), ..Options::default() };

    let narrow = back_up(&source, &MemoryDisk::new(true), without_b);
    assert!(narrow.time_us.is_some() && narrow.stalled.is_empty());
    assert_eq!(narrow.excluded, names(&["b"]));
    let single = back_up(&source, &MemoryDisk::new(true), only_a);
    assert!(single.time_us.is_some() && single.stalled.is_empty());
    assert_eq!(single.only, LogName::new("a").ok());

    let disk = MemoryDisk::new(true);
    let whole = back_up(&source, &disk, &Options::default());
    let others = &["b", "in", "kv"][..];
    for (options, stalled) in [(without_b, &["b"][..]), (only_a, others), (only_a, others)] {
        let as_of = back_up(&source, &disk, options);
        assert_eq!(as_of.stalled, names(stalled));
        assert_eq!(as_of.time_us, whole.time_us);
        assert!(as_of.excluded.is_empty());
    }
}

#[test]
fn a_time_from_before_a_stalled_log_was_included_does_not_count() {
    let source = TestSource::new();
    let disk = MemoryDisk::new(true);
    source.append("b", 0, "damaged");
    let narrow =
        back_up(&source, &disk, &Options { excluded: choices(&["b"]), ..Options::default() });
    assert!(narrow.time_us.is_some());

    let reader = CatalogReader::open(source.path()).unwrap();
    let catalog = reader.load().unwrap();
    let folder = reader.path_of(catalog.get(&LogName::new("b").unwrap()).unwrap());
    std::fs::remove_dir_all(folder).unwrap();
    assert!(pass(source.path(), &disk).is_err());
    assert_eq!(as_of(&disk).stalled, names(&["b"]));
    assert_eq!(as_of(&disk).time_us, None);
}

#[test]
fn the_file_keeps_its_format_and_any_damage_is_noticed() {
    let golden = include_str!("../../../tests/data/as-of");
    let as_of = AsOf {
        time_us: Some(1_799_084_742_000_000),
        last_pass_us: Some(1_799_084_803_500_000),
        stalled: names(&["orders~1"]),
        excluded: names(&["orders~2"]),
        only: LogName::new("orders").ok(),
        deleted: names(&["clicks"]),
        has_stored_access: true,
        ..AsOf::default()
    };
    assert_eq!(as_of.encode(), golden);
    assert_eq!(AsOf::decode(golden), Some(as_of));

    for position in 0..golden.len() {
        assert_eq!(AsOf::decode(&golden[..position]), None);
        let mut flipped = golden.as_bytes().to_vec();
        flipped[position] ^= 1;
        assert_eq!(AsOf::decode(&String::from_utf8_lossy(&flipped)), None);
        crate::log::fuzzing::as_of::as_of(&flipped[..position]);
    }
}
