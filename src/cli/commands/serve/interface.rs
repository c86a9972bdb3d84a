//! An interface of the server, HTTP, gRPC or that for probes: where it listens, if that is allowed.

use std::io;
use std::net::SocketAddr;

use tokio::net::{TcpListener, TcpSocket};

use super::address::{ListenAddress, is_private};
use crate::cli::reporting::failure::Failure;
use crate::error::StableCode;

/// The listen backlog. The usual 128 are too few for a
/// client that opens 1,000 at once: the rest is dropped, and retried after a second or more.
const BACKLOG: u32 = 4096;

/// How the message begins if an address can't be bound.
pub(crate) const CANNOT_LISTEN: &str = "can't listen on";

/// Which addresses a server may listen on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Exposure {
    /// Only addresses that no other machine can reach.
    Private,
    /// Only addresses that no other machine can reach, since peer traffic there is unencrypted. The flag `consent`
    /// would allow the others.
    PrivatePeers { consent: &'static str },
    /// Any address: connections are encrypted, and clients have to authenticate.
    Protected,
    /// Any address, because of `--insecure` or `--insecure-peers`.
    Insecure,
    /// Any address: the interface shows health and metrics to everybody, and no records.
    OnlyHealth,
}

/// Addresses that were looked up and may be listened on.
pub(super) struct Interface<'a> {
    pub(super) flag: &'static str,
    pub(super) name: &'a ListenAddress,
    addresses: Vec<SocketAddr>,
}

impl<'a> Interface<'a> {
    pub(super) fn new(
        flag: &'static str,
        name: &'a ListenAddress,
        exposure: Exposure,
    ) -> Result<Interface<'a>, Failure> {
        let interface = Interface::look_up(flag, name)?;
        if interface.is_public() {
            allow_public(flag, name, exposure)?;
        }
        Ok(interface)
    }

    /// Like [`Interface::new`], for a caller that decides itself whether the address may be public.
    pub(super) fn look_up(
        flag: &'static str,
        name: &'a ListenAddress,
    ) -> Result<Interface<'a>, Failure> {
        let addresses = name.resolve().map_err(|error| {
            Failure::new(StableCode::Io, format!("can't look up {name}: {error}"))
                .hint(format!("name an address of this machine with {flag}, such as 127.0.0.1:0"))
        })?;
        Ok(Interface { flag, name, addresses })
    }

    /// Whether other machines can reach it.
    pub(super) fn is_public(&self) -> bool {
        !self.addresses.iter().all(is_private)
    }

    /// Whether it listens on all addresses of the machine.
    pub(super) fn is_wildcard(&self) -> bool {
        self.addresses.iter().any(|address| address.ip().to_canonical().is_unspecified())
    }

    pub(super) fn bind(&self) -> Result<TcpListener, Failure> {
        self.listen().map_err(|error| self.failure(&error))
    }

    pub(super) fn listen(&self) -> io::Result<TcpListener> {
        listen(&self.addresses)
    }

    /// The failure if it can't listen.
    pub(super) fn failure(&self, error: &io::Error) -> Failure {
        let Interface { flag, name, .. } = self;
        let hint = if error.kind() == io::ErrorKind::AddrInUse {
            format!(
                "stop what listens there, or choose another port with {flag}; port 0 takes any free one"
            )
        } else {
            format!("choose another address with {flag}")
        };
        Failure::new(StableCode::Io, format!("{CANNOT_LISTEN} {name}: {error}")).hint(hint)
    }
}

/// Listens on the first address that is available.
fn listen(addresses: &[SocketAddr]) -> io::Result<TcpListener> {
    let mut failure = io::ErrorKind::AddrNotAvailable.into();
    for &address in addresses {
        match listen_on(address) {
            Ok(listener) => return Ok(listener),
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

pub(super) fn listen_on(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    // Without this, old connections of a server that has just stopped would block its port.
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

/// Rejects a name that other machines can reach, unless the server is protected or `--insecure` is given.
fn allow_public(flag: &str, name: &ListenAddress, exposure: Exposure) -> Result<(), Failure> {
    match exposure {
        Exposure::Protected => {}
        Exposure::Insecure => tracing::warn!(
            "INSECURE: {flag} {name} can be reached from other machines; without encryption and authentication \
             anyone there can read and append"
        ),
        Exposure::OnlyHealth => tracing::warn!(
            "{name} can be reached from other machines; anyone there can see this server's health and metrics \
             without authentication, but no records"
        ),
        Exposure::PrivatePeers { consent } => {
            let message = format!(
                "{name} can be reached from other machines, and anyone there could read, append and remove nodes: \
                 encryption between the nodes is missing"
            );
            return Err(Failure::usage(message).hint(format!(
                "add {consent} if the network is trusted; or add --peer-tls-cert, --peer-tls-key and --peer-tls-ca, \
                 for which a running cluster has to stop all its nodes at once"
            )));
        }
        Exposure::Private => {
            let message = format!(
                "{name} can be reached from other machines, and anyone there could read and \
                 append: encryption or authentication is missing"
            );
            return Err(Failure::usage(message).hint(
                "add --tls-cert and --tls-key, and --users-file, --token-key or --tls-client-ca; or listen on \
                 127.0.0.1 behind a proxy that has both; or use --insecure if the network is trusted",
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::net::TcpStream;
    use std::time::Duration;

    use super::*;

    #[tokio::test]
    async fn many_connections_at_once_are_kept_until_they_are_taken() {
        let listener = listen(&[([127, 0, 0, 1], 0).into()]).expect("a port");
        let address = listener.local_addr().expect("an address");
        // The connections are never accepted, so one that was dropped would be retried until the timeout.
        let connect = |_| TcpStream::connect_timeout(&address, Duration::from_secs(5));
        let connected: Result<Vec<_>, _> = (0..300).map(connect).collect();
        assert_eq!(connected.expect("all are kept").len(), 300);
    }
}
