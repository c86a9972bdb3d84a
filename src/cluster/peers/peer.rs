//! A node's name and peer address, and their parsers.

use std::fmt;

use crate::wire::peers::Member;

/// A node of a cluster, as its peers know it.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Peer {
    /// The node's name, unique in the cluster.
    pub name: String,
    /// `HOST:PORT` of its peer port. The host is resolved for each connection.
    pub address: String,
}

impl Peer {
    /// Parses `NAME=HOST:PORT`.
    ///
    /// # Errors
    /// What is wrong with the text.
    pub fn parse(text: &str) -> Result<Peer, String> {
        let Some((name, address)) = text.split_once('=') else {
            return Err(format!("`{text}` has no name: use NAME=HOST:PORT such as a=log-a:8401"));
        };
        Ok(Peer { name: parse_name(name.trim())?, address: parse_address(address.trim())? })
    }
}

impl fmt::Display for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.name, self.address)
    }
}

/// Parses a node's name. Any host name is valid.
///
/// # Errors
/// What is wrong with the name.
pub fn parse_name(name: &str) -> Result<String, String> {
    const MAX_BYTES: usize = 253;
    let is_of_a_name = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    if name.is_empty() || name.len() > MAX_BYTES || !name.bytes().all(is_of_a_name) {
        return Err(format!(
            "`{name}` can't be a node's name: use letters, digits, `-`, `.` and `_`, such as log-a"
        ));
    }
    Ok(name.to_owned())
}

/// Parses `HOST:PORT`, to which others can connect.
///
/// # Errors
/// What is wrong with the address.
pub fn parse_address(address: &str) -> Result<String, String> {
    let (host, port) = address.rsplit_once(':').unwrap_or((address, ""));
    let is_bare_ipv6 = host.contains(':') && !host.starts_with('[');
    let has_port = port.parse::<u16>().is_ok_and(|port| port != 0);
    if host.is_empty() || is_bare_ipv6 || !has_port || host.contains(char::is_whitespace) {
        return Err(format!(
            "`{address}` isn't an address: use HOST:PORT such as log-a:8401 or [2001:db8::1]:8401"
        ));
    }
    Ok(address.to_owned())
}

pub(crate) fn to_peers(members: &[Member]) -> Vec<Peer> {
    let peer =
        |member: &Member| Peer { name: member.name.clone(), address: member.address.clone() };
    members.iter().map(peer).collect()
}

pub(crate) fn to_members(peers: &[Peer]) -> Vec<Member> {
    let member = |peer: &Peer| Member {
        name: peer.name.clone(),
        address: peer.address.clone(),
        ..Member::default()
    };
    peers.iter().map(member).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_has_a_name_and_an_address() {
        for text in ["a=h1:8401", "log-0=log-0.log.ns.svc:8401", "c=[::1]:1", "d=127.0.0.1:65535"] {
            assert_eq!(Peer::parse(text).expect(text).to_string(), text);
        }
        assert_eq!(Peer::parse(" a = h1:8401 ").expect("spaces").to_string(), "a=h1:8401");
        for bad in [
            "", "a", "h1:8401", "=h1:8401", "a b=h1:1", "a=h1", "a=:1", "a=h1:0", "a=::1:80",
            "a=h1:x",
        ] {
            assert!(Peer::parse(bad).is_err(), "{bad}");
        }
    }
}
