//! `/livez` and `/readyz`.

use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use proglog::log::{Log, LogConfig};
use proglog::testing::private_methods::*;
use proglog::testing::service::{DiskUse, DiskWatch, Watermarks};
use proglog::testing::standalone::LocalLogSet;

use crate::disk_call::Call;
use crate::http::support::{Server, defaults, produce_body};
use crate::in_process::{self, ANY_PORT, listen_at};
use crate::memory_disk::MemoryDisk;
use crate::waiting::wait_until;

/// Checks a server whose first record is intact, and whose log rejects appends for this reason.
#[track_caller]
fn assert_alive_but_not_ready(server: &Server, status: u16, code: &str) {
    assert_eq!(server.send("GET", "/livez", "").status, 200);
    server.send("GET", "/readyz", "").problem(503, code);
    server.send("POST", "/", produce_body("QQ==")).problem(status, code);
    assert_eq!(server.consume(0).status, 200, "reads continue");
}

#[test]
fn a_log_that_takes_appends_is_ready() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::of_dir(dir.path());
    for path in ["/livez", "/readyz"] {
        let response = server.send("GET", path, "");
        assert_eq!((response.status, response.text().as_str()), (200, "ok"), "{path}");
        assert_eq!(server.send("HEAD", path, "").status, 200, "{path}");
        let rejected = server.send("POST", path, "");
        rejected.problem(405, "method_not_allowed");
        assert_eq!(rejected.header("allow"), Some("GET, HEAD"), "{path}");
    }
    server.stop();
}

#[test]
fn a_damaged_log_is_alive_but_not_ready() {
    let dir = tempfile::tempdir().expect("a directory");
    let log = Log::open_default(dir.path()).expect("a log");
    for value in ["first", "second", "third"] {
        log.append_value(value).expect("an append");
        log.seal().expect("a new segment");
    }
    log.close().expect("closed");
    drop(log);
    for name in ["1.store", "1.index"] {
        std::fs::remove_file(dir.path().join(name)).expect("a file");
    }
    assert_alive_but_not_ready(&Server::of_dir(dir.path()), 503, "damaged");
}

#[test]
fn a_log_on_a_failing_or_full_disk_is_alive_but_not_ready() {
    for (failing, error, status, code) in [
        (Call::Sync, ErrorKind::Other, 503, "failed"),
        (Call::Write, ErrorKind::StorageFull, 507, "disk_full"),
    ] {
        let disk = MemoryDisk::new(false);
        let log = Log::open_on(Arc::new(disk.clone()), Path::new("/log"), LogConfig::default());
        let logs = LocalLogSet::start(log.expect("a log"), <_>::default(), None).expect("threads");
        let server =
            Server::start(|| in_process::Server::of_logs(logs, defaults(), listen_at(ANY_PORT)));
        server.produce("QQ==");
        disk.intercept(move |call, _| if call == failing { Err(error.into()) } else { Ok(()) });
        assert_ne!(server.send("POST", "/", produce_body("QQ==")).status, 200, "{code}");
        // A log responds to its appends before it publishes its new state.
        wait_until("the server isn't ready", || server.send("GET", "/readyz", "").status != 200);
        assert_alive_but_not_ready(&server, status, code);
    }
}

#[test]
fn a_log_on_a_nearly_full_disk_is_alive_but_not_ready() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::of_dir(dir.path());
    server.produce("QQ==");
    let watch = DiskWatch {
        gauge: Box::new(|| Ok(DiskUse { used_bytes: 97, available_bytes: 3, size_bytes: 100 })),
        watermarks: Watermarks::new(95, 90).ok(),
        pause: Duration::from_secs(1),
    };
    server.logs().watch_disk(watch).expect("a thread");
    assert_alive_but_not_ready(&server, 507, "disk_nearly_full");
    server.stop();
}
