//! Parsing and validating server addresses.

use std::net::IpAddr;

use tonic::codegen::http::uri::Authority;

use super::{ClientConfig, ClientError};
use crate::net;

/// Parses an address. Rejects it if a token would be sent in plaintext to a host other than loopback.
pub(crate) fn authority(address: &str, config: &ClientConfig) -> Result<Authority, ClientError> {
    let bad = || ClientError::BadAddress { address: address.to_owned() };
    let authority: Authority = address.parse().map_err(|_| bad())?;
    // A user name in the address would have no effect.
    if authority.port_u16().is_none() || authority.host().is_empty() || address.contains('@') {
        return Err(bad());
    }
    if config.token.is_some() && config.tls.is_none() && !is_loopback(authority.host()) {
        return Err(ClientError::InsecureToken { address: address.to_owned() });
    }
    Ok(authority)
}

pub(super) fn is_loopback(host: &str) -> bool {
    host == "localhost"
        || net::strip_brackets(host).parse().is_ok_and(|address: IpAddr| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::Token;

    #[test]
    fn a_token_is_not_sent_in_the_clear() {
        let token = Some(Token::fixed("a.b.c").expect("a token"));
        let config = ClientConfig { token, ..ClientConfig::default() };
        for address in ["localhost:8400", "127.0.0.1:1", "[::1]:8400"] {
            assert!(authority(address, &config).is_ok(), "{address}");
        }
        for address in ["log.example:8400", "192.0.2.1:1", "localhost.evil.example:1"] {
            let error = authority(address, &config).expect_err(address);
            assert_eq!(error.code(), "insecure_token", "{address}");
        }
    }

    #[test]
    fn an_address_is_a_host_and_a_port() {
        let config = ClientConfig::default();
        for address in ["localhost:8400", "127.0.0.1:1", "[::1]:8400"] {
            assert!(authority(address, &config).is_ok(), "{address}");
        }
        for address in ["", "localhost", ":8400", "a:b", "http://localhost:1", "a@b:1", "a:70000"] {
            let error = authority(address, &config).expect_err(address);
            assert_eq!(error.code(), "bad_address", "{address}");
        }
    }
}
