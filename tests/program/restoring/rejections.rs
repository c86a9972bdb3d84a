//! What makes `topics restore` fail before it sends any record.

use super::support::{Scene, assert_rejected, document, fill};
use crate::broker::support::Guarded;
use crate::cli::support::Place;

#[test]
fn a_source_has_to_be_whole_and_unused() {
    let scene = Scene::standalone(&[]);
    assert_rejected(&scene.restore("t"), "no_such_log");
    for words in
        ["topics create t", "topics create holed --partitions 3", "logs delete holed~1 --yes"]
    {
        scene.source.run(words).success();
    }
    assert_rejected(&scene.restore("t holed"), "topic_has_hole");
    assert_rejected(&scene.restore("t missing"), "no_such_topic");
    assert_rejected(&scene.restore("t holed --as new"), "usage");
    assert_rejected(&scene.restore("t --as __consumer_offsets"), "bad_topic_name");
    assert_rejected(&scene.source.run("topics restore t --from log --output json"), "usage");
    let server = scene.source.serve();
    assert_rejected(&scene.restore("t"), "in_use");
    drop(server);
    scene.source.write("log/incomplete", "", 0o600);
    assert_rejected(&scene.restore("t"), "incomplete_copy");
    std::fs::remove_file(scene.source.log().join("incomplete")).expect("removed");
    scene.source.run("cluster init --node-name a").success();
    assert_rejected(&scene.restore("t"), "cluster_member");
    assert_eq!(scene.run("topics list --output json").success(), "");
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn records_beyond_a_retention_need_another_limit_or_consent() {
    let scene = Scene::standalone(&["--retain-age", "1d"]);
    scene.source.run("topics create old").success();
    let record = br#"{"text": "x", "timestamp": "2020-01-01T00:00:00Z"}"#;
    scene.source.run_with("append --log old --format json", record).success();
    scene.source.run("topics create large --retain-bytes 4KiB").success();
    fill(&scene.source, "large", 0..200);
    for (topic, flag, limit) in [
        ("old", "--retain-age unlimited", "00.000000Z, and the server's limit is 1d"),
        ("large", "--retain-bytes 1MiB", " KiB, more than the topic's limit of 4KiB"),
    ] {
        let rejected = scene.restore(topic);
        assert_rejected(&rejected, "beyond_retention");
        assert!(rejected.stderr.contains(limit), "{}", rejected.stderr);
        scene.restore(&format!("{topic} {flag}")).success();
        scene.assert_exact(topic);
        let accepted = scene.restore(&format!("{topic} --as {topic}-as-it-is --accept-loss"));
        assert!(accepted.stderr.contains("retention could remove"), "{}", accepted.stderr);
        accepted.success();
    }
    assert_eq!(
        document(scene.run("topics describe large --output json"))["settings"]["retain_bytes"],
        1 << 20
    );
}

#[test]
fn a_restore_needs_admin_produce_and_its_groups() {
    let rules = ["t, admin", "t, produce", "group:g, consume"];
    let mut policy = String::new();
    for user in 0..=rules.len() {
        let own = rules.iter().enumerate().filter(|(number, _)| *number != user);
        policy.extend(own.map(|(_, rule)| format!("p, user{user}, {rule}\n")));
    }
    let server = Guarded::start(&policy);
    let source = Place::new();
    source.run("topics create t").success();
    fill(&source, "t", 0..3);
    source.run("groups reset g --topic t --to end --yes").success();
    let restore = |user| {
        source.run(&format!("topics restore t --from log --output json {}", server.flags(user)))
    };
    for user in ["user0", "user1", "user2"] {
        assert_rejected(&restore(user), "permission_denied");
    }
    restore("user3").success();
}
