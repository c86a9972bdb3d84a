//! Certificates that a server or a client has to reject.

use rcgen::KeyPair;

use super::ca::{HOST, PemIdentity, TestCa, TestDir, client, expired, not_yet_valid, server};
use super::pair::connect;

fn self_signed(name: &str) -> PemIdentity {
    let key = KeyPair::generate().expect("a key");
    let cert = client(name).self_signed(&key).expect("a certificate").pem();
    PemIdentity { cert, key: key.serialize_pem() }
}

#[tokio::test]
async fn a_server_rejects_clients_that_its_ca_does_not_vouch_for() {
    let ca = TestCa::new("ca");
    let other = TestCa::new("ca");
    let dir = TestDir::new();
    let own = ca.server();
    let strict = dir.server(&own, Some(&ca));
    for (what, issued, said) in [
        ("no certificate", None, "no certificates"),
        ("of another CA", Some(other.client("root")), "invalid peer certificate"),
        ("self-signed", Some(self_signed("root")), "UnknownIssuer"),
        ("expired", Some(ca.sign(&expired(client("root")))), "expired"),
        ("not yet valid", Some(ca.sign(&not_yet_valid(client("root")))), "not valid yet"),
        ("of a server", Some(ca.sign(&server(HOST))), "not allow extended key usage"),
    ] {
        let client = dir.client(&ca, issued.as_ref());
        let rejected = connect(&strict, &client).await.err();
        let error = rejected.and_then(|rejected| rejected.server);
        let error = error.unwrap_or_else(|| panic!("{what}: got through")).to_string();
        assert!(error.contains(said), "{what}: {error}");
    }
    let client = dir.client(&ca, Some(&ca.client("root")));
    assert!(connect(&strict, &client).await.is_ok(), "only those are rejected");
}

#[tokio::test]
async fn a_client_rejects_servers_that_its_ca_does_not_vouch_for() {
    let ca = TestCa::new("ca");
    let other = TestCa::new("ca");
    let dir = TestDir::new();
    let client = dir.client(&ca, None);
    for (what, issued, said) in [
        ("of another CA", other.server(), "invalid peer certificate"),
        ("for another name", ca.sign(&server("other.test")), "not valid for name"),
        ("expired", ca.sign(&expired(server(HOST))), "expired"),
        ("not yet valid", ca.sign(&not_yet_valid(server(HOST))), "not valid yet"),
        ("of a client", ca.client(HOST), "invalid peer certificate"),
    ] {
        // The server starts nevertheless.
        let server = dir.server(&issued, None);
        let rejected = connect(&server, &client).await.err();
        let error = rejected.and_then(|rejected| rejected.client);
        let error = error.unwrap_or_else(|| panic!("{what}: got through")).to_string();
        assert!(error.contains(said), "{what}: {error}");
    }
}
