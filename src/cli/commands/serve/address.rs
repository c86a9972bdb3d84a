//! The address that a server listens on, and whether other machines can reach it.

use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::{fmt, io};

use super::http_origin::is_host_and_port;

/// `HOST:PORT` as the user gave it. The host is looked up when the server starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ListenAddress(String);

impl ListenAddress {
    pub(crate) fn parse(text: &str) -> Result<ListenAddress, String> {
        let is_address = match text.rsplit_once(':') {
            Some(("", _)) | None => false,
            // An IPv6 address has its colons in brackets.
            Some((host, port)) => {
                port.parse::<u16>().is_ok() && (!host.contains(':') || host.starts_with('['))
            }
        };
        if is_address {
            return Ok(ListenAddress(text.to_owned()));
        }
        Err(format!("`{text}` is not an address: use HOST:PORT such as 127.0.0.1:8080 or [::1]:0"))
    }

    /// The name or the address without the port.
    pub(crate) fn host(&self) -> &str {
        self.0.rsplit_once(':').map_or("", |(host, _)| host)
    }

    /// All addresses of the host.
    pub(crate) fn resolve(&self) -> io::Result<Vec<SocketAddr>> {
        let addresses: Vec<SocketAddr> = self.0.to_socket_addrs()?.collect();
        if addresses.is_empty() {
            return Err(io::Error::new(io::ErrorKind::NotFound, "the name has no address"));
        }
        Ok(addresses)
    }
}

impl fmt::Display for ListenAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Whether only this machine can reach the address.
pub(crate) fn is_private(address: &SocketAddr) -> bool {
    address.ip().to_canonical().is_loopback()
}

// The address that a server tells its clients.

/// Parses `HOST:PORT`, and rejects what no client can connect to.
pub(super) fn parse_advertised(text: &str) -> Result<String, String> {
    if let Some((_, address)) = text.split_once("://") {
        return Err(format!("`{text}` has a scheme: use {}", address.trim_end_matches('/')));
    }
    let (host, port) = match text.rsplit_once(':') {
        Some((host, port)) if is_host_and_port(text) && !port.ends_with(']') => (host, port),
        _ => {
            return Err(format!(
                "`{text}` is not an address: use HOST:PORT such as log.example.com:8400"
            ));
        }
    };
    if port.parse() == Ok(0_u16) {
        return Err(format!("`{text}` has no port that clients can connect to"));
    }
    let address: Option<IpAddr> = host.trim_matches(['[', ']']).parse().ok();
    if address.is_some_and(|address| address.to_canonical().is_unspecified()) {
        return Err(format!(
            "`{host}` leads each client to its own machine: use a name or address of this one"
        ));
    }
    Ok(text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_has_a_host_and_a_port() {
        for text in ["127.0.0.1:8080", "localhost:0", "[::1]:8080", "0.0.0.0:65535"] {
            let address = ListenAddress::parse(text).expect(text);
            assert_eq!(address.to_string(), text);
        }
        for bad in
            ["", "8080", ":8080", "localhost", "localhost:", "::1", "::1:80", "a:65536", "a:-1"]
        {
            assert!(ListenAddress::parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn only_loopback_is_private() {
        for (text, expected) in [
            ("127.0.0.1:1", true),
            ("127.1.2.3:1", true),
            ("[::1]:1", true),
            ("[::ffff:127.0.0.1]:1", true),
            ("0.0.0.0:1", false),
            ("[::]:1", false),
            ("192.168.0.1:1", false),
        ] {
            let address =
                ListenAddress::parse(text).and_then(|a| a.resolve().map_err(|e| e.to_string()));
            let all_private = address.expect(text).iter().all(is_private);
            assert_eq!(all_private, expected, "{text}");
        }
    }

    #[test]
    fn an_advertised_address_is_one_that_clients_can_connect_to() {
        for text in ["log.example.com:8400", "log-0.log:80", "10.0.0.7:8400", "[2001:db8::1]:8400"]
        {
            assert_eq!(parse_advertised(text).as_deref(), Ok(text));
        }
        for (text, said) in [
            ("0.0.0.0:8400", "its own machine"),
            ("[::]:8400", "its own machine"),
            ("log:0", "no port"),
            ("https://log.example.com:8400/", "use log.example.com:8400"),
            ("log.example.com", "HOST:PORT"),
            ("[::1]", "HOST:PORT"),
            ("::1:8400", "HOST:PORT"),
            (":8400", "HOST:PORT"),
            ("a b:1", "HOST:PORT"),
            ("log:70000", "HOST:PORT"),
            ("", "HOST:PORT"),
        ] {
            let error = parse_advertised(text).expect_err(text);
            assert!(error.contains(said), "{text}: {error}");
        }
    }
}
