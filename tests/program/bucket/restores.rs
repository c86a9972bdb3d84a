//! `restore` from a bucket, and `bucket verify`.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use proglog::log::CatalogReader;
use proglog::testing::private_methods::*;

use super::support::{
    ALL, EVICTED, Server, assert_fails, command_in, documents, exit, lines, printed,
};
use crate::broker::support::until;
use crate::cli::support::promote;
use crate::kafka::{Transactional, code};
use crate::s3::Fault;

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
#[ignore = "slow; .ci/run runs it"]
fn the_advice_for_a_deleted_active_store_saves_its_records_through_the_bucket() {
    let mut server = Server::with_evicted();
    let reader = CatalogReader::open(&server.servers.log_dir(0)).expect("a directory");
    let catalog = reader.load().expect("a catalog");
    let log = catalog.logs().find(|log| !log.name.is_default()).expect("the topic");
    let store = reader.path_of(log).join(format!("{}.store", EVICTED.end));
    std::fs::remove_file(store).expect("removed");

    let advice = until("the status has advice", || {
        let status = server.on_server("info").stdout;
        status.lines().find(|line| line.contains("for a bucket")).map(str::to_owned)
    });
    let (_, of_bucket) = advice.split_once("for a bucket").expect("advice");
    server.run(&command_in(of_bucket).replace("ADDR", &server.servers.grpc[0])).success();
    server.servers.end(0, rustix::process::Signal::TERM);

    let (_, rest) = of_bucket.split_once("none is lost").expect(&advice);
    assert!(rest.contains("give its URL, and add --take-over --yes"), "{advice}");
    let restore = command_in(rest).replace("DEST", &server.url);
    server.run(&format!("{restore} --take-over --yes")).success();
    server.run("--dir NEW_DIR verify").success();

    // The older records stay in the bucket, so only a server can read them.
    std::fs::remove_dir_all(server.servers.log_dir(0)).expect("removed");
    std::fs::rename(server.path("NEW_DIR"), server.servers.log_dir(0)).expect("moved");
    promote(server.servers.log_dir(0));
    server.start_again();
    assert_eq!(server.on_server("read --log t").success(), lines(ALL));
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
    assert!(server.run(command_in(&said)).stdout.contains(&format!("saved: {time}")));
    server.run(&format!("--dir new restore {url} --log t --at {time}")).success();
    assert_eq!(server.run("--dir new --log t read").success(), lines(EVICTED));
}

#[test]
fn a_restore_leaves_no_record_of_a_compressed_log_unpacked() {
    let mut server = Server::with_evicted();
    server.on_server("topics set t --compress").success();
    server.stop();
    for (dir, flags) in [("drill", ""), ("successor", " --take-over --yes")] {
        server.run(&format!("--dir {dir} restore {}{flags}", server.url)).success();
        server.run(&format!("--dir {dir} verify --all")).success();
        let reader = CatalogReader::open(&server.path(dir)).expect("a directory");
        let catalog = reader.load().expect("a catalog");
        let log = reader.read(catalog.logs().last().expect("the topic")).expect("a log");
        assert_eq!(log.next_offset().0, ALL.end);
        let status = log.pack_status();
        assert_eq!(status.active_bytes + status.uncompressed_bytes, 0, "{status:?}");
    }
}

#[test]
fn a_restore_and_a_takeover_keep_the_transactional_ids_and_fence_their_producers() {
    let mut server = Server::start();
    let mut producers =
        ["done", "open"].map(|id| Transactional::start(&server.servers.kafka[0], id));
    for producer in &mut producers {
        producer.send("t", 0, &["value"]).expect("sent");
    }
    producers[0].commit().expect("committed");
    server.stop();
    for flags in ["", " --take-over --yes"] {
        std::fs::remove_dir_all(server.servers.log_dir(0)).expect("removed");
        server.on_directory(&format!("restore {}{flags}", server.url)).success();
        let ids =
            documents(&server.on_directory("transactions list --all --output json").success());
        assert_eq!(
            Vec::from_iter(ids.iter().map(|id| id["state"].clone())),
            ["committed", "aborted"]
        );
    }
    promote(server.servers.log_dir(0));
    server.start_again();
    for producer in producers {
        assert_eq!(
            producer.reconnected(&server.servers.kafka[0]).commit(),
            Err(code::PRODUCER_FENCED)
        );
    }
    assert_eq!(server.on_server("--log t read").success(), "value\n");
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
    let requests = server.s3.requests();
    assert!(requests[n_earlier..].iter().all(|(method, _)| method == "GET" || method == "LIST"));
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

#[test]
fn a_takeover_without_a_pack_fences_nobody_until_the_loss_is_accepted() {
    let server = Server::stopped_with_evicted();
    server.s3.remove(&server.packs()[0]);
    let n_earlier = server.s3.requests().len();
    let take_over = format!("--dir new -q --output json restore {} --take-over --yes", server.url);
    assert_fails(server.run(&take_over), exit::DAMAGED, "offsets 0 to 9 of t");
    let fencing = ("PUT".to_owned(), "server/root".to_owned());
    assert!(!server.s3.requests()[n_earlier..].contains(&fencing) && !server.path("new").exists());

    let accepted = printed(server.run(&format!("{take_over} --accept-loss")));
    assert!(accepted["problems"][0].to_string().contains("offsets 0 to 9 of t"), "{accepted}");
    assert!(server.s3.requests()[n_earlier..].contains(&fencing));
}

#[test]
fn a_takeover_of_an_earlier_time_shows_what_it_drops() {
    let mut server = Server::stopped_with_evicted();
    let verified = printed(server.run(&format!("--output json bucket verify {}", server.url)));
    let time = verified["time"].as_str().expect("a time");
    server.start_again();
    server.append(15..18);
    server.stop();
    let asked = server.run(&format!("--dir new restore {} --take-over --at {time}", server.url));
    assert_fails(asked, exit::USAGE, "offsets 15 to 17 of t");
}

#[test]
fn a_backup_without_records_is_not_called_sound() {
    let server = Server::start();
    server.flush();
    let verified = server.run(&format!("bucket verify {}", server.url));
    assert_eq!(verified.exit, Some(exit::FAILED));
    assert!(verified.stdout.ends_with("is empty\n"), "{}", verified.stdout);
}

#[test]
fn a_restore_that_lacks_records_of_a_log_says_so_in_its_exit_code_and_json() {
    let server = Server::start();
    server.flush();
    std::fs::write(server.path("input"), "needle\nlast\n").expect("written");
    server.on_server("append input").success();
    let store = server.servers.log_dir(0).join("0.store");
    let mut bytes = std::fs::read(&store).expect("read");
    let at = bytes.windows(6).position(|it| it == b"needle").expect("the record");
    bytes[at] ^= 1;
    std::fs::write(&store, bytes).expect("written");
    server.flush();

    for (flags, exit) in [("--dir one", exit::DAMAGED), ("--dir other --accept-loss", 0)] {
        let restored = server.run(&format!("-q --output json restore {} {flags}", server.url));
        assert_eq!(restored.exit, Some(exit), "{}", restored.stderr);
        let problems = documents(&restored.stdout)[0]["problems"].to_string();
        assert!(problems.contains("lacks records of @default"), "{problems}");
    }
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_restore_and_a_verification_wait_out_an_outage_and_say_so() {
    let server = Server::stopped_with_evicted();
    for (words, status) in [("--dir new restore", 522), ("bucket verify", 503)] {
        // That is more than the attempts which the S3 library makes by itself.
        let mut failures = 0..8;
        server.s3.set_faults(move |_, name| {
            (name.ends_with("/root") && failures.next().is_some()).then_some(Fault::Status(status))
        });
        let run = server.run(&format!("{words} {}", server.url));
        assert!(run.stderr.contains("is retried in"), "{}", run.stderr);
        run.success();
    }
    assert_eq!(server.run("--dir new --log t read").success(), lines(ALL));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_takeover_writes_no_object_twice_within_a_second() {
    let server = Server::stopped_with_evicted();
    let mut written = HashMap::new();
    server.s3.set_faults(move |method, name| {
        if method != "PUT" {
            return None;
        }
        let previous = written.insert(name.to_owned(), Instant::now())?;
        (previous.elapsed() < Duration::from_secs(1)).then_some(Fault::Status(403))
    });
    server.run(&format!("--dir new restore {} --take-over --yes", server.url)).success();
}
