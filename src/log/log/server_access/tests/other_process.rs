//! A reader that has no lock: it may meet a catalog that changes, an old one, or none.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use std::{fmt, fs, io};

use super::scene::{ABORT, COMMIT, Scene, drawing, offsets};
use crate::log::fs::{Access, DirEntry, DirLock, FileSystem, LockKind, OsFileSystem, StorageFile};
use crate::log::reading::visibility::ReadStop;
use crate::log::transactions::Outcomes;
use crate::log::types::{LogError, Offset};
use crate::log::{CatalogReader, LogReader};

/// The real file system, for a reader. It calls a function before it opens a file.
struct Watched<F>(F);

impl<F> fmt::Debug for Watched<F> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("Watched")
    }
}

impl<F: Fn(&Path) + Send + Sync> FileSystem for Watched<F> {
    fn open(&self, path: &Path, access: Access) -> io::Result<Arc<dyn StorageFile>> {
        (self.0)(path);
        OsFileSystem.open(path, access)
    }
    fn is_dir(&self, path: &Path) -> io::Result<bool> {
        OsFileSystem.is_dir(path)
    }
    fn resolve(&self, path: &Path) -> io::Result<PathBuf> {
        OsFileSystem.resolve(path)
    }
    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        OsFileSystem.list(dir)
    }
    fn lock_dir(&self, dir: &Path, kind: LockKind) -> io::Result<Option<DirLock>> {
        OsFileSystem.lock_dir(dir, kind)
    }
    fn create_dir(&self, _: &Path) -> io::Result<()> {
        unreachable!("a reader changes nothing")
    }
    fn remove_file(&self, _: &Path) -> io::Result<()> {
        unreachable!("a reader changes nothing")
    }
    fn rename(&self, _: &Path, _: &Path) -> io::Result<()> {
        unreachable!("a reader changes nothing")
    }
    fn sync_dir(&self, _: &Path) -> io::Result<()> {
        unreachable!("a reader changes nothing")
    }
}

/// Opens a reader of the drawing. The server does `action` right before the reader first opens the file `name`.
fn open_during(name: &'static str, action: fn(&Scene)) -> (LogReader, Arc<Scene>) {
    let scene = Arc::new(drawing());
    let server = Arc::clone(&scene);
    let once = std::sync::Once::new();
    let fs = Watched(move |path: &Path| {
        if path.ends_with(name) {
            once.call_once(|| action(&server));
        }
    });
    (LogReader::open_on(Arc::new(fs), scene.log.path()).unwrap(), scene)
}

fn all(reader: &LogReader) -> Vec<u64> {
    offsets(&mut reader.scan(Offset(0)).unwrap())
}

#[test]
fn an_abort_that_moves_from_the_catalog_to_the_file_while_a_reader_looks_is_not_missed() {
    for name in ["catalog", "outcomes"] {
        assert_eq!(all(&open_during(name, Scene::save).0), [0, 1, 3], "{name}");
    }
}

#[test]
fn a_file_that_is_saved_after_a_reader_has_read_the_catalog_is_no_damage() {
    let (reader, _scene) = open_during("outcomes", |scene| {
        scene.end("third", ABORT);
        scene.join("fourth");
        scene.save();
    });
    assert_eq!(all(&reader), [0, 1, 3]);
    reader.refresh().unwrap();
    assert_eq!(all(&reader), [0, 1, 3, 5]);
}

#[test]
fn a_reader_finds_the_end_of_the_frames_before_it_reads_the_catalog() {
    let (reader, _scene) = open_during("0.store", |scene| scene.end("third", COMMIT));
    assert_eq!(reader.next_offset(), Offset(6));
}

#[test]
fn a_reader_ignores_the_catalog_until_the_log_joins_its_first_transaction() {
    let scene = Scene::new();
    let n_opened = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&n_opened);
    let fs = Watched(move |path: &Path| {
        counter.fetch_add(path.ends_with("catalog").into(), Ordering::Relaxed);
    });
    let reader = LogReader::open_on(Arc::new(fs), scene.log.path()).unwrap();
    scene.append(0);
    assert!(reader.refresh().unwrap());
    assert_eq!((reader.next_offset(), n_opened.load(Ordering::Relaxed)), (Offset(1), 1));

    scene.append(scene.join("worker"));
    reader.refresh().unwrap();
    assert_eq!(reader.stop(), Some(ReadStop::Open { offset: Offset(1) }));
}

#[test]
fn the_readers_of_a_catalog_reader_share_its_catalog() {
    let scene = drawing();
    let path = scene.catalog_path();
    let catalog = CatalogReader::open(path.ancestors().nth(2).unwrap()).unwrap();
    let entry = catalog.load().unwrap().logs().last().unwrap().clone();
    // Only a process that reads the file again can notice this, since its inode and its length stay.
    fs::write(&path, vec![0xFF; fs::read(&path).unwrap().len()]).unwrap();
    assert_eq!(all(&catalog.read(&entry).unwrap()), [0, 1, 3]);
    assert_eq!(all(&scene.reader()), [0]);
}

#[test]
fn without_a_catalog_a_reader_goes_by_the_file_and_says_where_it_stops() {
    let scene = drawing();
    scene.save();
    scene.end("third", COMMIT);
    fs::remove_file(scene.catalog_path()).unwrap();
    let reader = scene.reader();
    assert_eq!(all(&reader), [0, 1, 3]);
    assert_eq!(reader.stop(), Some(ReadStop::NoCatalog { offset: Offset(4) }));
}

#[test]
fn the_next_offset_drops_to_a_record_that_the_catalog_does_not_know_until_it_does() {
    let scene = drawing();
    scene.end("third", COMMIT);
    let path = scene.catalog_path();
    let old = fs::read(&path).unwrap();
    scene.append(scene.join("fourth"));
    scene.end("fourth", COMMIT);
    scene.append(0);
    // The file is a backup's, which may be ahead of its catalog.
    let file = scene.log.outcomes().folded(Offset(0)..Offset(8));
    Outcomes { is_backup: true, ..file }.save(scene.log.dir()).unwrap();
    let new = fs::read(&path).unwrap();
    fs::write(&path, old).unwrap();

    let result = scene.reader().read(Offset(6));
    assert!(matches!(result, Err(LogError::OutOfRange { next: Offset(6), .. })), "{result:?}");
    let reader = scene.reader();
    let mut scan = reader.scan(Offset(0)).unwrap();
    assert_eq!(offsets(&mut scan), [0, 1, 3, 4, 5]);
    assert!(!reader.wait_for(scan.position(), Duration::ZERO).unwrap());
    assert_eq!(reader.next_offset(), Offset(6));
    assert_eq!(reader.stop(), Some(ReadStop::OlderCatalog { offset: Offset(6) }));

    fs::write(&path, new).unwrap();
    assert!(reader.wait_for(scan.position(), Duration::ZERO).unwrap());
    assert_eq!((offsets(&mut scan), reader.stop()), (vec![6, 7], None));
}
