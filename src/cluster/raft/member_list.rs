//! Reads and creates an encoded membership, for offline operations.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use openraft::Membership;

use super::membership_codec;
use crate::cluster::peers::peer::Peer;

/// The encoded membership of a single-node cluster.
pub(crate) fn list_of_one(id: u64, peer: Peer) -> Vec<u8> {
    let members = Membership::new(vec![BTreeSet::from([id])], BTreeMap::from([(id, peer)]));
    membership_codec::encode(&members.expect("the voter is a member"))
}

/// The nodes of an encoded membership, by ID.
pub(crate) fn read_list(members: &[u8]) -> io::Result<BTreeMap<u64, Peer>> {
    let members = membership_codec::decode(members)?;
    Ok(members.nodes().map(|(id, peer)| (*id, peer.clone())).collect())
}
