//! The file with what a node remembers of its peers when it restarts. The serialized names are part of the format.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::fencing::{FencingState, Incarnation};
use crate::cluster::runtime::machine::files;
use crate::log::fs::Access;

/// What is remembered of one peer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Remembered {
    #[serde(flatten)]
    pub(super) fencing: FencingState,
    #[serde(default)]
    pub(super) release: Release,
}

/// The release of proglog that a peer has last reported.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Release {
    /// Empty if the peer has never gossiped.
    pub(crate) version: String,
    /// The highest protocol that it speaks; 0 if it has never said so.
    pub(crate) protocol: u32,
    /// The incarnation that has named this protocol. A later one may run an older program.
    pub(super) incarnation: Incarnation,
}

/// Reads the file, by node ID.
pub(super) fn read(file: &Path) -> BTreeMap<u64, Remembered> {
    let peers = match read_all(file) {
        Ok(bytes) => serde_json::from_slice(&bytes).map_err(io::Error::from),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(BTreeMap::new()),
        Err(error) => Err(error),
    };
    peers.unwrap_or_else(|error| {
        let file = file.display();
        tracing::warn!(%error, "{file} can't be read: restored disks of other nodes may go unnoticed");
        BTreeMap::new()
    })
}

/// Replaces the file by a rename. There is no fsync, which would stall appends each second: after a power loss the file
/// may be stale or empty, and a restored disk may then go unnoticed.
pub(super) fn replace(file: &Path, facts: &BTreeMap<u64, Remembered>) -> io::Result<()> {
    let files = files();
    let new = file.with_extension("new");
    match files.remove_file(&new) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let written = files.open(&new, Access::CreateNew)?;
    let facts = serde_json::to_vec(facts)?;
    let mut n_written = 0;
    while n_written < facts.len() {
        n_written += written.write_at(&facts[n_written..], n_written as u64)?;
    }
    files.rename(&new, file)
}

fn read_all(file: &Path) -> io::Result<Vec<u8>> {
    let file = files().open(file, Access::Read)?;
    let mut bytes = vec![0; file.len()? as usize];
    let mut n_read = 0;
    while n_read < bytes.len() {
        match file.read_at(&mut bytes[n_read..], n_read as u64)? {
            0 => break,
            n => n_read += n,
        }
    }
    bytes.truncate(n_read);
    Ok(bytes)
}
