//! Offline operations on the directory of a stopped node: inspect, create, recover, forget.
//!
//! A new cluster always gets a new cluster ID and a new node ID. So nodes of the old cluster can't talk to it, and a
//! recovered copy of a directory is a different node from the original.

use std::fs;
use std::io::ErrorKind;
use std::ops::Range;
use std::path::Path;

use crate::cluster::peers::peer::Peer;
use crate::cluster::raft::{list_of_one, read_list};
use crate::cluster::runtime::machine::{files, random_id};
use crate::log::node::replica::{Replica, ReplicaConfig};
use crate::log::node::wal::{Boundary, EntryId, MemberLog, Seat};
use crate::log::{CatalogReader, LogError, Offset};

/// The cluster that a directory belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Membership {
    /// The cluster ID.
    pub cluster: u64,
    /// The node of this directory. `None` if its own membership doesn't list it.
    pub server: Option<Peer>,
    /// The members as this node knows them, sorted by name. Empty if it hasn't seen the cluster bootstrap.
    pub members: Vec<Peer>,
}

/// A stopped node, as its directory describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoppedServer {
    /// The node's identity and its cluster.
    pub membership: Membership,
    /// The last entry of its log. Of several nodes, the one with the highest term, and then the highest index, is the
    /// most up to date.
    pub last: Option<EntryId>,
    /// The offsets of its default log's records, acknowledged or not.
    pub offsets: Range<Offset>,
}

impl Membership {
    /// Reads a directory, even while its node runs. `None` if it belongs to no cluster.
    ///
    /// # Errors
    /// `MemberDamaged`, `NodeDamaged`, or an I/O error.
    pub fn of(dir: &Path) -> Result<Option<Membership>, LogError> {
        MemberLog::seat(dir)?.map(|seat| Membership::read(dir, &seat)).transpose()
    }

    fn read(dir: &Path, seat: &Seat) -> Result<Membership, LogError> {
        let members = seat.members.as_deref().map(read_list).transpose();
        let members = members.map_err(|error| LogError::io("read the members in", dir, error))?;
        let members = members.unwrap_or_default();
        let server = members.get(&seat.identity.node).cloned();
        let mut members: Vec<Peer> = members.into_values().collect();
        members.sort();
        Ok(Membership { cluster: seat.identity.cluster, server, members })
    }
}

impl StoppedServer {
    /// Reads the directory of a node without changing it.
    ///
    /// # Errors
    /// `NotAMember`; `InUse`, if the node runs; `MemberDamaged`, `NodeDamaged`, `Corrupt`, or an I/O error.
    pub fn inspect(dir: &Path) -> Result<StoppedServer, LogError> {
        let summary = MemberLog::summary(dir)?;
        Ok(StoppedServer {
            membership: Membership::read(dir, &summary.seat)?,
            last: summary.last,
            offsets: summary.lowest_offset..summary.next_offset,
        })
    }

    /// Initializes an empty or missing directory as a single-node cluster, whose first record gets the offset `first`.
    /// Other nodes can join it.
    ///
    /// # Errors
    /// `HasRecords`, `ClusterMember`: the directory isn't empty. `InUse`, or an I/O error.
    pub fn create(dir: &Path, name: &str, first: Offset) -> Result<StoppedServer, LogError> {
        let (ids, boundary) = beginning(dir, name, first)?;
        Replica::create(files(), dir, ReplicaConfig::default(), ids, boundary)?.close()?;
        StoppedServer::inspect(dir)
    }

    /// Turns the directory of a stopped standalone server into a single-node cluster, in place and with all its logs
    /// and cursors. Every record is read first. A crash leaves the old directory or the node.
    ///
    /// # Errors
    /// `Damaged`, `Corrupt`, a `CatalogError`; `RecordTooLarge` over 16 MiB; `HasRecords` for a directory that the
    /// catalog doesn't list; `ClusterMember`, `InUse`, or an I/O error.
    pub fn convert(dir: &Path, name: &str) -> Result<StoppedServer, LogError> {
        let (ids, boundary) = beginning(dir, name, Offset(0))?;
        Replica::adopt(files(), dir, ids, boundary)?.close()?;
        StoppedServer::inspect(dir)
    }

    /// Like [`StoppedServer::inspect`], but reads every record: no other node could supply a damaged one to a new
    /// cluster.
    pub(crate) fn verified(
        dir: &Path,
        progress: &(dyn Fn(u64) + Sync),
    ) -> Result<StoppedServer, LogError> {
        let server = StoppedServer::inspect(dir)?;
        let logs = CatalogReader::open(dir)?;
        for entry in logs.load()?.stored_logs() {
            let findings = logs.verify(entry, progress)?.0.findings;
            if let Some(damage) = findings.iter().find(|finding| finding.kind.is_damage()) {
                let finding = format!("offset {}: {}", damage.offset, damage.message);
                return Err(LogError::NodeDamaged { dir: dir.to_owned(), finding });
            }
        }
        Ok(server)
    }

    /// Turns the node of a verified directory into a single-node cluster, with all records that it has. `name` renames
    /// it. This is atomic: a crash leaves the old node or the new one, and the call can be retried.
    pub(crate) fn into_new_cluster(
        self,
        dir: &Path,
        name: Option<&str>,
    ) -> Result<StoppedServer, LogError> {
        let mut server = self.membership.server.unwrap_or_default();
        server.name = name.map_or(server.name, str::to_owned);
        let (node, cluster) = new_ids(dir)?;
        let members = list_of_one(node, server);
        Replica::force_new_cluster(&files(), dir, (node, cluster), &members)?;
        StoppedServer::inspect(dir)
    }

    /// Empties the directory of a node whose cluster never finished its bootstrap, so that it can join another one.
    /// Returns `false`, and changes nothing, if the bootstrap has finished.
    ///
    /// # Errors
    /// The errors of [`StoppedServer::inspect`].
    pub fn forget(dir: &Path) -> Result<bool, LogError> {
        if !MemberLog::forget(dir)? {
            return Ok(false);
        }
        let raft = dir.join("raft");
        match fs::remove_dir_all(&raft) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                Err(LogError::io("remove", &raft, error))
            }
            _ => Ok(true),
        }
    }
}

/// Generates a node ID and a cluster ID.
fn new_ids(dir: &Path) -> Result<(u64, u64), LogError> {
    Ok((random_id(dir)?, random_id(dir)?))
}

/// The IDs of a new single-node cluster, and its first entry. New nodes get the logs' start from a snapshot, which
/// needs a last entry.
pub(in crate::cluster) fn beginning(
    dir: &Path,
    name: &str,
    first: Offset,
) -> Result<((u64, u64), Boundary), LogError> {
    let (node, cluster) = new_ids(dir)?;
    // The node gossips its address once it runs.
    let members = list_of_one(node, Peer { name: name.to_owned(), address: String::new() });
    let entry = EntryId { index: 0, term: 0 };
    let membership = Some((entry, members));
    let boundary = Boundary { last: Some(entry), next_offset: first, membership, floor: first };
    Ok(((node, cluster), boundary))
}
