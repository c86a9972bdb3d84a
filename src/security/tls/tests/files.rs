//! Files that can't be used, and their errors.

use std::fs;

use super::ca::{HOST, TestCa, TestDir, set_mode};
use crate::security::tls::{ClientTls, ClientTlsOptions, IdentityFiles, ServerTls, TlsFiles};

/// The files of a server, of which a test replaces one to see the error.
struct Rejection {
    dir: TestDir,
    files: TlsFiles,
}

impl Rejection {
    fn new() -> Rejection {
        let dir = TestDir::new();
        let ca = TestCa::new("ca");
        let files = dir.server_files(&ca.server(), Some(&ca));
        ServerTls::load(files.clone()).expect("valid files");
        Rejection { dir, files }
    }

    fn message(&self) -> String {
        ServerTls::load(self.files.clone()).expect_err("broken files").to_string()
    }

    fn with(&self, name: &str, text: &str) -> String {
        let path = self.dir.path(name);
        let before = fs::read_to_string(&path).expect("a file");
        fs::write(&path, text).expect("a file");
        let message = self.message();
        fs::write(&path, before).expect("a file");
        message
    }
}

#[test]
fn each_message_names_the_file_and_what_it_lacks() {
    let rejection = Rejection::new();
    let other = TestCa::new("other").server();
    let broken = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
    let broken_key = "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n";
    let encrypted =
        "-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----\n";
    for (name, text, said) in [
        ("server.pem", "", "there is no certificate in"),
        ("server.pem", "words", "there is no certificate in"),
        ("server.pem", other.key.as_str(), "there is no certificate in"),
        ("server.pem", &other.cert[..200], "not valid PEM"),
        ("server.pem", broken, "can't be used"),
        ("server.pem", other.cert.as_str(), "is not that of the first certificate"),
        ("server-key.pem", "", "there is no private key in"),
        ("server-key.pem", encrypted, "not an encrypted one"),
        ("server-key.pem", other.cert.as_str(), "there is no private key in"),
        ("server-key.pem", &other.key[..100], "not valid PEM"),
        ("server-key.pem", broken_key, "can't be used"),
        ("server-key.pem", other.key.as_str(), "is not that of the first certificate"),
        ("client-ca.pem", "", "there is no certificate in"),
        ("client-ca.pem", broken, "can't be used"),
    ] {
        let message = rejection.with(name, text);
        let path = rejection.dir.path(name);
        assert!(message.contains(said), "{name} {text:?}: {message}");
        assert!(message.contains(path.to_str().expect("UTF-8")), "{name}: {message}");
    }
}

#[test]
fn no_message_quotes_a_key() {
    let rejection = Rejection::new();
    let key = TestCa::new("other").server().key;
    let body: Vec<&str> = key.lines().filter(|line| !line.starts_with('-')).collect();
    let damaged = [
        key.replace("-----END", "----END"),
        key.replace('A', "!"),
        key.replace("-----\n", "-----"),
        body.concat(),
    ];
    for text in damaged {
        let message = rejection.with("server-key.pem", &text);
        assert!(body.iter().all(|line| !message.contains(line)), "{message}");
    }
}

#[test]
fn a_key_that_others_can_read_is_rejected() {
    let rejection = Rejection::new();
    let key = &rejection.files.identity.key;
    set_mode(key, 0o644);
    let message = rejection.message();
    assert!(message.contains(&format!("run `chmod 600 {}`", key.display())), "{message}");
}

#[test]
fn errors_of_a_client_say_which_file_is_wrong() {
    let dir = TestDir::new();
    let ca = TestCa::new("ca");
    let own = ca.client("root");
    let other = ca.client("root");
    let options = ClientTlsOptions {
        ca: dir.write("ca.pem", &ca.pem()),
        identity: Some(dir.identity("client", &own)),
        server_name: None,
    };
    let message =
        |options: ClientTlsOptions| ClientTls::load(options).expect_err("broken files").to_string();
    let swapped =
        IdentityFiles { cert: dir.path("client.pem"), key: dir.identity("other", &other).key };
    let said = message(ClientTlsOptions { identity: Some(swapped), ..options.clone() });
    assert!(said.contains("other-key.pem is not that of the first"), "{said}");
    let ca = dir.write("empty.pem", "");
    let said = message(ClientTlsOptions { ca, ..options.clone() });
    assert!(said.contains("no certificate in") && said.contains("empty.pem"), "{said}");
    for name in ["", "a b", "log.test:8400", "https://log.test"] {
        let server_name = Some(name.to_owned());
        let said = message(ClientTlsOptions { server_name, ..options.clone() });
        assert!(said.contains("not a valid server name"), "{said}");
    }
    let server_name = Some(HOST.to_owned());
    ClientTls::load(ClientTlsOptions { server_name, ..options }).expect("valid files");
}
