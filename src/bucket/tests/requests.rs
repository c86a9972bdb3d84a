//! What the client sends to an S3 server through the real crate, and what it makes of the responses.

use std::fmt::Debug;
use std::ops::Range;
use std::time::Duration;

use super::responder::{ETAG, KEY_ID, RESET, Responder, SECRET, TOKEN, error, response, written};
use crate::bucket::Bucket;
use crate::log::copies::bucket::testing::golden;
use crate::log::copies::bucket::{ObjectKey, Root};
use crate::log::{LogError, LogId, ObjectId, Offset};

const PACK: ObjectKey =
    ObjectKey::Pack { log: LogId(0xA1), base: Offset(0), id: ObjectId { cycle: 5, random: 0xdef } };

fn increment(cycle: u64) -> ObjectKey {
    ObjectKey::Increment(ObjectId { cycle, random: 1 })
}

#[track_caller]
fn reason<T: Debug>(result: Result<T, LogError>) -> String {
    match result {
        Err(LogError::BucketUnavailable { reason }) => reason,
        other => panic!("the bucket should be unavailable: {other:?}"),
    }
}

fn the_root() -> Vec<u8> {
    response(200, ETAG, golden(ObjectKey::Root))
}

/// Reads the root, and writes it again.
async fn replace_root(bucket: &Bucket) -> Result<(), LogError> {
    let old = bucket.root().await?;
    bucket.replace_root(old.as_ref(), &Root::decode("", &golden(ObjectKey::Root))?).await
}

/// A page of a listing, in which the size of each increment is its cycle.
fn page(cycles: Range<u64>, token: Option<&str>) -> Vec<u8> {
    let object = |name: String, n_bytes: u64| {
        format!(
            "<Contents><Key>prod/{name}</Key><Size>{n_bytes}</Size>\
             <LastModified>2027-01-01T00:00:00.000Z</LastModified></Contents>"
        )
    };
    let own = String::from_iter(cycles.map(|cycle| object(increment(cycle).to_string(), cycle)));
    let foreign = object("my notes.txt".to_owned(), 1);
    let next = token.map(|token| format!("<NextContinuationToken>{token}</NextContinuationToken>"));
    let next = next.unwrap_or_default();
    response(200, "", format!("<ListBucketResult>{own}{foreign}{next}</ListBucketResult>"))
}

#[tokio::test]
async fn no_message_repeats_a_key_or_a_token() {
    let all = format!("{KEY_ID} {SECRET} {TOKEN}");
    let coded = |code: &str| format!("<Error><Code>{code}</Code><Message>{all}</Message></Error>");
    let cases = [
        (response(403, "", coded("InvalidAccessKeyId")), "check AWS_ACCESS_KEY_ID"),
        (response(400, "", coded("ExpiredToken")), "responds with ExpiredToken"),
        (response(400, "", coded(KEY_ID)), "responds with"),
        (response(400, "", coded(SECRET)), "responds with 400"),
        (response(401, "", &all), "responds with 401"),
    ];
    for (response, expected) in cases {
        let bucket = Responder::start(vec![response; 4]).await.client();
        let reasons = [
            reason(bucket.root().await),
            reason(bucket.put(PACK, vec![1]).await),
            reason(bucket.list().await),
            reason(bucket.delete(&[PACK]).await),
        ];
        for reason in reasons {
            let shown = format!("{reason} {bucket:?}");
            assert!(all.split(' ').all(|key| !shown.contains(key)), "A KEY is shown: {shown}");
            assert!(reason.contains(expected) && reason.contains("s3://backups/prod"), "{reason}");
        }
        assert_eq!(bucket.counts(), ([("get", 1), ("put", 1), ("list", 1), ("delete", 1)], 4));
    }
}

#[tokio::test]
async fn a_key_that_is_a_common_word_leaves_hints_whole() {
    let server = Responder::start([error(403, "AccessDenied")]).await;
    let keys = [("AWS_ACCESS_KEY_ID", "access"), ("AWS_SECRET_ACCESS_KEY", "key")];
    let reason = reason(server.open("s3://backups", &keys).unwrap().root().await);
    assert!(reason.contains("denies access: check the keys"), "{reason}");
}

#[tokio::test]
async fn only_no_such_key_means_that_there_is_no_backup() {
    Responder::start([error(404, "NoSuchKey"), page(0..0, None)])
        .await
        .client()
        .check_unused()
        .await
        .unwrap();
    let used = Responder::start([the_root()]).await.client().check_unused().await;
    assert!(matches!(used, Err(LogError::BucketRejected { .. })), "{used:?}");
    let cases = [
        (error(404, "NoSuchBucket"), "no bucket of this name"),
        (error(403, "AccessDenied"), "s3:ListBucket"),
        (response(404, "", "<html>A proxy has no route.</html>"), "responds with 404"),
        (error(301, "PermanentRedirect"), "region"),
    ];
    for (response, expected) in cases {
        let reason = reason(Responder::start([response]).await.client().check_unused().await);
        assert!(reason.contains(expected), "{reason}");
    }
}

#[tokio::test]
async fn a_piece_is_requested_as_a_range() {
    let server = Responder::start([response(206, "content-range: bytes 4-7/20\r\n", "4567")]).await;
    assert_eq!(server.client().get(PACK, Some(4..8)).await.unwrap(), "4567");
    let request = &server.requests()[0];
    assert_eq!(request.line, format!("GET /backups/prod/{PACK}"));
    assert_eq!(request.header("range"), Some("bytes=4-7"));
}

#[tokio::test]
async fn a_pack_that_is_missing_or_ends_too_early_is_corrupt() {
    let short = response(206, "content-range: bytes 4-5/6\r\n", "45");
    for response in [error(404, "NoSuchKey"), error(416, "InvalidRange"), short] {
        let read = Responder::start([response]).await.client().get(PACK, Some(4..8)).await;
        assert!(matches!(read, Err(LogError::Corrupt(_))), "{read:?}");
    }
}

#[tokio::test]
async fn a_server_that_ignores_a_range_is_unavailable() {
    let server = Responder::start([response(200, ETAG, "0123")]).await;
    reason(server.client().get(PACK, Some(4..8)).await);
}

#[tokio::test]
async fn a_download_that_breaks_off_is_continued() {
    let mut broken = response(206, &format!("{ETAG}content-range: bytes 4-7/20\r\n"), "4567");
    broken.truncate(broken.len() - 2);
    let rest = response(206, &format!("{ETAG}content-range: bytes 4-7/20\r\n"), "4567");
    let server = Responder::start([broken, rest]).await;
    assert_eq!(server.client().get(PACK, Some(4..8)).await.unwrap(), "4567");
}

#[tokio::test]
async fn the_root_is_created_if_absent_and_replaced_if_unchanged() {
    let server =
        Responder::start([error(404, "NoSuchKey"), written(), the_root(), written()]).await;
    replace_root(&server.client()).await.unwrap();
    replace_root(&server.client()).await.unwrap();
    let requests = server.requests();
    let conditions =
        [1, 3].map(|at| ["if-none-match", "if-match"].map(|it| requests[at].header(it)));
    assert_eq!(conditions, [[Some("*"), None], [None, Some("\"v1\"")]]);
    assert_eq!(requests[3].line, "PUT /backups/prod/root");
    assert_eq!(requests[3].body, golden(ObjectKey::Root));
}

#[tokio::test]
async fn a_root_without_an_etag_is_never_replaced() {
    let server = Responder::start([response(200, "", golden(ObjectKey::Root)), written()]).await;
    assert!(reason(replace_root(&server.client()).await).contains("ETag"));
    assert_eq!(server.requests().len(), 1);
}

#[tokio::test]
async fn a_conflict_is_retried_with_the_same_condition() {
    let conflict = error(409, "ConditionalRequestConflict");
    let server = Responder::start([the_root(), conflict, written()]).await;
    replace_root(&server.client()).await.unwrap();
    assert_eq!(server.requests()[2].header("if-match"), Some("\"v1\""));
}

#[tokio::test]
async fn a_retry_whose_first_attempt_has_succeeded_is_no_conflict() {
    let script = [the_root(), RESET.to_vec(), error(412, "PreconditionFailed"), the_root()];
    replace_root(&Responder::start(script).await.client()).await.unwrap();
}

#[tokio::test]
async fn a_listing_that_breaks_off_is_repeated() {
    let mut broken = page(0..3, None);
    broken.truncate(broken.len() - 2);
    let server = Responder::start([broken, page(0..3, None)]).await;
    assert_eq!(server.client().list().await.unwrap().len(), 3);
}

#[tokio::test]
async fn a_download_continues_for_as_long_as_each_connection_brings_a_byte() {
    let responses = (0..10).map(|at| {
        let head = format!("content-range: bytes {at}-9/10\r\n");
        let mut response = response(206, &head, &"0123456789"[at..]);
        response.truncate(response.len() - (9 - at));
        response
    });
    let server = Responder::start(responses).await;
    assert_eq!(server.client().get(PACK, Some(0..10)).await.unwrap(), "0123456789");
}

#[tokio::test]
async fn an_upload_has_a_checksum() {
    let server = Responder::start([written()]).await;
    server.client().put(PACK, b"abc".to_vec()).await.unwrap();
    let expected = "ungWv48Bz+pBQUDeXa4iI7ADYaOWF3qctBD/YfIAFa0=";
    assert_eq!(server.requests()[0].header("x-amz-checksum-sha256"), Some(expected));
}

#[tokio::test]
async fn a_failed_condition_ends_the_retries_and_asks_for_another_cycle() {
    let failed = error(412, "PreconditionFailed");
    let scripts = [
        vec![the_root(), error(500, "InternalError"), failed.clone()],
        vec![the_root(), error(404, "NoSuchKey")],
        vec![error(404, "NoSuchKey"), failed],
    ];
    for mut script in scripts {
        script.push(response(200, ETAG, "another root"));
        let server = Responder::start(script.clone()).await;
        let reason = reason(replace_root(&server.client()).await);
        assert!(reason.contains("has changed since it was read"), "{reason}");
        assert_eq!(server.requests().len(), script.len());
    }
}

#[tokio::test]
async fn an_upload_that_is_rejected_never_passes_for_done() {
    for response in [error(409, "OperationAborted"), error(412, "PreconditionFailed")] {
        reason(Responder::start([response]).await.client().put(PACK, vec![1]).await);
    }
}

#[tokio::test]
async fn a_busy_server_is_tried_six_times() {
    let server = Responder::start(vec![error(503, "SlowDown"); 7]).await;
    let reason = reason(server.client().put(PACK, b"pack".to_vec()).await);
    assert!(reason.contains("responds with SlowDown"), "{reason}");
    let bodies = Vec::from_iter(server.requests().into_iter().map(|request| request.body));
    assert_eq!(bodies, [b"pack"; 6]);
}

#[tokio::test]
async fn a_request_without_a_response_ends_after_30_seconds() {
    let server = Responder::start([]).await;
    let bucket = server.client();
    let read = tokio::spawn(async move { bucket.root().await });
    while server.requests().is_empty() {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    tokio::time::pause();
    assert!(reason(read.await.unwrap()).contains("no response within 30 s"));
}

#[tokio::test]
async fn a_listing_has_the_own_objects_of_all_pages() {
    let pages = [page(0..999, Some("one")), page(0..0, Some("two")), page(999..1200, None)];
    let server = Responder::start(pages).await;
    let listed = server.client().list().await.unwrap();
    assert_eq!(listed, Vec::from_iter((0..1200).map(|cycle| (increment(cycle), cycle))));
    // Without the slash, the listing would also have the backup `prod2`.
    let query = "continuation-token=two&list-type=2&prefix=prod%2F";
    assert_eq!(server.requests()[2].line, format!("GET /backups?{query}"));
}

#[tokio::test]
async fn a_listing_that_lacks_a_page_fails() {
    let server = Responder::start([page(0..3, Some("one")), error(403, "AccessDenied")]).await;
    reason(server.client().list().await);
}

#[tokio::test]
async fn objects_are_deleted_a_thousand_at_a_time() {
    let deleted = "<DeleteResult><Deleted><Key>prod/any</Key></Deleted></DeleteResult>";
    let server = Responder::start(vec![response(200, "", deleted); 2]).await;
    server.client().delete(&Vec::from_iter((0..1001).map(increment))).await.unwrap();
    let requests = server.requests().into_iter().map(|request| {
        (request.line, String::from_utf8(request.body).unwrap().matches("<Key>prod/inc").count())
    });
    let expected = [1000, 1].map(|n_keys| ("POST /backups?delete".to_owned(), n_keys));
    assert_eq!(Vec::from_iter(requests), expected);
}

#[tokio::test]
async fn an_object_that_is_not_deleted_fails_the_request() {
    let denied = format!(
        "<DeleteResult><Error><Key>prod/{PACK}</Key><Code>AccessDenied</Code>\
         <Message>not for {KEY_ID}</Message></Error></DeleteResult>"
    );
    for response in [response(200, "", denied), error(404, "NoSuchBucket")] {
        let reason = reason(Responder::start([response]).await.client().delete(&[PACK]).await);
        assert!(!reason.contains(KEY_ID), "{reason}");
    }
}

#[tokio::test]
async fn objects_can_be_deleted_one_by_one_even_if_they_are_missing() {
    let server = Responder::start([error(404, "NoSuchKey")]).await;
    let variables = [
        ("AWS_ACCESS_KEY_ID", KEY_ID),
        ("AWS_SECRET_ACCESS_KEY", SECRET),
        ("AWS_DISABLE_BULK_DELETE", "true"),
    ];
    server.open("s3://backups", &variables).unwrap().delete(&[PACK]).await.unwrap();
    assert_eq!(server.requests()[0].line, format!("DELETE /backups/{PACK}"));
}
