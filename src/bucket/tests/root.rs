//! The root's compare-and-swap, and the check that a store supports it.

use super::responder::{ETAG, RESET, Responder, error, response, written};
use crate::bucket::memory::MemoryBucket;
use crate::bucket::verify;
use crate::log::copies::bucket::testing::golden;
use crate::log::copies::bucket::{Committed, Manifest, ObjectKey, Root};
use crate::log::{LogError, ObjectId};

fn root(cycle: u64) -> Root {
    let current = Committed { id: ObjectId { cycle, random: 1 }, ..Committed::default() };
    Root { current, saved: Vec::new() }
}

#[tokio::test]
async fn of_two_writers_that_have_read_the_same_root_one_commits() {
    let bucket = MemoryBucket::default().client();
    for cycle in [1, 3] {
        let old = bucket.root().await.unwrap();
        bucket.replace_root(old.as_ref(), &root(cycle)).await.unwrap();
        bucket.replace_root(old.as_ref(), &root(cycle + 1)).await.unwrap_err();
        assert_eq!(bucket.root().await.unwrap().unwrap().root, root(cycle));
    }
}

/// The response for the object of a check.
fn found() -> Vec<u8> {
    response(200, ETAG, "unchanged")
}

#[tokio::test]
async fn a_store_that_wants_etags_without_quotes_gets_them_so() {
    let failed = || error(412, "PreconditionFailed");
    let check = [written(), found(), failed(), found(), written(), failed(), failed()];
    let commit = [response(200, ETAG, golden(ObjectKey::Root)), written()];
    let server = Responder::start(check.into_iter().chain(commit)).await;
    let bucket = server.client();
    bucket.check_conditions(1).await.unwrap();
    bucket.replace_root(bucket.root().await.unwrap().as_ref(), &root(8)).await.unwrap();
    let requests = server.requests();
    let sent = Vec::from_iter(requests.iter().filter_map(|it| it.header("if-match")));
    assert_eq!(sent, ["\"v1\"", "v1", &"0".repeat(32), "v1"]);
}

#[tokio::test]
async fn a_store_that_rejects_a_condition_that_holds_is_rejected() {
    let failed = || error(412, "PreconditionFailed");
    let script = [written(), found(), failed(), found(), failed(), found(), found()];
    let failure = Responder::start(script).await.client().check_conditions(1).await.unwrap_err();
    assert!(failure.to_string().contains("rejects an If-Match that holds"), "{failure}");
}

#[tokio::test]
async fn each_request_of_the_check_is_repeated_after_a_lost_connection() {
    let failed = || error(412, "PreconditionFailed");
    let script = [written(), found(), written(), failed(), failed()];
    let script = script.into_iter().flat_map(|response| [RESET.to_vec(), response]);
    Responder::start(script).await.client().check_conditions(1).await.unwrap();
}

#[tokio::test]
async fn a_store_that_ignores_a_condition_is_rejected() {
    let failed = error(412, "PreconditionFailed");
    let stores =
        [("If-None-Match", [written(), failed.clone()]), ("If-Match", [failed, written()])];
    for (header, responses) in stores {
        let server =
            Responder::start([written(), found(), written()].into_iter().chain(responses)).await;
        let checked = server.client().check_conditions(1).await;
        let is_rejected = matches!(&checked, Err(LogError::BucketRejected { reason })
            if reason.contains(&format!("ignores {header},")));
        assert!(is_rejected, "{header} is IGNORED: {checked:?}");
        assert!(server.requests().last().unwrap().header(&header.to_lowercase()).is_some());
    }
}

#[tokio::test]
async fn a_store_that_fails_the_requests_of_the_check_does_not_pass() {
    let server = Responder::start([written(), error(501, "NotImplemented")]).await;
    let failure = server.client().check_conditions(1).await.unwrap_err();
    assert!(failure.to_string().contains("NotImplemented"), "{failure}");
}

#[tokio::test]
async fn the_check_leaves_one_object_that_a_sweep_can_delete() {
    let memory = MemoryBucket::default();
    memory.client().check_conditions(4).await.unwrap();
    let cycles = Vec::from_iter(memory.names().iter().map(|name| ObjectKey::parse(name)?.cycle()));
    assert_eq!(cycles, [Some(4)]);
}

#[tokio::test]
async fn the_golden_root_leads_to_a_whole_backup() {
    let id = Root::decode("", &golden(ObjectKey::Root)).unwrap().current.id;
    let manifest = Manifest::decode("", id, &golden(ObjectKey::Manifest(id))).unwrap();
    let bucket = MemoryBucket::default().client();
    for key in
        manifest.objects().map(|(key, _)| key).chain([ObjectKey::Root, ObjectKey::Manifest(id)])
    {
        bucket.put(key, golden(key)).await.unwrap();
    }
    let verified = verify(&bucket, None, &|_| ()).await.unwrap();
    assert!(verified.damage.is_empty(), "{:?}", verified.damage);
    assert_eq!(verified.manifest, manifest);
}
