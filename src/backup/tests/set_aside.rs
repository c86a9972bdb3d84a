//! A topic that is set aside stays whole, wherever the run is interrupted.

use std::path::Path;
use std::sync::Arc;

use super::{BACKUP, End, MemoryDisk, Random, pass};
use crate::log::copies::backup::BackupDir;
use crate::log::copies::backup::testing::TestSource;
use crate::log::{CatalogReader, LogEntry, LogError, LogId, LogName, Offset};

/// The copies of the topic `in`: the end and the number of cursors of each partition.
fn copies(disk: &MemoryDisk) -> Vec<Vec<(u64, usize)>> {
    let reader = CatalogReader::open_on(Arc::new(disk.clone()), Path::new(BACKUP)).unwrap();
    let copies = reader.copies_of(&LogName::new("in").unwrap()).unwrap();
    Vec::from_iter(copies.iter().map(|copy| {
        let reader = reader.with_copy(copy).unwrap();
        let end = |log| reader.read(log).unwrap().next_offset().0;
        copy.logs.iter().map(|log| (end(log), log.cursors().count())).collect()
    }))
}

const OLD: [(u64, usize); 2] = [(9, 1), (1, 0)];
const EMPTY: [(u64, usize); 2] = [(0, 0); 2];

fn backed_up() -> (TestSource, MemoryDisk) {
    let source = TestSource::new();
    source.recreate("in~1");
    source.append("in~1", 0, "old");
    source.commit(&Vec::new());
    let disk = MemoryDisk::new(true);
    drop(pass(source.path(), &disk).unwrap());
    (source, disk)
}

/// Cuts the power before each call of `run`, which returns whether it has succeeded, and then repeats it.
fn replace_with_crashes(first: &MemoryDisk, run: impl Fn(&MemoryDisk) -> bool) {
    let random = &mut Random::new(1);
    for n_calls in 0.. {
        let disk = first.after(End::PowerCut, random);
        disk.end_after(n_calls);
        run(&disk);
        let was_interrupted = disk.has_ended();
        let disk = disk.after(End::PowerCut, random);
        assert!(run(&disk), "STUCK after {n_calls} calls");
        assert_eq!(copies(&disk), [OLD, EMPTY], "LOST after {n_calls} calls");
        if !was_interrupted {
            return assert!(n_calls > 10, "the run does nothing");
        }
    }
}

#[test]
fn a_recreated_topic_is_set_aside_with_its_cursors_despite_a_crash_at_any_call() {
    let (source, disk) = backed_up();
    source.recreate("in");
    source.recreate("in~1");
    replace_with_crashes(&disk, |disk| pass(source.path(), disk).is_ok());
}

#[test]
fn a_topic_that_is_copied_again_under_its_ids_is_set_aside_despite_a_crash_at_any_call() {
    let (source, disk) = backed_up();
    let catalog = CatalogReader::open(source.path()).unwrap().load().unwrap();
    let logs = catalog.topic(&LogName::new("in").unwrap()).unwrap();
    let with_new_id = |log: &&LogEntry| {
        let mut log = LogEntry::clone(log);
        log.id = LogId::random();
        log
    };
    let run = |disk: &MemoryDisk| -> Result<(), LogError> {
        let backup = BackupDir::open_on(Arc::new(disk.clone()), Path::new(BACKUP), Offset(0))?;
        if backup.catalog()?.get(&logs[0].name).is_ok_and(|log| log.cursor("app").is_some()) {
            backup.set_aside(&Vec::from_iter(logs.iter().map(with_new_id)))?;
        }
        backup.create_all(&Vec::from_iter(logs.iter().map(|log| (log.with_cursors([]), Offset(0)))))
    };
    replace_with_crashes(&disk, |disk| run(disk).is_ok());
}
