//! URLs, endpoints and credentials are checked before any request is sent.

use super::responder::{KEY_ID, Responder, SECRET, error};
use crate::bucket::BucketUrl;

const URL: &str = "s3://backups/prod";
const ID: (&str, &str) = ("AWS_ACCESS_KEY_ID", KEY_ID);
const KEY: (&str, &str) = ("AWS_SECRET_ACCESS_KEY", SECRET);

#[test]
fn a_url_has_a_name_and_may_have_a_prefix() {
    let urls = [
        ("s3://backups", "backups", "", "s3://backups"),
        ("s3://backups/", "backups", "", "s3://backups"),
        (
            "S3://my.backups/env=prod/a_B-1//",
            "my.backups",
            "env=prod/a_B-1",
            "s3://my.backups/env=prod/a_B-1",
        ),
    ];
    for (text, name, prefix, shown) in urls {
        let url = BucketUrl::parse(text).unwrap();
        assert_eq!((&*url.name, &*url.prefix, &*url.to_string()), (name, prefix, shown));
    }
    BucketUrl::parse(&format!("s3://backups/{}", "x".repeat(900))).unwrap();
}

#[test]
fn a_bad_url_is_rejected_with_the_rule_that_it_breaks() {
    let too_long = format!("s3://backups/{}", "x".repeat(901));
    let rules: [(&str, &[&str]); 4] = [
        ("has the form s3://", &["", "backups/prod", "https://host/backups", "s3:/b", "s3:/ü"]),
        (
            "no keys, port or parameters",
            &["s3://id:key@b/p", "s3://host:9000/b", "s3://b/p?region=x"],
        ),
        (
            "one or more of",
            &["s3://", "s3:///p", "s3://b//p", "s3://b/../p", "s3://b/a b", "s3://b/~", "s3://b/ü"],
        ),
        ("at most 900 bytes", &[&too_long]),
    ];
    for (rule, texts) in rules {
        for text in texts {
            assert!(BucketUrl::parse(text).is_err_and(|error| error.contains(rule)), "{text}");
        }
    }
}

/// In each case, the crate would ask the instance metadata service at its first request.
#[tokio::test]
async fn without_credentials_there_is_no_client() {
    let server = Responder::start([]).await;
    let cases: [&[(&str, &str)]; 7] = [
        &[],
        &[("AWS_ACCESS_KEY_ID", ""), ("AWS_SECRET_ACCESS_KEY", " ")],
        &[("ACCESS_KEY_ID", KEY_ID), ("SECRET_ACCESS_KEY", SECRET)],
        &[("AWS_PROFILE", "prod"), ("AWS_SESSION_TOKEN", "token")],
        &[("AWS_ROLE_ARN", "role")],
        &[("AWS_WEB_IDENTITY_TOKEN_FILE", "token")],
        &[("AWS_CONTAINER_CREDENTIALS_FULL_URI", &server.endpoint)],
    ];
    for variables in cases {
        let opened = server.open(URL, variables);
        let is_rejected = opened.as_ref().is_err_and(|error| error.contains("no credentials"));
        assert!(is_rejected, "INSTANCE credentials would be used with {variables:?}: {opened:?}");
    }
    assert!(server.requests().is_empty());
}

#[tokio::test]
async fn unusable_variables_are_rejected_without_their_values() {
    let server = Responder::start([]).await;
    let with_keys = format!("http://{KEY_ID}:password@127.0.0.1:1");
    let cases: [(&[(&str, &str)], &str); 8] = [
        (&[ID], "can't be used"),
        (&[KEY], "can't be used"),
        (&[("AWS_ACCESS_KEY_ID", "MADEUP\nKEY"), KEY], "visible ASCII"),
        (&[ID, KEY, ("AWS_REGION", "eu west")], "visible ASCII"),
        (&[ID, KEY, ("AWS_DEFAULT_REGION", "eu west")], "visible ASCII"),
        (&[ID, KEY, ("AWS_ENDPOINT_URL", "127.0.0.1:1")], "has the form https://HOST"),
        (
            &[ID, KEY, ("AWS_ENDPOINT_URL_S3", "http://127.0.0.1:99999")],
            "has the form https://HOST",
        ),
        (&[ID, KEY, ("AWS_ENDPOINT_URL", &with_keys)], "without keys"),
    ];
    for (variables, expected) in cases {
        let error = server.open(URL, variables).unwrap_err();
        assert!(error.contains(expected), "{variables:?}: {error}");
        assert!(!error.contains("MADEUP") && !error.contains(SECRET), "{error}");
    }
}

#[tokio::test]
async fn keys_with_a_line_end_sign_requests_for_their_region() {
    let server = Responder::start([error(404, "NoSuchKey")]).await;
    let id = format!("{KEY_ID}\r\n");
    let variables = [("AWS_ACCESS_KEY_ID", &*id), KEY, ("AWS_REGION", "eu-west-1")];
    server.open("s3://backups", &variables).unwrap().root().await.unwrap();
    let request = &server.requests()[0];
    assert_eq!(request.line, "GET /backups/root");
    let signed = request.header("authorization").unwrap();
    assert!(
        signed.contains(&format!("={KEY_ID}/")) && signed.contains("/eu-west-1/s3/"),
        "{signed}"
    );
}
