//! The command waits for a source that is being restarted or rejects logins for a while, within a bound.

use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use rustix::process::Signal;

use super::support::{Move, assert_says, run};
use crate::broker::support::write_private;
use crate::kafka::{Fields, api, code};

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
