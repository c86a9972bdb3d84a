//! What a power cut leaves on a disk: everything that was synced, and a part of the rest.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// Stands for a directory among the numbers of files.
pub(crate) const DIRECTORY: usize = usize::MAX;

/// The files of a disk at one moment, with what is durable.
#[derive(Clone, Debug, Default)]
pub(crate) struct DiskContent {
    pub(crate) names: BTreeMap<PathBuf, usize>,
    pub(crate) durable_names: BTreeMap<PathBuf, usize>,
    /// For each file, its durable bytes and its bytes as programs read them.
    pub(crate) contents: Vec<(Vec<u8>, Vec<u8>)>,
}

/// Which unsynced changes have reached the disk.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Survivors {
    /// None.
    Synced,
    /// All.
    Everything,
    /// Some sectors, lengths and names, drawn with this seed.
    Some(u64),
}

impl DiskContent {
    /// Writes the files that were below `from` to the directory `to`, as they are after a power
    /// cut.
    pub(crate) fn lay_out(&self, from: &Path, to: &Path, mut survivors: Survivors) {
        let mut lost_dirs: Vec<&Path> = Vec::new();
        let mut names: Vec<&PathBuf> = self.names.keys().chain(self.durable_names.keys()).collect();
        names.sort();
        names.dedup();
        for name in names {
            let now = self.names.get(name);
            let durable = self.durable_names.get(name);
            let kept = if survivors.draw() { now } else { durable };
            let in_lost_dir = lost_dirs.iter().any(|dir| name.starts_with(dir));
            let target = to.join(name.strip_prefix(from).expect("a name below"));
            match kept {
                None => lost_dirs.push(name),
                _ if in_lost_dir => {}
                Some(&DIRECTORY) => fs::create_dir_all(target).expect("a directory"),
                Some(node) => {
                    let (durable, now) = &self.contents[*node];
                    fs::create_dir_all(target.parent().expect("a parent")).expect("a directory");
                    let mut bytes = mix(durable, now, &mut survivors);
                    if target.extension().is_some_and(|extension| extension == "store") {
                        shorten_zeros(&mut bytes);
                    }
                    fs::write(target, bytes).expect("a file");
                }
            }
        }
    }
}

/// Keeps only a page of the zeros at the end of a store, so that less has to be read.
fn shorten_zeros(bytes: &mut Vec<u8>) {
    let content = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    bytes.truncate(content + 4096);
}

/// Combines sectors of both versions of a file. A file that was truncated has zeros from its end to the end of that
/// page; the pages after it disappear only together with the old length.
fn mix(durable: &[u8], now: &[u8], survivors: &mut Survivors) -> Vec<u8> {
    const SECTOR_BYTES: usize = 512;
    const PAGE_BYTES: usize = 4096;
    let len = if survivors.draw() { now.len() } else { durable.len() };
    let written_to = now.len().next_multiple_of(PAGE_BYTES);
    let mut bytes = vec![0; len];
    for start in (0..len).step_by(SECTOR_BYTES) {
        let end = len.min(start + SECTOR_BYTES);
        let source = if survivors.draw() && start < written_to { now } else { durable };
        let there = source.get(start..end.min(source.len())).unwrap_or_default();
        bytes[start..start + there.len()].copy_from_slice(there);
    }
    bytes
}

impl Survivors {
    /// Draws whether the next unsynced change has reached the disk.
    fn draw(&mut self) -> bool {
        match self {
            Survivors::Synced => false,
            Survivors::Everything => true,
            Survivors::Some(seed) => {
                *seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(0x9E37_79B9);
                *seed >> 40 & 1 == 1
            }
        }
    }
}
