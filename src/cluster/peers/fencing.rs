//! Why a server is distrusted, and what makes that known.
//!
//! A server whose disk comes from a backup has forgotten votes and records that it had promised to keep. It would count
//! towards majorities all the same, so the others don't count on it any more. What makes it known is kept in a file, since
//! the others may be started again, too.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::cluster::runtime::machine::files;
use crate::log::fs::Access;
use crate::wire::peers::{self, Fence};

/// What is kept of a server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeptFacts {
    start: Start,
    /// Those before it, the last one first. A server whose disk is old draws a new id, so what has one of these is late, or
    /// comes from a server that runs beside a copy of its disk.
    #[serde(default)]
    earlier: [Start; 4],
    /// The end of the committed entries that it has acknowledged: one more than the last index.
    acknowledged: u64,
    distrust: Option<Distrust>,
}

/// A start of a server. Numbers that are equal come from copies of one disk if the ids differ.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Start {
    number: u64,
    id: u64,
}

impl From<Option<peers::Start>> for Start {
    fn from(start: Option<peers::Start>) -> Start {
        let peers::Start { number, id } = start.unwrap_or_default();
        Start { number, id }
    }
}

/// Why a server is distrusted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Distrust {
    OldDisk,
    CopiedDisk,
    LostEntries,
}

impl Distrust {
    pub(crate) const fn reason(self) -> &'static str {
        match self {
            Distrust::OldDisk => "it is fenced, since it was started from an old copy of its disk",
            Distrust::CopiedDisk => "it is fenced, since two nodes run with copies of its disk",
            Distrust::LostEntries => {
                "it is fenced, since it has lost entries that it had acknowledged"
            }
        }
    }

    pub(crate) const fn from_message(fence: Fence) -> Option<Distrust> {
        match fence {
            Fence::Unspecified => None,
            Fence::OldDisk => Some(Distrust::OldDisk),
            Fence::CopiedDisk => Some(Distrust::CopiedDisk),
            Fence::LostEntries => Some(Distrust::LostEntries),
        }
    }
}

impl KeptFacts {
    /// Whether this is its last start, or a new one.
    pub(crate) fn recognizes(&mut self, start: Start) -> bool {
        if start.number > self.start.number {
            self.earlier.rotate_right(1);
            self.earlier[0] = std::mem::replace(&mut self.start, start);
        }
        self.start == start
    }

    pub(crate) fn is_last(&self, start: Start) -> bool {
        self.start == start
    }

    /// Whether this is a start before the last one.
    pub(crate) fn is_earlier(&self, start: Start) -> bool {
        start.number > 0 && self.earlier.contains(&start)
    }

    /// Whether the last start has the number of this one.
    pub(crate) fn is_last_number(&self, start: Start) -> bool {
        self.start.number == start.number
    }

    /// Notes that the server has all committed entries below `end`.
    pub(crate) fn acknowledge(&mut self, end: u64) {
        self.acknowledged = self.acknowledged.max(end);
    }

    pub(crate) fn has_acknowledged(&self, index: u64) -> bool {
        index < self.acknowledged
    }

    /// Why the server is distrusted, if it is.
    pub(crate) fn distrust(&self) -> Option<&'static str> {
        self.distrust.map(Distrust::reason)
    }

    pub(crate) const fn fence(&self) -> Fence {
        match self.distrust {
            None => Fence::Unspecified,
            Some(Distrust::OldDisk) => Fence::OldDisk,
            Some(Distrust::CopiedDisk) => Fence::CopiedDisk,
            Some(Distrust::LostEntries) => Fence::LostEntries,
        }
    }

    pub(crate) fn lose_trust(&mut self, name: &str, distrust: Distrust) {
        if self.distrust.is_none() {
            tracing::error!(server = name, "{name}: {}", distrust.reason());
            self.distrust = Some(distrust);
        }
    }
}

/// Reads what an earlier run has kept, by the numbers of the servers.
pub(crate) fn read(file: &Path) -> BTreeMap<u64, KeptFacts> {
    let kept = match read_all(file) {
        Ok(bytes) => serde_json::from_slice(&bytes).map_err(io::Error::from),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(BTreeMap::new()),
        Err(error) => Err(error),
    };
    kept.unwrap_or_else(|error| {
        let file = file.display();
        tracing::warn!(%error, "{file} can't be read: old disks of other servers may go unnoticed");
        BTreeMap::new()
    })
}

/// Writes the file as a whole. It isn't synced, which would hold up appends each second: after a crash of the system it may
/// be an older one, or empty, and then an old disk may go unnoticed.
pub(crate) fn replace(file: &Path, facts: &BTreeMap<u64, KeptFacts>) -> io::Result<()> {
    let (files, new) = (files(), file.with_extension("new"));
    match files.remove_file(&new) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let (written, facts) = (files.open(&new, Access::CreateNew)?, serde_json::to_vec(facts)?);
    let mut n_written = 0;
    while n_written < facts.len() {
        n_written += written.write_at(&facts[n_written..], n_written as u64)?;
    }
    files.rename(&new, file)
}

fn read_all(file: &Path) -> io::Result<Vec<u8>> {
    let file = files().open(file, Access::Read)?;
    let (mut bytes, mut n_read) = (vec![0; file.len()? as usize], 0);
    while n_read < bytes.len() {
        match file.read_at(&mut bytes[n_read..], n_read as u64)? {
            0 => break,
            n => n_read += n,
        }
    }
    bytes.truncate(n_read);
    Ok(bytes)
}
