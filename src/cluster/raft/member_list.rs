//! The members in a log that isn't open: read, and written for a cluster of one.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use openraft::Membership;

use super::membership_codec;
use crate::cluster::peers::peer::Peer;

/// The list of a cluster whose only server is this one.
pub(crate) fn list_of_one(id: u64, peer: Peer) -> Vec<u8> {
    let members = Membership::new(vec![BTreeSet::from([id])], BTreeMap::from([(id, peer)]));
    membership_codec::encode(&members.expect("the voter is a member"))
}

/// The members in a list, by their numbers.
pub(crate) fn read_list(members: &[u8]) -> io::Result<BTreeMap<u64, Peer>> {
    let members = membership_codec::decode(members)?;
    Ok(members.nodes().map(|(id, peer)| (*id, peer.clone())).collect())
}
