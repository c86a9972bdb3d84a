//! Servers that are stopped: what their directories hold, and how one becomes a cluster of its own.
//!
//! A new cluster always has a new number, and its server, too. So whoever belonged to the old one can't take part in it, and
//! a copy of a directory is another server than the original.

use std::fs;
use std::io::ErrorKind;
use std::ops::Range;
use std::path::Path;

use crate::cluster::peers::peer::Peer;
use crate::cluster::raft::{list_of_one, read_list};
use crate::cluster::runtime::directory::{failed, random_id};
use crate::log::member::{Boundary, EntryId, MemberLog, Seat};
use crate::log::{self, LogConfig, LogError, Offset};

/// The cluster that a directory belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Membership {
    /// The number of the cluster.
    pub cluster: u64,
    /// The server of this directory. `None` if it isn't among the members that it knows.
    pub server: Option<Peer>,
    /// The members as this server knows them, by name. None if the cluster hasn't begun as far as it knows.
    pub members: Vec<Peer>,
}

/// A server that is stopped, as its directory has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoppedServer {
    /// Who it is, and among whom.
    pub membership: Membership,
    /// The newest entry of its log. Of several servers, the one with the highest term has the newest log; if several have
    /// that, the one with the highest index of them.
    pub last: Option<EntryId>,
    /// The offsets of its records, acknowledged or not.
    pub offsets: Range<Offset>,
}

impl Membership {
    /// Looks at a directory, also while its server runs. `None` if it belongs to no cluster.
    ///
    /// # Errors
    /// `MemberDamaged`, `NodeDamaged`, or a failed call.
    pub fn of(dir: &Path) -> Result<Option<Membership>, LogError> {
        MemberLog::seat(dir)?.map(|seat| Membership::read(dir, &seat)).transpose()
    }

    fn read(dir: &Path, seat: &Seat) -> Result<Membership, LogError> {
        let members = seat.members.as_deref().map(read_list).transpose();
        let members = members.map_err(|error| failed("read the members in", dir, error))?;
        let members = members.unwrap_or_default();
        let server = members.get(&seat.identity.node).cloned();
        let mut members: Vec<Peer> = members.into_values().collect();
        members.sort();
        Ok(Membership { cluster: seat.identity.cluster, server, members })
    }
}

impl StoppedServer {
    /// Looks at the directory of a server, and changes nothing.
    ///
    /// # Errors
    /// `NotAMember`; `InUse`, if the server runs; `MemberDamaged`, `NodeDamaged`, `Corrupt`, or a failed call.
    pub fn inspect(dir: &Path) -> Result<StoppedServer, LogError> {
        let summary = MemberLog::summary(dir)?;
        Ok(StoppedServer {
            membership: Membership::read(dir, &summary.seat)?,
            last: summary.last,
            offsets: summary.lowest_offset..summary.next_offset,
        })
    }

    /// Makes an empty or missing directory that of a cluster of one, whose first record gets the offset `first`. Others can
    /// join it.
    ///
    /// # Errors
    /// `HasRecords`, `ClusterMember`: the directory isn't empty. `InUse`, or a failed call.
    pub fn create(dir: &Path, name: &str, first: Offset) -> Result<StoppedServer, LogError> {
        let (node, cluster) = new_ids(dir)?;
        // The server tells its address when it runs.
        let members = list_of_one(node, Peer { name: name.to_owned(), address: String::new() });
        // Others get the beginning of the log from here, which has to lie after an entry.
        let beginning = EntryId { index: 0, term: 0 };
        let boundary = Boundary {
            last: Some(beginning),
            next_offset: first,
            membership: Some((beginning, members)),
            floor: first,
        };
        let log = MemberLog::create(dir, LogConfig::default(), (node, cluster), &boundary)?;
        close(log)?;
        StoppedServer::inspect(dir)
    }

    /// Makes the server of this directory a cluster of one, with all records that it has. `name` is for one that doesn't keep
    /// its name.
    ///
    /// A crash leaves the server as it was, or the new one. Then this can be called again.
    ///
    /// # Errors
    /// Those of [`StoppedServer::inspect`]; `NodeDamaged`, if a check of all records finds damage. Then nothing was changed.
    pub fn recover(dir: &Path, name: Option<&str>) -> Result<StoppedServer, LogError> {
        StoppedServer::verified(dir, &|_| {})?.into_new_cluster(dir, name)
    }

    /// Like [`StoppedServer::inspect`], but reads every record: no other node could supply a damaged one to a new cluster.
    pub(crate) fn verified(
        dir: &Path,
        progress: &(dyn Fn(u64) + Sync),
    ) -> Result<StoppedServer, LogError> {
        let server = StoppedServer::inspect(dir)?;
        let findings = log::verify(dir, progress)?.findings;
        let Some(damage) = findings.iter().find(|finding| finding.kind.is_damage()) else {
            return Ok(server);
        };
        let finding = format!("offset {}: {}", damage.offset, damage.message);
        Err(LogError::NodeDamaged { dir: dir.to_owned(), finding })
    }

    /// The second half of [`StoppedServer::recover`], for a directory that was verified.
    pub(crate) fn into_new_cluster(
        self,
        dir: &Path,
        name: Option<&str>,
    ) -> Result<StoppedServer, LogError> {
        let mut server = self.membership.server.unwrap_or_default();
        server.name = name.map_or(server.name, str::to_owned);
        let (node, cluster) = new_ids(dir)?;
        let members = list_of_one(node, server);
        let config = LogConfig::default();
        close(MemberLog::start_afresh(dir, config, (node, cluster), &members)?)?;
        StoppedServer::inspect(dir)
    }

    /// Lets a server whose cluster hasn't begun find another one: its directory is empty afterwards. Returns `false`, and
    /// changes nothing, if the cluster has begun.
    ///
    /// # Errors
    /// Those of [`StoppedServer::inspect`].
    pub fn forget(dir: &Path) -> Result<bool, LogError> {
        if !MemberLog::forget(dir)? {
            return Ok(false);
        }
        let raft = dir.join("raft");
        match fs::remove_dir_all(&raft) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                Err(failed("remove", &raft, error))
            }
            _ => Ok(true),
        }
    }
}

/// Draws the numbers of a new server and of its cluster.
fn new_ids(dir: &Path) -> Result<(u64, u64), LogError> {
    Ok((random_id(dir)?, random_id(dir)?))
}

/// Closes the log, and releases its directory.
fn close(log: MemberLog) -> Result<(), LogError> {
    log.close()
}
