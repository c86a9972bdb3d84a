//! The addresses at which clients reach the server, as it tells them.

use std::net::SocketAddr;

use tokio::net::TcpListener;

/// The address of each interface, as `HOST:PORT`. `None` if the interface isn't served.
#[derive(Clone, Debug, Default)]
pub(super) struct Addresses {
    pub(super) http: Option<String>,
    pub(super) grpc: Option<String>,
}

/// Where clients of one gRPC listener reach the server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum GrpcEndpoint {
    /// From the network of the servers, at this `HOST:PORT`.
    Internal(String),
    /// From outside, where addresses of that network lead nowhere.
    External(String),
}

impl GrpcEndpoint {
    pub(super) fn address(&self) -> &str {
        match self {
            GrpcEndpoint::Internal(address) | GrpcEndpoint::External(address) => address,
        }
    }
}

/// The address that clients are given for a listener: `advertised` if there is one.
pub(super) fn public_address(
    advertised: Option<&String>,
    listener: Option<&TcpListener>,
) -> Option<String> {
    let listener = listener?;
    advertised.cloned().or_else(|| listener.local_addr().ok().map(reachable))
}

/// The address as others can use it. A server that listens on all addresses of its machine goes by the machine's name,
/// since `0.0.0.0` leads every client to its own machine.
pub(crate) fn reachable(address: SocketAddr) -> String {
    if address.ip().to_canonical().is_unspecified() {
        let system = rustix::system::uname();
        let name = system.nodename().to_str().unwrap_or_default();
        if !name.is_empty() {
            return format!("{name}:{}", address.port());
        }
    }
    address.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_addresses_of_a_machine_become_its_name() {
        let reachable = |address: &str| reachable(address.parse().expect("an address"));
        for address in ["127.0.0.1:8400", "192.168.0.7:8400", "[::1]:8400"] {
            assert_eq!(reachable(address), address);
        }
        for address in ["0.0.0.0:8400", "[::]:8400", "[::ffff:0.0.0.0]:8400"] {
            let name = reachable(address);
            let host = name.strip_suffix(":8400").expect("its port");
            assert!(!host.is_empty() && !host.contains(':') && host != "0.0.0.0", "{name}");
        }
    }
}
