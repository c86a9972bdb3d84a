//! The command waits for a source that is being restarted, within a bound.

use std::net::TcpListener;
use std::thread;

use rustix::process::Signal;

use super::support::{Move, run};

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
