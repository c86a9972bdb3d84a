//! The address that a server tells its clients.

use std::net::IpAddr;

use super::http_origin::is_host_and_port;

/// Parses `HOST:PORT`, and rejects what no client can connect to.
pub(super) fn parse_advertised(text: &str) -> Result<String, String> {
    if let Some((_, address)) = text.split_once("://") {
        return Err(format!("`{text}` has a scheme: use {}", address.trim_end_matches('/')));
    }
    let parts = text.rsplit_once(':').filter(|_| is_host_and_port(text));
    let Some((host, port)) = parts.filter(|(_, port)| !port.ends_with(']')) else {
        return Err(format!(
            "`{text}` is not an address: use HOST:PORT such as log.example.com:8400"
        ));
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
