//! The encoding of a membership. It is our own, so that stored logs don't depend on openraft's version.
//!
//! A version byte; the number of voter sets, and for each its size and its node IDs; the number of nodes, and for each
//! its ID, and its name and address, both length-prefixed. A joint configuration has two sets. Nodes that are in no set
//! are learners. Integers are little-endian: 8 bytes for a node ID, 4 for everything else.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};

use bytes::Buf;
use openraft::Membership;

use crate::cluster::peers::peer::Peer;

const VERSION: u8 = 1;

pub(crate) fn encode(members: &Membership<u64, Peer>) -> Vec<u8> {
    let mut bytes = vec![VERSION];
    let put_count = |bytes: &mut Vec<u8>, count: usize| {
        let count = u32::try_from(count).expect("fewer than four billion");
        bytes.extend(count.to_le_bytes());
    };
    put_count(&mut bytes, members.get_joint_config().len());
    for voters in members.get_joint_config() {
        put_count(&mut bytes, voters.len());
        bytes.extend(voters.iter().flat_map(|voter| voter.to_le_bytes()));
    }
    put_count(&mut bytes, members.nodes().count());
    for (member, Peer { name, address }) in members.nodes() {
        bytes.extend(member.to_le_bytes());
        for text in [name, address] {
            put_count(&mut bytes, text.len());
            bytes.extend(text.as_bytes());
        }
    }
    bytes
}

pub(crate) fn decode(mut bytes: &[u8]) -> io::Result<Membership<u64, Peer>> {
    let decoded = decode_next(&mut bytes).filter(|_| bytes.is_empty());
    let invalid = || io::Error::new(ErrorKind::InvalidData, "a list of members that can't be read");
    let (voters, members) = decoded.ok_or_else(invalid)?;
    Membership::new(voters, members).map_err(io::Error::other)
}

type Decoded = (Vec<BTreeSet<u64>>, BTreeMap<u64, Peer>);

fn decode_next(bytes: &mut &[u8]) -> Option<Decoded> {
    let Ok(VERSION) = bytes.try_get_u8() else { return None };
    let mut voters = Vec::new();
    for _ in 0..bytes.try_get_u32_le().ok()? {
        let n_voters = bytes.try_get_u32_le().ok()?;
        let set = (0..n_voters).map(|_| bytes.try_get_u64_le().ok());
        voters.push(set.collect::<Option<_>>()?);
    }
    let mut members = BTreeMap::new();
    for _ in 0..bytes.try_get_u32_le().ok()? {
        let member = bytes.try_get_u64_le().ok()?;
        let name = take_text(bytes)?;
        let address = take_text(bytes)?;
        members.insert(member, Peer { name, address });
    }
    Some((voters, members))
}

fn take_text(bytes: &mut &[u8]) -> Option<String> {
    let n_bytes = bytes.try_get_u32_le().ok()? as usize;
    String::from_utf8(bytes.split_off(..n_bytes)?.to_vec()).ok()
}

// Reads and creates an encoded membership, for offline operations.

/// The encoded membership of a single-node cluster.
pub(crate) fn list_of_one(id: u64, peer: Peer) -> Vec<u8> {
    let members = Membership::new(vec![BTreeSet::from([id])], BTreeMap::from([(id, peer)]));
    encode(&members.expect("the voter is a member"))
}

/// The nodes of an encoded membership, by ID.
pub(crate) fn read_list(members: &[u8]) -> io::Result<BTreeMap<u64, Peer>> {
    let members = decode(members)?;
    Ok(members.nodes().map(|(id, peer)| (*id, peer.clone())).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_are_read_as_they_were_written_and_no_cut_list_is_read() {
        let voters = vec![BTreeSet::from([1, 2]), BTreeSet::from([2, 3])];
        let peer =
            |member| Peer { name: format!("{member}"), address: format!("host-{member}:8401") };
        let peers: BTreeMap<u64, Peer> = (1..=4).map(|member| (member, peer(member))).collect();
        let members = Membership::new(voters, peers).expect("members");
        let bytes = encode(&members);
        assert_eq!(decode(&bytes).expect("the same members"), members);
        for n_bytes in 0..bytes.len() {
            decode(&bytes[..n_bytes]).expect_err("a part of the list");
        }
    }
}
