//! Logins with SASL: what `tests/system/kafka/passwords.py` can't make real clients do.

use std::num::NonZeroU32;

use aws_lc_rs::{digest, hmac, pbkdf2};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use tempfile::TempDir;

use crate::broker::support::{TOPIC, block_on, write_private};
use crate::kafka::{Connection, Fields, Outcome, api, code};
use crate::servers::{Servers, proglog};

/// A server that accepts tokens, and the users ann and bob with the password "right".
struct WithUsers {
    servers: Servers,
    users: String,
    key: String,
    _files: TempDir,
}

impl WithUsers {
    fn start() -> WithUsers {
        let files = tempfile::tempdir().expect("a directory");
        let key = write_private(&files, "key", "0f4e9a1c7b3d58e2a6c0f91d4b7e3a85c2d6f0b9e8a14c73");
        let users = write_private(&files, "users", "");
        let password = write_private(&files, "password", "right");
        for name in ["ann", "bob"] {
            let add = ["users", "add", name, "--users-file", &users, "--password-file", &password];
            block_on(proglog(&add)).expect("added");
        }
        let servers = block_on(Servers::standalone(&["--users-file", &users, "--token-key", &key]));
        WithUsers { servers, users, key, _files: files }
    }

    fn connect(&self) -> Connection {
        Connection::to(&self.servers.kafka[0])
    }
}

fn handshake(connection: &mut Connection, version: i16, mechanism: &str) {
    let body = Fields::default().string(mechanism);
    assert_eq!(connection.call(api::SASL_HANDSHAKE, version, &body).outcome(), Ok(()));
}

/// Logs in with PLAIN, and returns the announced lifetime in milliseconds.
fn plain(connection: &mut Connection, message: &str) -> Outcome<i64> {
    handshake(connection, 1, "PLAIN");
    let body = Fields::default().bytes(message.as_bytes());
    let mut response = connection.call(api::SASL_AUTHENTICATE, 1, &body);
    response.outcome()?;
    assert_eq!((response.string(), response.bytes()), (String::new(), Vec::new()));
    Ok(response.i64())
}

/// The client's final message of SCRAM-SHA-256.
fn final_message(bare_first: &str, challenge: &str, password: &str) -> String {
    let [nonce, salt, "i=4096"] = Vec::from_iter(challenge.split(','))[..] else {
        panic!("{challenge}")
    };
    let salt = STANDARD.decode(&salt[2..]).expect("base64");
    let mut salted = [0; 32];
    let iterations = NonZeroU32::new(4096).expect("not zero");
    pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, iterations, &salt, password.as_bytes(), &mut salted);
    let sign = |key: &[u8], text: &str| {
        hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes()).as_ref().to_vec()
    };
    let client_key = sign(&salted, "Client Key");
    let stored_key = digest::digest(&digest::SHA256, &client_key);
    let signature = sign(stored_key.as_ref(), &format!("{bare_first},{challenge},c=biws,{nonce}"));
    let proof = Vec::from_iter(client_key.iter().zip(signature).map(|(one, other)| one ^ other));
    format!("c=biws,{nonce},p={}", STANDARD.encode(proof))
}

/// Sends a SASL message without a request around it, and returns the reply.
fn exchange_bare(connection: &mut Connection, message: &str) -> Option<String> {
    let reply = connection.send_frame(message.as_bytes()).try_receive_frame()?;
    Some(String::from_utf8(reply.to_vec()).expect("text"))
}

#[test]
fn scram_works_without_sasl_authenticate_and_only_once_it_is_complete() {
    let server = WithUsers::start();
    let begin = || {
        let mut connection = server.connect();
        handshake(&mut connection, 0, "SCRAM-SHA-256");
        let challenge = exchange_bare(&mut connection, "n,,n=ann,r=abc").expect("a challenge");
        (connection, final_message("n=ann,r=abc", &challenge, "right"))
    };
    let (mut connection, proof) = begin();
    assert!(exchange_bare(&mut connection, &proof).expect("a login").starts_with("v="));
    assert_eq!(connection.create_topic(TOPIC, 1, &[]), Ok(()));
    assert_eq!(exchange_bare(&mut begin().0, &proof), None, "a replay");

    let mut half = server.connect();
    handshake(&mut half, 1, "SCRAM-SHA-256");
    let first = Fields::default().bytes(b"n,,n=ann,r=abc");
    assert_eq!(half.call(api::SASL_AUTHENTICATE, 0, &first).outcome(), Ok(()));
    assert!(half.send(api::METADATA, 1, &Fields::default().i32(-1)).try_receive().is_none());
}

#[test]
fn nobody_becomes_another_user() {
    let server = WithUsers::start();
    let failed = Err(code::SASL_AUTHENTICATION_FAILED);
    assert_eq!(plain(&mut server.connect(), "bob\0ann\0right"), failed);
    let mut connection = server.connect();
    assert_eq!(plain(&mut connection, "\0ann\0right"), Ok(0));
    assert_eq!(plain(&mut connection, "ann\0ann\0right"), Ok(0));
    assert_eq!(plain(&mut connection, "\0bob\0right"), failed);
}

#[test]
fn a_token_is_a_password_beside_users_and_announces_at_most_24_days() {
    let server = WithUsers::start();
    let issue = ["token", "issue", "--sub", "app", "--ttl", "365d", "--key", &server.key];
    let token = block_on(proglog(&issue)).expect("a token");
    assert_eq!(plain(&mut server.connect(), &format!("\0ann\0{token}")), Ok(24 * 86_400_000));
}

#[test]
fn a_removed_user_loses_idle_and_waiting_connections_and_others_keep_theirs() {
    let server = WithUsers::start();
    let [mut idle, mut fetching, mut other] = ["ann", "ann", "bob"].map(|name| {
        let mut connection = server.connect();
        assert_eq!(plain(&mut connection, &format!("\0{name}\0right")), Ok(0));
        connection
    });
    other.create_topic(TOPIC, 1, &[]).expect("created");
    let wait = Fields::default().i32(-1).i32(30_000).i32(1).i32(1000).i8(0);
    fetching.send(api::FETCH, 4, &wait.partition(TOPIC, 0).i64(0).i32(1000));
    block_on(proglog(&["users", "remove", "ann", "--users-file", &server.users])).expect("removed");
    assert!(idle.try_receive().is_none() && fetching.try_receive().is_none());
    assert_eq!(other.topics(), [TOPIC]);
}

#[test]
fn a_removed_key_ends_the_connections_of_its_tokens() {
    let server = WithUsers::start();
    let issue = ["token", "issue", "--sub", "app", "--ttl", "1h", "--key", &server.key];
    let token = block_on(proglog(&issue)).expect("a token");
    let [mut of_token, mut of_user] = [token.trim(), "right"].map(|password| {
        let mut connection = server.connect();
        plain(&mut connection, &format!("\0ann\0{password}")).expect("a login");
        connection
    });
    of_token.create_topic(TOPIC, 1, &[]).expect("created");
    std::fs::write(&server.key, "made up for a test ".repeat(4)).expect("written");
    assert!(of_token.try_receive().is_none());
    assert_eq!(of_user.topics(), [TOPIC]);
}

#[test]
fn each_interface_logs_whose_login_has_failed_even_during_a_flood() {
    let server = WithUsers::start();
    let by_http = |name: &str| {
        let header = format!("Authorization: Basic {}\r\n", STANDARD.encode(format!("{name}:old")));
        let response = block_on(server.servers.call(0, "GET /v1/topics", &header, ""));
        assert_eq!(response.expect("a response").0, 401);
    };
    (0..12).for_each(|number| by_http(&format!("unknown-{number}")));
    (0..12).for_each(|_| by_http("bob"));
    by_http("ann");
    let by_grpc = format!("topics list --user ann --password-file {}", server.key);
    block_on(server.servers.run(0, &by_grpc)).expect_err("rejected");
    let mut connection = server.connect();
    handshake(&mut connection, 0, "SCRAM-SHA-256");
    let challenge = exchange_bare(&mut connection, "n,,n=ann,r=abc").expect("a challenge");
    let proof = final_message("n=ann,r=abc", &challenge, "old");
    assert_eq!(exchange_bare(&mut connection, &proof), None);

    let said = server.servers.said(0);
    for protocol in ["http", "grpc", "kafka"] {
        let client = format!("protocol={protocol} client=127.");
        let names_both = |line: &str| line.contains(&client) && line.contains(r#"user="ann""#);
        assert!(said.lines().any(names_both), "{protocol}: {said}");
    }
    let counts = ["no such user", r#"user="bob""#, "unknown-"].map(|it| said.matches(it).count());
    assert_eq!(counts, [10, 10, 0], "{said}");
}
