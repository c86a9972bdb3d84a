//! The command waits for a source that is being restarted or rejects logins for a while, within a bound.

use std::io::Write;
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use rustix::process::Signal;

use super::support::{Move, assert_says, run};
use crate::broker::support::{block_on, write_private};
use crate::kafka::{Fields, api, code};
use crate::servers::{Servers, own_address};

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_source_that_is_down_at_the_start_is_waited_for() {
    let mut moving = Move::start(&[]);
    moving.create("orders", &[]);
    moving.fill("orders", 2);
    assert!(moving.source.end(0, Signal::TERM));
    moving.backup_fails("--retry-for 200ms", 1, "unavailable");

    // The source comes back only after the command's first attempt has failed.
    let listener = TcpListener::bind(&moving.source.kafka[0]).expect("a free address");
    let words = moving.backup_words("--retry-for 1m");
    let backup = thread::spawn(move || run(&words));
    drop(listener.accept().expect("a connection"));
    drop(listener);
    moving.source.start_one(0);
    backup.join().expect("the command ends").success();
    assert_eq!(moving.copied_offsets("orders"), [0, 1]);
}

#[test]
fn a_rejected_login_is_an_outage_only_after_one_has_succeeded() {
    // Each session ends at once, so each request needs a login. The proxy rejects those with the numbers 1, 4 and 5.
    let n_logins = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&n_logins);
    let moving = Move::behind_proxy(move |request| match request.api {
        api::SASL_HANDSHAKE => Some(Fields::default().i16(0).i32(0)),
        api::SASL_AUTHENTICATE => {
            let number = counted.fetch_add(1, Ordering::Relaxed) + 1;
            let error =
                if [1, 4, 5].contains(&number) { code::SASL_AUTHENTICATION_FAILED } else { 0 };
            Some(Fields::default().i16(error).string("Too many connects").bytes(b"").i64(1))
        }
        _ => None,
    });
    moving.create("orders", &[]);
    moving.fill("orders", 2);
    let files = tempfile::tempdir().expect("a directory");
    let lines = "security.protocol=sasl_plaintext\nsasl.mechanism=PLAIN\nsasl.username=a\nsasl.password=b\n";
    let login = write_private(&files, "login", lines);
    let words = format!(
        "backup {} --kafka {} --kafka-config {login}",
        moving.destination().display(),
        moving.advertised()
    );

    let first = run(&words);
    assert_eq!((first.exit, n_logins.load(Ordering::Relaxed)), (Some(1), 1), "{}", first.stderr);
    let second = run(&words);
    assert_says(&second.stderr, "Too many connects; an earlier login has succeeded");
    second.success();
    assert_eq!(moving.copied_offsets("orders"), [0, 1]);
}

#[test]
fn a_broker_that_expects_tls_is_no_outage_although_another_one_has_responded() {
    let address = own_address();
    let listener = TcpListener::bind(&address).expect("a free address");
    thread::spawn(move || {
        const TLS_ALERT: [u8; 7] = [0x15, 3, 3, 0, 2, 2, 0x46];
        // The connections stay open, so that no reset overtakes the alert.
        let alert = |client: &TcpStream| (&*client).write_all(&TLS_ALERT).is_ok();
        listener.incoming().flatten().filter(alert).collect::<Vec<_>>()
    });
    let moving = Move::of(block_on(Servers::standalone(&["--advertise-kafka", &address])));
    moving.create("orders", &[]);

    let output = moving.backup("--retry-for 1s");
    assert_says(&output.stderr, "expects TLS");
    assert!(output.exit == Some(1) && !output.stderr.contains("retried"), "{}", output.stderr);
}

#[test]
fn a_list_of_users_is_requested_in_the_form_that_kafka_can_deny() {
    const DESCRIBE_USERS: i16 = 50;
    const CLUSTER_AUTHORIZATION_FAILED: i16 = 31;
    let moving = Move::behind_proxy(|mut request| match request.api {
        // The server has no stored access, so it wouldn't list this API.
        api::API_VERSIONS => {
            let metadata = Fields::default().i16(0).i32(2).i16(api::METADATA).i16(0).i16(8);
            Some(metadata.i16(DESCRIBE_USERS).i16(0).i16(0))
        }
        DESCRIBE_USERS => {
            // The header's tagged fields are empty, and so is the length of a null array.
            let is_null = request.body.i16() == 0;
            let error = if is_null { -1 } else { CLUSTER_AUTHORIZATION_FAILED };
            Some(Fields::default().i8(0).i32(0).i16(error).raw(&[0, 1, 0]))
        }
        _ => None,
    });

    let output = run(&format!("users list --kafka {}", moving.advertised()));
    assert_says(&output.stderr, "denies Describe on the cluster");
}
