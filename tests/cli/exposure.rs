//! What `serve` demands before it listens for other machines: TLS, authentication, and a key that only its owner can
//! read.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use rustix::process::Signal;

use crate::cli::support::Place;

const ENCRYPTED: &str = "--tls-cert certs/server.pem --tls-key certs/server-key.pem";
const WITH_AUTH: &str = "--tls-client-ca certs/ca.pem --acl-policy-file policy.csv";

/// Returns the message with which `serve` rejects to listen on all addresses.
fn rejection(place: &Place, flags: &str) -> String {
    let rejected = place.run(format!("serve --http-addr 0.0.0.0:0 {flags}").trim_end());
    assert_eq!(rejected.exit, Some(2), "{flags}: {}", rejected.stderr);
    rejected.stderr
}

#[test]
fn only_a_protected_server_can_be_reached_by_others() {
    let place = Place::new();
    for words in ["certs init", "certs server --name localhost"] {
        place.run(words).success();
    }
    place.write("policy.csv", "p, root, *, produce\n", 0o600);
    let rejected = rejection(&place, "");
    assert!(
        rejected.contains("authentication is missing") && rejected.contains("--insecure"),
        "{rejected}"
    );
    assert!(rejection(&place, ENCRYPTED).contains("authentication is missing"));

    let protected = format!("{ENCRYPTED} {WITH_AUTH}");
    let key = place.log().with_file_name("certs/server-key.pem");
    fs::set_permissions(&key, Permissions::from_mode(0o644)).expect("a key that all can read");
    assert!(rejection(&place, &protected).contains("chmod 600"));
    fs::set_permissions(&key, Permissions::from_mode(0o600)).expect("a secret key");
    let all_addresses = "--http-addr 0.0.0.0:0 --grpc-addr 0.0.0.0:0";
    let (code, said) = place.serve_with(&format!("{all_addresses} {protected}")).stop(Signal::TERM);
    assert_eq!(code, Some(0), "{said}");
    assert!(!said.contains("INSECURE"), "{said}");
}

#[test]
fn an_open_server_needs_consent_and_warns() {
    let place = Place::new();
    let serving = place.serve_with("--http-addr 0.0.0.0:0 --insecure");
    let (code, said) = serving.stop(Signal::TERM);
    assert_eq!(code, Some(0), "{said}");
    assert!(said.contains("INSECURE"), "{said}");
}

#[test]
fn health_and_metrics_may_be_seen_by_others_with_a_warning() {
    let place = Place::new();
    let serving = place.serve_with("--health-addr 0.0.0.0:0");
    let (code, said) = serving.stop(Signal::TERM);
    assert_eq!(code, Some(0), "{said}");
    assert!(said.contains("health and metrics without authentication, but no records"), "{said}");
    assert!(!said.contains("INSECURE"), "{said}");
}
