//! A simulated disk in memory, fast enough for many thousands of logs. The program can end at a chosen call: it's
//! killed, or the power fails.
//!
//! The simulated disk tracks what is durable: the bytes of each file and the names in each directory at their last
//! sync. After a power cut some of the later changes have reached the disk, too, by sector, length and name.
#![expect(
    clippy::host_endian_bytes,
    reason = "the words of a mapping lie in memory as the bytes of the file do"
)]

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use proglog::testing::log::fs::{
    Access, DirEntry, DirLock, FileId, FileSystem, LockKind, Mapping, StorageFile,
};

use super::disk_call::Call;
use super::random::Random;

/// Stands for a directory among the numbers of files.
const DIRECTORY: usize = usize::MAX;

const EIO: i32 = 5;

const SECTOR_BYTES: usize = 512;
const PAGE_BYTES: usize = 4096;

/// How far a mapping reaches beyond what the file holds when it is mapped. The rest has to be zeros.
const MAPPED_BYTES: usize = 8 << 10;

static ZEROS: [u8; 64 << 10] = [0; 64 << 10];

/// How a program ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    /// The system still has all that was written, but didn't sync it.
    Killed,
    /// Some of the unsynced changes are lost.
    PowerCut,
}

/// A simulated disk. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct MemoryDisk {
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    files: Vec<Arc<Mutex<Content>>>,
    names: Names,
    is_overwritten_in_place: bool,
    /// How many calls were made that change something.
    n_calls: u64,
    /// The number of the call at which the program ends.
    end: Option<u64>,
    /// What was on the disk when the program ended.
    left: Option<DiskImage>,
    prints_calls: bool,
    has_file_ids: bool,
    interceptor: Option<Interceptor>,
}

/// Sees each call that changes something, and may delay it or make it fail.
#[derive(Clone)]
struct Interceptor(Arc<InterceptCall>);

type InterceptCall = dyn Fn(Call, &Path) -> io::Result<()> + Send + Sync;

impl std::fmt::Debug for Interceptor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Interceptor")
    }
}

/// The numbers of files by path, `DIRECTORY` for a directory.
#[derive(Clone, Debug, Default)]
struct Names {
    now: BTreeMap<PathBuf, usize>,
    durable: BTreeMap<PathBuf, usize>,
}

/// A directory and all names in it, at any depth. Paths sort by their components, so these are neighbours.
fn below<'a>(
    names: &'a BTreeMap<PathBuf, usize>,
    dir: &'a Path,
) -> impl Iterator<Item = (&'a PathBuf, &'a usize)> {
    names.range(dir.to_path_buf()..).take_while(move |(path, _)| path.starts_with(dir))
}

/// The content of a disk at one moment.
#[derive(Clone, Debug)]
struct DiskImage {
    names: Names,
    files: Vec<FileImage>,
}

#[derive(Clone, Debug, Default)]
struct FileImage {
    now: Bytes,
    durable: Bytes,
}

/// The bytes of a file. The zeros at its end needn't be in `start`.
#[derive(Clone, Debug, Default)]
struct Bytes {
    start: Arc<Vec<u8>>,
    len: usize,
}

impl MemoryDisk {
    pub(crate) fn new(is_overwritten_in_place: bool) -> MemoryDisk {
        let disk = MemoryDisk::default();
        disk.state().is_overwritten_in_place = is_overwritten_in_place;
        disk
    }

    /// Prints all calls that change something, for a closer look at a history that fails.
    pub(crate) fn printing_calls(self) -> MemoryDisk {
        self.state().prints_calls = true;
        self
    }

    /// Tells files apart, as inode numbers do. Without that, a server never appends to its catalog.
    #[allow(dead_code, reason = "only the tests of topics need it")]
    pub(crate) fn with_file_ids(self) -> MemoryDisk {
        self.state().has_file_ids = true;
        self
    }

    /// Calls `before` ahead of each call that changes something. That call fails with its error.
    #[allow(dead_code, reason = "only the tests of transactions need it")]
    pub(crate) fn intercept(
        &self,
        before: impl Fn(Call, &Path) -> io::Result<()> + Send + Sync + 'static,
    ) {
        self.state().interceptor = Some(Interceptor(Arc::new(before)));
    }

    /// Ends the program before the call that changes something after `n_calls` others. Then all calls fail.
    pub(crate) fn end_after(&self, n_calls: u64) {
        let mut state = self.state();
        state.end = Some(state.n_calls + n_calls);
    }

    /// Lets the program continue if it hasn't ended yet.
    pub(crate) fn never_end(&self) {
        self.state().end = None;
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.state().left.is_some()
    }

    /// The disk as the next program finds it. If the program hasn't ended, it ends now. Each call returns another disk.
    pub(crate) fn after(&self, end: End, random: &mut Random) -> MemoryDisk {
        let mut state = self.state();
        let mut left = state.left.clone().unwrap_or_else(|| state.image());
        state.left = Some(left.clone());
        if end == End::PowerCut {
            left.lose_some(random);
        }
        let file = |image: FileImage| {
            let words = None;
            Arc::new(Mutex::new(Content {
                now: image.now,
                durable: image.durable,
                words,
                unreadable: 0..0,
            }))
        };
        let after = State {
            files: left.files.into_iter().map(file).collect(),
            names: left.names,
            is_overwritten_in_place: state.is_overwritten_in_place,
            prints_calls: state.prints_calls,
            ..State::default()
        };
        MemoryDisk { state: Arc::new(Mutex::new(after)) }
    }

    /// Flips a bit in the middle of the first file with this extension.
    #[allow(dead_code, reason = "only simulated clusters need it")]
    pub(crate) fn damage_first(&self, extension: &str) {
        let state = self.state();
        let mut names = state.names.now.iter();
        let is_meant = |path: &Path| path.extension().is_some_and(|found| found == extension);
        let (_, file) = names.find(|(path, _)| is_meant(path)).expect("such a file");
        let mut content = lock(&state.files[*file]);
        let content = &mut *content;
        for bytes in [&mut content.now, &mut content.durable] {
            let middle = bytes.start.len() / 2;
            Arc::make_mut(&mut bytes.start)[middle] ^= 1;
        }
    }

    /// Makes all reads of these positions of a file fail, as with a bad sector.
    #[allow(dead_code, reason = "only simulated clusters need it")]
    pub(crate) fn fail_reads(&self, path: &Path, positions: Range<usize>) {
        let state = self.state();
        lock(&state.files[state.names.now[path]]).unreadable = positions;
    }

    /// A copy of the disk, while the program continues.
    #[allow(dead_code, reason = "only simulated clusters need it")]
    pub(crate) fn copy(&self, random: &mut Random) -> MemoryDisk {
        let left = self.state().left.clone();
        let copy = self.after(End::Killed, random);
        self.state().left = left;
        copy
    }

    /// Replaces a folder by its copy on another disk.
    #[allow(dead_code, reason = "only simulated clusters need it")]
    pub(crate) fn restore(&self, folder: &str, from: &MemoryDisk) {
        let mut state = self.state();
        let from = from.state();
        let State { files, names: Names { now, durable }, .. } = &mut *state;
        now.retain(|path, _| !path.starts_with(folder));
        durable.retain(|path, _| !path.starts_with(folder));
        for (path, file) in from.names.now.iter().filter(|(path, _)| path.starts_with(folder)) {
            let number = from.files.get(*file).map_or(DIRECTORY, |content| {
                files.push(Arc::clone(content));
                files.len() - 1
            });
            now.insert(path.clone(), number);
            durable.insert(path.clone(), number);
        }
    }

    /// The bytes of all stores.
    #[allow(dead_code, reason = "only simulated clusters need it")]
    pub(crate) fn store_bytes(&self) -> u64 {
        let state = self.state();
        let stores =
            state.names.now.iter().filter(|(path, _)| path.extension() == Some("store".as_ref()));
        stores.map(|(_, file)| lock(&state.files[*file]).now.len as u64).sum()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no panic in a call")
    }

    fn check_running(&self) -> io::Result<()> {
        if self.has_ended() { Err(ended()) } else { Ok(()) }
    }

    /// Counts a call that changes something.
    fn enter(&self, call: Call, path: &Path) -> io::Result<MutexGuard<'_, State>> {
        let interceptor = self.state().interceptor.clone();
        interceptor.map_or(Ok(()), |before| before.0(call, path))?;
        let mut state = self.state();
        if state.prints_calls {
            eprintln!("  {call:?} {}", path.display());
        }
        if state.left.is_none() && state.end == Some(state.n_calls) {
            state.left = Some(state.image());
        }
        if state.left.is_some() {
            return Err(ended());
        }
        state.n_calls += 1;
        Ok(state)
    }
}

fn ended() -> io::Error {
    io::Error::other("the program has ended")
}

impl State {
    fn image(&self) -> DiskImage {
        let image = |(number, file): (usize, &Arc<Mutex<Content>>)| {
            let has_name = |names: &BTreeMap<_, usize>| names.values().any(|file| *file == number);
            if has_name(&self.names.now) || has_name(&self.names.durable) {
                let content = lock(file);
                FileImage { now: content.bytes(), durable: content.durable.clone() }
            } else {
                FileImage::default()
            }
        };
        let files = self.files.iter().enumerate().map(image).collect();
        DiskImage { names: self.names.clone(), files }
    }
}

impl DiskImage {
    /// Takes back some of the unsynced changes.
    fn lose_some(&mut self, random: &mut Random) {
        let Names { now, durable } = std::mem::take(&mut self.names);
        let mut paths: Vec<&PathBuf> = now.keys().chain(durable.keys()).collect();
        paths.sort();
        paths.dedup();
        let mut names = BTreeMap::new();
        let mut lost_dirs = Vec::new();
        for path in paths {
            let has_survived = now.get(path) == durable.get(path) || random.happens(50);
            match if has_survived { now.get(path) } else { durable.get(path) } {
                None => lost_dirs.push(path),
                Some(_) if lost_dirs.iter().any(|dir| path.starts_with(dir)) => {}
                Some(file) => drop(names.insert(path.clone(), *file)),
            }
        }
        for file in &mut self.files {
            let left = file.lose_some(random);
            *file = FileImage { now: left.clone(), durable: left };
        }
        self.names = Names { now: names.clone(), durable: names };
    }
}

impl FileImage {
    /// Combines sectors of both versions. A file that was truncated has zeros from its end to the end of that page; the
    /// pages after it disappear only together with the old length.
    fn lose_some(&self, random: &mut Random) -> Bytes {
        let FileImage { now, durable } = self;
        if now.len == durable.len && now.start == durable.start {
            return now.clone();
        }
        let len = if random.happens(50) { now.len } else { durable.len };
        let written_to = now.len.next_multiple_of(PAGE_BYTES);
        let mut start = vec![0; len.min(now.start.len().max(durable.start.len()))];
        for (number, sector) in start.chunks_mut(SECTOR_BYTES).enumerate() {
            let at = number * SECTOR_BYTES;
            let has_survived = random.happens(50) && at < written_to;
            if has_survived { now } else { durable }.read(sector, at);
        }
        Bytes { start: Arc::new(start), len }
    }
}

impl Bytes {
    /// Fills `to` from position `at` on, with zeros after the end.
    fn read(&self, to: &mut [u8], at: usize) {
        let there = self.start.get(at..).unwrap_or_default();
        let n_bytes = there.len().min(to.len());
        to[..n_bytes].copy_from_slice(&there[..n_bytes]);
        to[n_bytes..].fill(0);
    }

    fn write(&mut self, from: &[u8], at: usize) {
        let end = at + from.len();
        self.len = self.len.max(end);
        if end > self.start.len() && !is_zeros(from) {
            Arc::make_mut(&mut self.start).resize(end, 0);
        }
        let end = end.min(self.start.len());
        if at < end {
            Arc::make_mut(&mut self.start)[at..end].copy_from_slice(&from[..end - at]);
        }
    }

    fn set_len(&mut self, len: usize) {
        self.len = len;
        if len < self.start.len() {
            Arc::make_mut(&mut self.start).truncate(len);
        }
    }
}

fn is_zeros(bytes: &[u8]) -> bool {
    bytes.chunks(ZEROS.len()).all(|chunk| *chunk == ZEROS[..chunk.len()])
}

/// The content of a file.
#[derive(Debug, Default)]
struct Content {
    now: Bytes,
    durable: Bytes,
    /// Holds the start of the file once it's mapped, in place of `now.start`.
    words: Option<Arc<[AtomicU32]>>,
    /// A read fails if it touches these positions.
    unreadable: Range<usize>,
}

fn lock(file: &Mutex<Content>) -> MutexGuard<'_, Content> {
    file.lock().expect("no panic in a call")
}

impl Content {
    /// The bytes as programs read them.
    fn bytes(&self) -> Bytes {
        let Some(words) = &self.words else { return self.now.clone() };
        let is_used = |word: &AtomicU32| word.load(Ordering::Acquire) != 0;
        let words = &words[..words.len().min(self.now.len.div_ceil(4))];
        let n_used = words.iter().rposition(is_used).map_or(0, |last| last + 1);
        let bytes = |word: &AtomicU32| word.load(Ordering::Acquire).to_ne_bytes();
        let mut start: Vec<u8> = words[..n_used].iter().flat_map(bytes).collect();
        start.truncate(self.now.len);
        Bytes { start: Arc::new(start), len: self.now.len }
    }

    /// Fills `to` from position `at` on, with zeros after the end.
    fn read(&self, to: &mut [u8], at: usize) {
        let Some(words) = &self.words else { return self.now.read(to, at) };
        let mut at = at;
        let mut rest = to;
        while let Some((first, others)) = rest.split_first_mut() {
            let word = words.get(at / 4).map_or(0, |word| word.load(Ordering::Acquire));
            *first = word.to_ne_bytes()[at % 4];
            at += 1;
            rest = others;
        }
    }

    fn write(&mut self, from: &[u8], at: usize) {
        let Some(words) = &self.words else { return self.now.write(from, at) };
        let (mapped, rest) = from.split_at(from.len().min((4 * words.len()).saturating_sub(at)));
        assert!(is_zeros(rest), "a mapped file has grown by more than {MAPPED_BYTES} bytes");
        put(words, mapped, at);
        self.now.len = self.now.len.max(at + from.len());
    }

    fn set_len(&mut self, len: usize) {
        if let Some(words) = &self.words {
            put(words, &vec![0; self.now.len.min(4 * words.len()).saturating_sub(len)], len);
        }
        self.now.set_len(len);
    }

    fn map(&mut self) -> Arc<[AtomicU32]> {
        if let Some(words) = &self.words {
            return Arc::clone(words);
        }
        let n_words = (self.now.start.len() + MAPPED_BYTES) / 4;
        let words: Arc<[AtomicU32]> = (0..n_words).map(|_| AtomicU32::new(0)).collect();
        put(&words, &self.now.start, 0);
        self.now.start = Arc::default();
        self.words = Some(Arc::clone(&words));
        words
    }
}

/// Writes bytes to the words that hold them. Other bytes of the same words stay as they are.
fn put(words: &[AtomicU32], from: &[u8], at: usize) {
    let mut at = at;
    let mut rest = from;
    while !rest.is_empty() {
        let word = &words[at / 4];
        let mut bytes = word.load(Ordering::Acquire).to_ne_bytes();
        let (here, later) = rest.split_at(rest.len().min(4 - at % 4));
        bytes[at % 4..][..here.len()].copy_from_slice(here);
        word.store(u32::from_ne_bytes(bytes), Ordering::Release);
        at += here.len();
        rest = later;
    }
}

impl FileSystem for MemoryDisk {
    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        let mut state = self.enter(Call::CreateDir, dir)?;
        match state.names.now.insert(dir.to_path_buf(), DIRECTORY) {
            None => Ok(()),
            Some(_) => Err(ErrorKind::AlreadyExists.into()),
        }
    }

    fn is_dir(&self, path: &Path) -> io::Result<bool> {
        self.check_running()?;
        match self.state().names.now.get(path) {
            Some(file) => Ok(*file == DIRECTORY),
            None if path == Path::new("/") => Ok(true),
            None => Err(ErrorKind::NotFound.into()),
        }
    }

    fn resolve(&self, path: &Path) -> io::Result<PathBuf> {
        Ok(path.to_path_buf())
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        self.check_running()?;
        let state = self.state();
        let inside = below(&state.names.now, dir).filter(|(path, _)| path.parent() == Some(dir));
        let entry = |(path, file): (&PathBuf, &usize)| DirEntry {
            name: path.file_name().expect("a name").to_string_lossy().into_owned(),
            is_dir: *file == DIRECTORY,
        };
        Ok(inside.map(entry).collect())
    }

    fn open(&self, path: &Path, access: Access) -> io::Result<Arc<dyn StorageFile>> {
        let disk = self.clone();
        if access != Access::CreateNew {
            self.check_running()?;
            let state = self.state();
            let number = state.names.now.get(path).ok_or(ErrorKind::NotFound)?;
            let file = state.files.get(*number).ok_or(ErrorKind::IsADirectory)?;
            return Ok(Arc::new(MemoryFile { disk, path: path.into(), content: Arc::clone(file) }));
        }
        let mut state = self.enter(Call::Create, path)?;
        if state.names.now.contains_key(path) {
            return Err(ErrorKind::AlreadyExists.into());
        }
        let content = Arc::<Mutex<Content>>::default();
        let number = state.files.len();
        state.files.push(Arc::clone(&content));
        state.names.now.insert(path.to_path_buf(), number);
        Ok(Arc::new(MemoryFile { disk, path: path.into(), content }))
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        let removed = self.enter(Call::Remove, path)?.names.now.remove(path);
        removed.map(drop).ok_or(ErrorKind::NotFound.into())
    }

    fn remove_dir(&self, dir: &Path) -> io::Result<()> {
        let names = &mut self.enter(Call::Remove, dir)?.names.now;
        if names.keys().any(|path| path.parent() == Some(dir)) {
            return Err(ErrorKind::DirectoryNotEmpty.into());
        }
        names.remove(dir).map(drop).ok_or(ErrorKind::NotFound.into())
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut state = self.enter(Call::Rename, to)?;
        let file = state.names.now.remove(from).ok_or(ErrorKind::NotFound)?;
        state.names.now.insert(to.to_path_buf(), file);
        if file == DIRECTORY {
            // Names are whole paths here, so a directory moves in one step, which is durable at once.
            let Names { now, durable } = &mut state.names;
            for names in [now, durable] {
                let moved = |(path, file): (PathBuf, usize)| match path.strip_prefix(from) {
                    Ok(rest) => (to.components().chain(rest.components()).collect(), file),
                    Err(_) => (path, file),
                };
                *names = std::mem::take(names).into_iter().map(moved).collect();
            }
        }
        Ok(())
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        let mut state = self.enter(Call::SyncDir, dir)?;
        let Names { now, durable } = &mut state.names;
        // What a removed directory had doesn't appear in a new one of the same name.
        let is_gone = |path: &PathBuf| {
            path.ancestors().any(|up| up.parent() == Some(dir) && !now.contains_key(up))
        };
        let outdated = below(durable, dir).map(|(path, _)| path);
        let outdated = outdated.filter(|path| path.parent() == Some(dir) || is_gone(path));
        for path in Vec::from_iter(outdated.cloned()) {
            durable.remove(&path);
        }
        let inside = below(now, dir).filter(|(path, _)| path.parent() == Some(dir));
        durable.extend(inside.map(|(path, file)| (path.clone(), *file)));
        Ok(())
    }

    /// One program has the disk at a time, so nothing is locked.
    fn lock_dir(&self, _: &Path, _: LockKind) -> io::Result<Option<DirLock>> {
        self.check_running()?;
        Ok(Some(DirLock::new(())))
    }
}

#[derive(Debug)]
struct MemoryFile {
    disk: MemoryDisk,
    path: PathBuf,
    content: Arc<Mutex<Content>>,
}

impl MemoryFile {
    /// Counts a call that changes the file, and makes the change.
    fn change(&self, call: Call, change: impl FnOnce(&mut Content)) -> io::Result<()> {
        let _running = self.disk.enter(call, &self.path)?;
        change(&mut lock(&self.content));
        Ok(())
    }
}

impl StorageFile for MemoryFile {
    fn len(&self) -> io::Result<u64> {
        self.disk.check_running()?;
        Ok(lock(&self.content).now.len as u64)
    }

    fn id(&self) -> io::Result<Option<FileId>> {
        let address = Arc::as_ptr(&self.content).addr() as u64;
        Ok(self.disk.state().has_file_ids.then_some((0, address)))
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.change(Call::SetLen, |content| content.set_len(len as usize))
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.disk.check_running()?;
        let content = lock(&self.content);
        let at = content.now.len.min(position as usize);
        let n_bytes = buffer.len().min(content.now.len - at);
        if at < content.unreadable.end && content.unreadable.start < at + n_bytes {
            return Err(io::Error::from_raw_os_error(EIO));
        }
        content.read(&mut buffer[..n_bytes], at);
        Ok(n_bytes)
    }

    fn write_at(&self, bytes: &[u8], position: u64) -> io::Result<usize> {
        self.change(Call::Write, |content| content.write(bytes, position as usize))?;
        Ok(bytes.len())
    }

    fn reserve(&self, len: u64) -> io::Result<()> {
        self.change(Call::Reserve, |content| content.now.len = content.now.len.max(len as usize))
    }

    fn sync_data(&self) -> io::Result<()> {
        self.change(Call::Sync, |content| content.durable = content.bytes())
    }

    fn sync_all(&self) -> io::Result<()> {
        self.sync_data()
    }

    fn is_overwritten_in_place(&self) -> bool {
        self.disk.state().is_overwritten_in_place
    }

    fn map(&self, position: u64, _: usize, _: Access) -> io::Result<Mapping> {
        self.disk.check_running()?;
        assert_eq!(position, 0, "only the start of a file is mapped here");
        Ok(Mapping::Memory(lock(&self.content).map()))
    }
}
