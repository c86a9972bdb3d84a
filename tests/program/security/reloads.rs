//! Certificates and policies that change while requests are in flight: no request fails, and the new files are in
//! effect at once.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use proglog::testing::security::Reload;

use crate::callers::{Callers, write};
use crate::security::server::{Caller, Mode, Server};

const POLICY: &str = "p, root, *, produce\np, root, *, consume\n";

#[tokio::test(flavor = "multi_thread")]
async fn nothing_fails_while_files_are_swapped() {
    let callers = Callers::new();
    let mode = Mode { certificates: true, tokens: false, users: false };
    let server = Server::start(&callers, mode, POLICY).await;
    let done = Arc::new(AtomicBool::new(false));
    let n_responses = AtomicU64::new(0);
    let root = callers.client("root");
    let call = async {
        let caller = Caller::new(&server, &callers, Some(root.clone()), None);
        while !done.load(Ordering::Acquire) {
            let (status, body) = caller.http("GET", "/v1/records/0").await.expect("a response");
            assert_eq!(status, 200, "{body}");
            let (code, message) = caller.grpc("/log.v1.Log/Consume").await.expect("a response");
            assert_eq!(code, tonic::Code::Ok, "{message}");
            n_responses.fetch_add(2, Ordering::AcqRel);
        }
    };
    let swap = async {
        let tls = server.protection.tls.clone().expect("TLS");
        let guard = server.protection.guard.clone().expect("a guard");
        for round in 0..10 {
            let before = n_responses.load(Ordering::Acquire);
            callers.server("server");
            assert_eq!(tls.reload_if_changed(), Reload::Reloaded);
            write(&callers.path("policy.csv"), &format!("{POLICY}p, new{round}, *, consume\n"));
            assert_eq!(guard.reload_if_changed()[1], Reload::Reloaded);
            // The subject that the new policy adds is accepted, and so are those of the old one.
            let new =
                Caller::new(&server, &callers, Some(callers.client(&format!("new{round}"))), None);
            assert_eq!(new.http("GET", "/v1/records/0").await.expect("a response").0, 200);
            while n_responses.load(Ordering::Acquire) < before + 4 {
                tokio::task::yield_now().await;
            }
        }
        done.store(true, Ordering::Release);
    };
    tokio::join!(call, swap);
}

#[tokio::test(flavor = "multi_thread")]
async fn files_that_can_not_be_used_change_nothing() {
    let callers = Callers::new();
    let mode = Mode { certificates: true, tokens: false, users: false };
    let server = Server::start(&callers, mode, POLICY).await;
    let caller = Caller::new(&server, &callers, Some(callers.client("root")), None);
    write(&callers.path("server.pem"), "nonsense");
    write(&callers.path("policy.csv"), "p, root, *, fly\n");
    let tls = server.protection.tls.clone().expect("TLS");
    assert!(matches!(tls.reload_if_changed(), Reload::Refused(_)));
    let guard = server.protection.guard.clone().expect("a guard");
    assert!(matches!(guard.reload_if_changed()[1], Reload::Refused(_)));
    assert_eq!(caller.http("GET", "/v1/records/0").await.expect("a response").0, 200);
}
