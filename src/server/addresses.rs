//! The addresses that the server advertises to clients.

use std::net::SocketAddr;

use tokio::net::TcpListener;

/// The address of each interface, as `HOST:PORT`. `None` if the interface isn't served.
#[derive(Clone, Debug, Default)]
pub(super) struct Addresses {
    pub(super) http: Option<String>,
    pub(super) grpc: Option<String>,
}

/// The advertised address of one gRPC listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum GrpcEndpoint {
    /// The address for clients in the cluster's network, as `HOST:PORT`.
    Internal(String),
    /// The address for clients outside of that network, which can't reach internal addresses.
    External(String),
}

impl GrpcEndpoint {
    pub(super) fn address(&self) -> &str {
        match self {
            GrpcEndpoint::Internal(address) | GrpcEndpoint::External(address) => address,
        }
    }
}

/// The address to advertise for a listener: `advertised` if there is one.
pub(super) fn public_address(
    advertised: Option<&String>,
    listener: Option<&TcpListener>,
) -> Option<String> {
    let listener = listener?;
    advertised.cloned().or_else(|| listener.local_addr().ok().map(reachable))
}

/// An address that clients can connect to. A wildcard address is replaced by the host name, since `0.0.0.0` leads every
/// client to its own machine.
pub(crate) fn reachable(address: SocketAddr) -> String {
    if address.ip().to_canonical().is_unspecified()
        && let Some(name) = host_name()
    {
        return format!("{name}:{}", address.port());
    }
    address.to_string()
}

/// The name of this machine, if it has one.
pub(super) fn host_name() -> Option<String> {
    let system = rustix::system::uname();
    system.nodename().to_str().ok().filter(|name| !name.is_empty()).map(str::to_owned)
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
