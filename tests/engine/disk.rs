//! A simulated disk: it lets a chosen call fail or do only a part of its work, and knows what a
//! power cut leaves.
//!
//! Files are written through to real ones. The simulated disk also tracks what is durable: the bytes of each file and
//! the names in each directory at their last sync. As on Linux, pages that a failed sync couldn't write are then
//! treated as clean: the next sync succeeds without writing them.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;

use proglog::testing::log::fs::{
    Access, DirEntry, DirLock, FileId, FileSystem, LockKind, Mapping, OsFileSystem, StorageFile,
};

use crate::after_power_cut::{DIRECTORY, DiskContent};
pub(crate) use crate::disk_call::Call;
use crate::gate::Gate;

/// What goes wrong at one call. Unless a variant says otherwise, only calls that change something
/// are counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The call fails with this error number. Later calls work.
    Once(i32),
    /// The disk is full: the call fails, as do all later ones that need space. Each does a part of its work first.
    Full,
    /// The power fails right before the call; see [`Disk::content_at_power_cut`]. All later calls
    /// fail.
    PowerCut,
    /// A write does only half of its work, and reports that.
    ShortWrite,
    /// A call that only reads fails with this error number. Later calls work.
    OnceReading(i32),
    /// The call and all later reads return only half of what they were asked for, and report that.
    ShortReads,
}

impl Fault {
    /// Whether this kind of call is counted for the fault.
    fn counts(self, call: Call) -> bool {
        match self {
            Fault::Once(_) | Fault::Full | Fault::PowerCut => !call.only_reads(),
            Fault::ShortWrite => call == Call::Write,
            Fault::OnceReading(_) => call.only_reads(),
            Fault::ShortReads => call == Call::Read,
        }
    }
}

const EINTR: i32 = 4;
const EIO: i32 = 5;
const ENOSPC: i32 = 28;

/// A simulated disk. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Disk {
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    n_calls: u64,
    fault: Option<(u64, Fault)>,
    /// Calls that will fail: the kind, how many calls of that kind work first, and the error
    /// number.
    failures: Vec<(Call, u64, i32)>,
    hit: Option<Call>,
    n_reads: u64,
    /// Where threads wait before each call of this kind.
    gate: Option<(Call, Arc<Gate>)>,
    /// Syncs do nothing, as if the program made none.
    ignores_syncs: bool,
    /// Blocks are never overwritten in place, as on btrfs.
    copies_on_write: bool,
    keeps_unused_blocks: bool,
    nodes: Vec<Node>,
    /// The numbers of files by path; `DIRECTORY` for a directory.
    names: BTreeMap<PathBuf, usize>,
    durable_names: BTreeMap<PathBuf, usize>,
    content_at_power_cut: Option<DiskContent>,
}

/// A file, whatever its names are.
#[derive(Debug)]
struct Node {
    file: Arc<dyn StorageFile>,
    durable: Vec<u8>,
    /// The pages that a failed sync couldn't write, by number, with their content at that time. A
    /// sync leaves them out until they are written again.
    given_up: BTreeMap<usize, Vec<u8>>,
}

const PAGE_BYTES: usize = 4096;

fn page(bytes: &[u8], number: usize) -> &[u8] {
    let start = bytes.len().min(number * PAGE_BYTES);
    &bytes[start..bytes.len().min(start + PAGE_BYTES)]
}

impl Node {
    fn new(file: Arc<dyn StorageFile>, durable: Vec<u8>) -> Node {
        Node { file, durable, given_up: BTreeMap::new() }
    }

    fn sync(&mut self) {
        let mut now = bytes_of(&*self.file);
        // A page that has changed was written through a mapping, or cut.
        self.given_up.retain(|number, then| page(&now, *number).starts_with(then));
        for number in self.given_up.keys() {
            let start = number * PAGE_BYTES;
            let end = now.len().min(start + PAGE_BYTES);
            let durable = page(&self.durable, *number);
            let durable = &durable[..durable.len().min(end - start)];
            now[start..end].fill(0);
            now[start..start + durable.len()].copy_from_slice(durable);
        }
        self.durable = now;
    }

    fn give_up(&mut self) {
        let now = bytes_of(&*self.file);
        let numbers = 0..now.len().div_ceil(PAGE_BYTES);
        let lost = numbers.filter(|number| page(&now, *number) != page(&self.durable, *number));
        self.given_up.extend(lost.map(|number| (number, page(&now, number).to_vec())));
    }

    fn note_written(&mut self, position: u64, n_bytes: usize) {
        let start = usize::try_from(position).expect("a small file");
        let written = start / PAGE_BYTES..(start + n_bytes).div_ceil(PAGE_BYTES);
        self.given_up.retain(|number, _| !written.contains(number));
    }
}

impl Disk {
    /// A disk with a fault at changing call number `at`.
    pub(crate) fn with_fault(at: u64, fault: Fault) -> Disk {
        let disk = Disk::default();
        disk.state().fault = Some((at, fault));
        disk
    }

    /// Makes syncs do nothing, as if the program made none.
    pub(crate) fn forgetting_syncs(self) -> Disk {
        self.state().ignores_syncs = true;
        self
    }

    /// Makes every write need new blocks, as on btrfs.
    pub(crate) fn copying_on_write(self) -> Disk {
        self.state().copies_on_write = true;
        self
    }

    /// Copies on write, and says that it wouldn't free preallocated blocks.
    pub(crate) fn like_btrfs(self) -> Disk {
        self.state().keeps_unused_blocks = true;
        self.copying_on_write()
    }

    /// Adds the files of an existing directory.
    pub(crate) fn holding(self, dir: &Path) -> Disk {
        self.state().names.insert(dir.to_path_buf(), DIRECTORY);
        self.state().durable_names.insert(dir.to_path_buf(), DIRECTORY);
        for entry in OsFileSystem.list(dir).expect("a directory") {
            self.open(&dir.join(entry.name), Access::Read).expect("a file");
        }
        self
    }

    /// Makes the next call of this kind fail with this error number. Later ones work.
    pub(crate) fn fail_next(&self, call: Call, error: i32) {
        self.fail_after(0, call, error);
    }

    /// Makes a call of this kind fail once `n_before` others have worked.
    pub(crate) fn fail_after(&self, n_before: u64, call: Call, error: i32) {
        self.state().failures.push((call, n_before, error));
    }

    /// Whether a call that was chosen to fail is still to come.
    pub(crate) fn is_to_fail(&self) -> bool {
        !self.state().failures.is_empty()
    }

    /// From now on, threads other than the current one wait at the returned gate before each call
    /// of this kind.
    pub(crate) fn hold_others(&self, call: Call) -> Arc<Gate> {
        let gate = Arc::new(Gate::new(thread::current().id()));
        self.state().gate = Some((call, Arc::clone(&gate)));
        gate
    }

    /// Like [`Disk::hold_others`], for the threads of one name.
    #[cfg(feature = "program")]
    pub(crate) fn hold_thread(&self, name: &'static str, call: Call) -> Arc<Gate> {
        let mut gate = Gate::new(thread::current().id());
        gate.only_name = Some(name);
        let gate = Arc::new(gate);
        self.state().gate = Some((call, Arc::clone(&gate)));
        gate
    }

    /// Makes call number `at` meet `fault`, counted from now.
    pub(crate) fn meet(&self, at: u64, fault: Fault) {
        let mut state = self.state();
        state.n_calls = 0;
        state.fault = Some((at, fault));
    }

    /// Removes the fault. A full disk has space again.
    pub(crate) fn free_space(&self) {
        self.state().fault = None;
    }

    /// The files as they are now.
    pub(crate) fn content(&self) -> DiskContent {
        self.state().content()
    }

    /// The kind of call that has met the fault, if there was one.
    pub(crate) fn hit(&self) -> Option<Call> {
        self.state().hit
    }

    /// How many times files have been read.
    pub(crate) fn n_reads(&self) -> u64 {
        self.state().n_reads
    }

    pub(crate) fn content_at_power_cut(&self) -> Option<DiskContent> {
        self.state().content_at_power_cut.clone()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no panic in a call")
    }

    fn wait_at_gate(&self, call: Call) {
        let gate = self.state().gate.clone();
        if let Some((_, gate)) = gate.filter(|(held, _)| *held == call) {
            gate.pass();
        }
    }

    /// Counts a call, and makes it fail if it was chosen to.
    fn enter(&self, call: Call) -> Result<(), Trouble> {
        self.wait_at_gate(call);
        let mut state = self.state();
        state.n_reads += u64::from(call == Call::Read);
        if let Some(error) = state.take_failure(call) {
            return Err(Trouble::new(error, false));
        }
        let Some((at, fault)) = state.fault.filter(|(_, fault)| fault.counts(call)) else {
            return Ok(());
        };
        let number = state.n_calls;
        state.n_calls += 1;
        if number == at {
            state.hit = Some(call);
        }
        match fault {
            _ if number < at => Ok(()),
            Fault::Full if call.needs_room() => Err(Trouble::new(ENOSPC, true)),
            Fault::Full => Ok(()),
            Fault::PowerCut => {
                if number == at {
                    state.content_at_power_cut = Some(state.content());
                }
                Err(Trouble::new(EIO, false))
            }
            Fault::ShortReads => Err(Trouble::new(EIO, true)),
            _ if number > at => Ok(()),
            Fault::Once(error) | Fault::OnceReading(error) => Err(Trouble::new(error, false)),
            Fault::ShortWrite => Err(Trouble::new(EIO, true)),
        }
    }
}

/// How a call fails.
struct Trouble {
    error: i32,
    half_done: bool,
}

impl Trouble {
    fn new(error: i32, half_done: bool) -> Trouble {
        Trouble { error, half_done }
    }
}

impl From<Trouble> for io::Error {
    fn from(trouble: Trouble) -> io::Error {
        io::Error::from_raw_os_error(trouble.error)
    }
}

fn bytes_of(file: &dyn StorageFile) -> Vec<u8> {
    let len = file.len().expect("a length");
    let mut bytes = vec![0; usize::try_from(len).expect("a small file")];
    let mut n_read = 0;
    while n_read < bytes.len() {
        match file.read_at(&mut bytes[n_read..], n_read as u64).expect("a file's content") {
            0 => break,
            n => n_read += n,
        }
    }
    bytes
}

impl State {
    /// The error number if this call was chosen to fail.
    fn take_failure(&mut self, call: Call) -> Option<i32> {
        let number = self.failures.iter().position(|(kind, ..)| *kind == call)?;
        let (_, n_before, error) = &mut self.failures[number];
        if *n_before > 0 {
            *n_before -= 1;
            return None;
        }
        let error = *error;
        self.failures.remove(number);
        Some(error)
    }

    fn content(&self) -> DiskContent {
        let contents = self.nodes.iter().map(|node| (node.durable.clone(), bytes_of(&*node.file)));
        DiskContent {
            names: self.names.clone(),
            durable_names: self.durable_names.clone(),
            contents: contents.collect(),
        }
    }

    /// Registers a file that is opened. If it existed before, it's durable as it is.
    fn note(&mut self, path: &Path, file: Arc<dyn StorageFile>, is_new: bool) -> usize {
        if let Some(node) = self.names.get(path).copied().filter(|_| !is_new) {
            return node;
        }
        let durable = if is_new { Vec::new() } else { bytes_of(&*file) };
        self.nodes.push(Node::new(file, durable));
        let node = self.nodes.len() - 1;
        self.names.insert(path.to_path_buf(), node);
        if !is_new {
            self.durable_names.insert(path.to_path_buf(), node);
        }
        node
    }
}

impl FileSystem for Disk {
    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        self.enter(Call::CreateDir)?;
        OsFileSystem.create_dir(dir)?;
        self.state().names.insert(dir.to_path_buf(), DIRECTORY);
        Ok(())
    }

    fn is_dir(&self, path: &Path) -> io::Result<bool> {
        OsFileSystem.is_dir(path)
    }

    fn identify(&self, path: &Path) -> io::Result<(Option<FileId>, u64)> {
        if path.is_dir() {
            return OsFileSystem.identify(path);
        }
        let file = self.open(path, Access::Read)?;
        Ok((file.id()?, file.len()?))
    }

    fn resolve(&self, path: &Path) -> io::Result<PathBuf> {
        OsFileSystem.resolve(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        self.enter(Call::List)?;
        OsFileSystem.list(dir)
    }

    fn open(&self, path: &Path, access: Access) -> io::Result<Arc<dyn StorageFile>> {
        let is_new = access == Access::CreateNew;
        self.enter(if is_new { Call::Create } else { Call::Open })?;
        let inner = OsFileSystem.open(path, access)?;
        let node = self.state().note(path, Arc::clone(&inner), is_new);
        Ok(Arc::new(DiskFile { disk: self.clone(), inner, node }))
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.enter(Call::Remove)?;
        fs::remove_file(path)?;
        self.state().names.remove(path);
        Ok(())
    }

    fn remove_dir(&self, dir: &Path) -> io::Result<()> {
        self.enter(Call::Remove)?;
        fs::remove_dir(dir)?;
        self.state().names.remove(dir);
        Ok(())
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.enter(Call::Rename)?;
        fs::rename(from, to)?;
        let mut state = self.state();
        if let Some(node) = state.names.remove(from) {
            state.names.insert(to.to_path_buf(), node);
        }
        Ok(())
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.enter(Call::SyncDir)?;
        let mut state = self.state();
        if !state.ignores_syncs {
            let is_in_dir = |path: &PathBuf| path.parent() == Some(dir);
            let mut durable = std::mem::take(&mut state.durable_names);
            durable.retain(|path, _| !is_in_dir(path));
            let there = state.names.iter().filter(|(path, _)| is_in_dir(path));
            durable.extend(there.map(|(path, node)| (path.clone(), *node)));
            state.durable_names = durable;
        }
        Ok(())
    }

    fn lock_dir(&self, dir: &Path, kind: LockKind) -> io::Result<Option<DirLock>> {
        OsFileSystem.lock_dir(dir, kind)
    }

    fn share_lock(&self, lock: &DirLock) -> io::Result<()> {
        OsFileSystem.share_lock(lock)
    }
}

#[derive(Debug)]
struct DiskFile {
    disk: Disk,
    inner: Arc<dyn StorageFile>,
    node: usize,
}

impl Drop for DiskFile {
    fn drop(&mut self) {
        self.disk.wait_at_gate(Call::Close);
    }
}

impl DiskFile {
    fn sync(&self) -> io::Result<()> {
        let entered = self.disk.enter(Call::Sync);
        let mut state = self.disk.state();
        match entered {
            Ok(()) if state.ignores_syncs => {}
            Ok(()) => state.nodes[self.node].sync(),
            Err(trouble) => {
                if trouble.error != EINTR {
                    state.nodes[self.node].give_up();
                }
                return Err(trouble.into());
            }
        }
        Ok(())
    }

    fn write(&self, bytes: &[u8], position: u64) -> io::Result<usize> {
        let n_written = self.inner.write_at(bytes, position)?;
        self.disk.state().nodes[self.node].note_written(position, n_written);
        Ok(n_written)
    }
}

impl StorageFile for DiskFile {
    fn len(&self) -> io::Result<u64> {
        self.disk.enter(Call::Len)?;
        self.inner.len()
    }

    fn id(&self) -> io::Result<Option<FileId>> {
        self.inner.id()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.disk.enter(Call::SetLen)?;
        self.inner.set_len(len)
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        match self.disk.enter(Call::Read) {
            Err(trouble) if trouble.half_done && buffer.len() > 1 => {
                let n_wanted = buffer.len() / 2;
                self.inner.read_at(&mut buffer[..n_wanted], position)
            }
            Err(trouble) if !trouble.half_done => Err(trouble.into()),
            Ok(()) | Err(_) => self.inner.read_at(buffer, position),
        }
    }

    fn write_at(&self, bytes: &[u8], position: u64) -> io::Result<usize> {
        match self.disk.enter(Call::Write) {
            Err(trouble) if trouble.half_done && bytes.len() > 1 => {
                self.write(&bytes[..bytes.len() / 2], position)
            }
            Err(trouble) => Err(trouble.into()),
            Ok(()) => self.write(bytes, position),
        }
    }

    fn reserve(&self, len: u64) -> io::Result<()> {
        let Err(trouble) = self.disk.enter(Call::Reserve) else { return self.inner.reserve(len) };
        // As on ext4 the file has grown by the blocks that there were. It ends where an index may
        // end that was closed.
        const BLOCKS_OF_WHOLE_ENTRIES: u64 = 3 * PAGE_BYTES as u64;
        let grown = (len - 1) / BLOCKS_OF_WHOLE_ENTRIES * BLOCKS_OF_WHOLE_ENTRIES;
        if trouble.error == ENOSPC && grown > self.inner.len()? {
            self.inner.reserve(grown)?;
        }
        Err(trouble.into())
    }

    fn reserve_ahead(&self, end: u64) -> io::Result<()> {
        let Err(trouble) = self.disk.enter(Call::ReserveAhead) else {
            return self.inner.reserve_ahead(end);
        };
        if trouble.error == ENOSPC {
            // The blocks that there were are taken.
            self.inner.reserve_ahead(end - 1)?;
        }
        Err(trouble.into())
    }

    fn sync_data(&self) -> io::Result<()> {
        self.sync()
    }

    fn sync_all(&self) -> io::Result<()> {
        self.sync()
    }

    fn is_overwritten_in_place(&self) -> bool {
        !self.disk.state().copies_on_write
    }

    fn keeps_unused_blocks(&self) -> bool {
        self.disk.state().keeps_unused_blocks
    }

    fn map(&self, position: u64, n_bytes: usize, access: Access) -> io::Result<Mapping> {
        self.disk.enter(Call::Map)?;
        let can_be_full = self.disk.state().copies_on_write && access != Access::Read;
        assert!(!can_be_full, "a full disk would end the process");
        self.inner.map(position, n_bytes, access)
    }
}
