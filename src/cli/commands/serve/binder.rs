//! Binds the ports for clients. `serve` listens exactly where its flags say. `dev` has to work on a developer's machine
//! as it is, where another program may have port 8080, and where `localhost` may mean `::1`.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use tokio::net::TcpListener;

use super::embedding::DevMode;
use super::interface::{Interface, listen_on};
use crate::cli::reporting::failure::Failure;
use crate::server::ExtraListeners;

pub(super) struct Binder<'a> {
    dev: Option<&'a DevMode>,
    extra: ExtraListeners,
    warnings: Vec<String>,
}

impl<'a> Binder<'a> {
    pub(super) fn new(dev: Option<&'a DevMode>) -> Binder<'a> {
        Binder { dev, extra: ExtraListeners::default(), warnings: Vec::new() }
    }

    pub(super) fn bind(&mut self, interface: &Interface<'_>) -> Result<TcpListener, Failure> {
        let Some(dev) = self.dev else { return interface.bind() };
        let Interface { flag, name, .. } = interface;
        let mut bound = interface.listen();
        if dev.movable_ports.contains(flag) {
            if let Ok(listener) = bound
                && self.add_other_loopback(&listener).is_ok()
            {
                return Ok(listener);
            }
            bound = listen_on((Ipv4Addr::LOCALHOST, 0).into());
            if let Ok(listener) = &bound
                && let Ok(free) = listener.local_addr()
            {
                self.warnings.push(format!("the port of {name} is taken, so {flag} is {free}"));
            }
        }
        let listener = bound.map_err(|error| interface.failure(&error))?;
        if let Err(taken) = self.add_other_loopback(&listener) {
            self.warnings.push(format!(
                "another program has {taken}, so clients of `localhost` may reach that one"
            ));
        }
        Ok(listener)
    }

    /// Adds a listener on `::1` to one for `127.0.0.1`, or the reverse. The error is its address, if that is taken.
    fn add_other_loopback(&mut self, listener: &TcpListener) -> Result<(), SocketAddr> {
        let Ok(address) = listener.local_addr() else { return Ok(()) };
        let other = match address.ip() {
            IpAddr::V4(Ipv4Addr::LOCALHOST | Ipv4Addr::UNSPECIFIED) => {
                (Ipv6Addr::LOCALHOST, address.port()).into()
            }
            IpAddr::V6(Ipv6Addr::LOCALHOST) => (Ipv4Addr::LOCALHOST, address.port()).into(),
            _ => return Ok(()),
        };
        match listen_on(other) {
            Ok(extra) => self.extra.add(address, extra),
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => return Err(other),
            // Many containers have no IPv6.
            Err(error) => tracing::debug!(%error, "not listening on {other}"),
        }
        Ok(())
    }

    /// Logs the warnings, which would only distract from a port that can't be bound at all.
    pub(super) fn finish(self) -> ExtraListeners {
        for warning in self.warnings {
            tracing::warn!("{warning}");
        }
        self.extra
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::commands::serve::address::ListenAddress;

    #[tokio::test]
    async fn a_taken_port_is_replaced_only_if_it_is_movable() {
        let other = listen_on((Ipv4Addr::LOCALHOST, 0).into()).expect("a port");
        let taken = other.local_addr().expect("an address");
        let name = ListenAddress::parse(&taken.to_string()).expect("an address");
        let dev = DevMode { movable_ports: vec!["--http-addr"] };
        let bind =
            |dev, flag| Binder::new(dev).bind(&Interface::look_up(flag, &name).expect("found"));
        let moved = bind(Some(&dev), "--http-addr").expect("a free port");
        assert_ne!(moved.local_addr().expect("an address"), taken);
        assert!(bind(Some(&dev), "--kafka-addr").is_err());
        assert!(bind(None, "--http-addr").is_err());
    }
}
