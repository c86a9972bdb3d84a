//! The node identity stored in the directory, so that `serve` needs no flags for it.

use std::path::Path;

use crate::cli::commands::cluster::hints::migration_hint;
use crate::cli::reporting::failure::Failure;
use crate::cli::system::log_dir::is_log;
use crate::cluster::{Membership, Peer};
use crate::error::StableCode;
use crate::log::LogError;

/// The node that the directory belongs to, if any.
pub(super) struct KnownNode {
    /// The node's name and peer address. `None` if it isn't in the stored membership.
    pub(super) peer: Option<Peer>,
}

impl KnownNode {
    /// Reads the directory. Rejects a name that differs from the stored one.
    pub(super) fn of(dir: &Path, name: Option<&String>) -> Result<Option<KnownNode>, Failure> {
        let peer = match Membership::of(dir) {
            Ok(Some(membership)) => membership.server,
            Err(
                error @ (LogError::MemberDamaged { .. }
                | LogError::NodeDamaged { .. }
                | LogError::NewerFormat { .. }),
            ) => {
                return Err(Failure::from(&error));
            }
            // Opening the log reports the same error.
            Ok(None) | Err(_) => return Ok(None),
        };
        if let (Some(Peer { name, .. }), Some(other)) = (&peer, name)
            && name != other
        {
            let message = format!("{} belongs to the node {name}, not to {other}", dir.display());
            return Err(Failure::new(StableCode::Usage, message)
                .hint(format!("use --node-name {name}, or name another directory with --dir")));
        }
        Ok(Some(KnownNode { peer }))
    }

    /// The name and the address of a node that is started without seeds.
    pub(super) fn alone(self, dir: &Path) -> Result<Peer, Failure> {
        self.peer.ok_or_else(|| {
            let dir = dir.display();
            let message =
                format!("the node in {dir} isn't yet a member of a cluster");
            Failure::usage(message).hint(format!(
                "start it as before, with --node-name, and with --initial-nodes or --join; if that cluster never began, \
                 `proglog -d {dir} cluster forget` lets it find another one"
            ))
        })
    }
}

/// The failure for a named node that has neither a cluster nor seeds.
pub(super) fn no_cluster(dir: &Path, name: Option<&String>) -> Failure {
    let place = dir.display();
    let name = name.map_or("NAME", |name| name);
    if is_log(dir) {
        let message = format!("{place} holds a log that belongs to no cluster");
        return Failure::usage(message).hint(migration_hint(dir, name));
    }
    let message = "a cluster node needs --initial-nodes or --join, since its directory is empty";
    Failure::usage(message).hint(format!(
        "if the cluster exists, name one of its nodes with --join. For a new one, list all nodes, this one included, as in \
         a=log-a:8401,b=log-b:8401; for a new cluster of one, run `proglog -d {place} cluster init --node-name {name}` first"
    ))
}
