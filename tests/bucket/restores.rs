//! `restore` from a bucket, and `bucket verify`.

use super::support::{
    ALL, EVICTED, Server, assert_fails, command_in, documents, exit, lines, printed,
};

#[test]
fn a_drill_restores_all_logs_or_one_and_writes_nothing_to_the_bucket() {
    let mut server = Server::with_evicted();
    server.on_server("topics create other --partitions 2").success();
    server.stop();
    let url = &server.url;
    let n_earlier = server.s3.requests().len();
    for (dir, flags, wanted) in [
        ("all", "", vec!["@default", "other", "other~1", "t"]),
        ("compressed", " --compress", vec!["@default", "other", "other~1", "t"]),
        ("one", " --log t", vec!["@default", "t"]),
    ] {
        server.run(&format!("--dir {dir} restore {url}{flags}")).success();
        let logs =
            documents(&server.run(&format!("--dir {dir} --output json logs list")).success());
        assert_eq!(Vec::from_iter(logs.iter().map(|log| log["name"].clone())), wanted);
        assert_eq!(server.run(&format!("--dir {dir} --log t read")).success(), lines(ALL));
        server.run(&format!("--dir {dir} verify --all")).success();
    }
    assert!(server.s3.requests()[n_earlier..].iter().all(|(method, _)| method == "GET"));
}

#[test]
fn a_saved_time_brings_a_deleted_topic_back() {
    let mut server = Server::start();
    server.append(EVICTED);
    server.stop();
    let url = server.url.clone();
    let verified = printed(server.run(&format!("--output json bucket verify {url}")));
    let time = verified["time"].as_str().expect("a time");
    // The first cycle of a writer saves the state before it.
    server.start_again();
    server.on_server("topics delete t --yes").success();
    server.flush();

    let said = assert_fails(
        server.run(&format!("--dir new restore {url} --log t")),
        exit::PRECONDITION,
        "no log `t`",
    );
    assert!(server.run(command_in(&said)).success().contains(&format!("saved: {time}")));
    server.run(&format!("--dir new restore {url} --log t --at {time}")).success();
    assert_eq!(server.run("--dir new --log t read").success(), lines(EVICTED));
}

#[test]
fn a_takeover_downloads_no_pack() {
    let server = Server::stopped_with_evicted();
    let n_earlier = server.s3.requests().len();
    server.run(&format!("--dir new restore {} --take-over --yes", server.url)).success();
    assert!(server.s3.requests()[n_earlier..].iter().all(|(_, name)| !name.contains("/logs/")));
    let info = printed(server.run("--dir new --log t --output json info"));
    let offsets =
        ["lowest_offset", "first_local_offset", "next_offset"].map(|name| info[name].clone());
    assert_eq!(offsets, [0, 10, 15]);
}

#[test]
fn a_restore_that_is_rejected_changes_nothing() {
    let server = Server::stopped_with_evicted();
    let url = &server.url;
    let n_earlier = server.s3.requests().len();
    for (words, exit, said) in [
        (format!("{url} --take-over"), exit::USAGE, "add --yes"),
        (format!("{url} --take-over --yes --log t"), exit::USAGE, "leave out --log"),
        (format!("{url} --at -1d"), exit::PRECONDITION, "the oldest is of"),
        (server.s3.url("unused"), exit::PRECONDITION, "no backup"),
        ("copy --at -1h".to_owned(), exit::USAGE, "s3://NAME/PREFIX"),
        ("copy --log t".to_owned(), exit::USAGE, "from a bucket"),
    ] {
        assert_fails(server.run(&format!("--dir new restore {words}")), exit, said);
        assert!(!server.path("new").exists(), "{words}");
    }
    let into_used = server.on_directory(&format!("restore {url} --take-over --yes"));
    assert_fails(into_used, exit::PRECONDITION, "isn't empty");
    assert!(server.s3.requests()[n_earlier..].iter().all(|(method, _)| method == "GET"));
}

#[test]
fn a_missing_object_is_named_and_gives_no_restore() {
    for folder in ["/logs/", "/increments/"] {
        let server = Server::stopped_with_evicted();
        let verify = format!("bucket verify {}", server.url);
        assert!(server.run(&verify).success().ends_with("is sound\n"));
        let lost = server.s3.names().into_iter().rfind(|name| name.contains(folder)).expect(folder);
        server.s3.remove(&lost);

        let verified = server.run(&verify);
        assert_eq!(verified.exit, Some(exit::DAMAGED));
        assert!(verified.stdout.contains(&lost), "{}", verified.stdout);
        assert_fails(
            server.run(&format!("--dir new restore {}", server.url)),
            exit::DAMAGED,
            &lost,
        );
        let appended = server.run("--dir new append");
        assert_ne!(appended.exit, Some(0), "an unfinished restore passes for a whole one");
    }
}
