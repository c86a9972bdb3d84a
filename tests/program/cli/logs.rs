//! Named logs, in a directory and on a server.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use rustix::process::Signal;

use crate::cli::http::call;
use crate::cli::support::{Place, RunOutput};
use crate::waiting::poll_until;

/// Runs `test` in a directory, and on a server. It gets the flags that select either.
pub(crate) fn in_both_modes(test: impl Fn(&Place, &str)) {
    test(&Place::new(), "");
    let place = Place::new();
    let client = Place::new();
    let server = place.serve();
    test(&client, &format!(" --server {}", server.grpc));
    assert!(!client.log().exists());
}

#[track_caller]
pub(crate) fn assert_fails(output: RunOutput, exit: i32, words: &str) {
    assert!(
        output.exit == Some(exit) && output.stderr.contains(words),
        "{:?} {}",
        output.exit,
        output.stderr
    );
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn logs_are_apart_and_a_recreated_one_is_empty() {
    in_both_modes(|place, to| {
        for name in ["a", "A"] {
            place.run(&format!("logs create {name}{to}")).success();
        }
        for name in ["a", "A", "@default"] {
            place.run_with(&format!("--log {name} append{to}"), name.as_bytes()).success();
        }
        assert_eq!(place.run(&format!("read{to}")).success(), "@default\n");
        assert_eq!(place.run(&format!("--log a read --cursor c{to}")).success(), "a\n");
        assert_fails(place.run(&format!("logs create a{to}")), 5, "exists");
        assert_fails(place.run_with(&format!("--log b append{to}"), b"x"), 5, "no log");
        place.run(&format!("logs delete a --yes{to}")).success();
        place.run(&format!("logs create a{to}")).success();
        assert_eq!(place.run(&format!("--log a read{to}")).success(), "");
        assert!(
            !place
                .run(&format!("--log a cursors list --output json{to}"))
                .success()
                .contains("\"c\"")
        );
        assert_eq!(place.run(&format!("--log A read{to}")).success(), "A\n");
    });
}

#[test]
fn a_log_has_its_own_record_limit() {
    in_both_modes(|place, to| {
        place.run(&format!("logs create a --max-record-bytes 100{to}")).success();
        let append = |log: &str| place.run_with(&format!("--log {log} append{to}"), &[b'x'; 200]);
        assert_ne!(append("a").exit, Some(0));
        append("@default").success();
        place.run(&format!("logs set a --max-record-bytes default{to}")).success();
        append("a").success();
    });
}

#[test]
fn bad_names_and_too_many_logs_create_nothing() {
    let place = Place::new();
    let server = place.serve_with("--max-logs 1 --scrub-interval off");
    let long = "x".repeat(250);
    for name in ["..%2Fx", "%2E%2E", "a%00", "a%20b", "a@b", &long] {
        let problem = call(server.http, &format!("PUT /v1/logs/{name}"), &[], "", 400);
        assert_eq!(problem["code"], "bad_log_name");
    }
    assert_fails(place.run("logs create ../x"), 2, "name");
    assert!(!place.log().join("logs/catalog").exists());
    call(server.http, &format!("PUT /v1/logs/{}", &long[1..]), &[], "", 201);
    assert_eq!(call(server.http, "PUT /v1/logs/b", &[], "", 409)["code"], "too_many_logs");
    assert_eq!(fs::read_dir(place.log().join("logs")).expect("a folder").count(), 2);
}

#[test]
fn logs_beyond_the_open_ones_are_closed_and_opened_again() {
    let place = Place::new();
    let server = place.serve_with("--max-open-logs 2");
    for round in 0..3 {
        for log in 0..5 {
            if round == 0 {
                call(server.http, &format!("PUT /v1/logs/{log}"), &[], "", 201);
            }
            let path = format!("POST /v1/logs/{log}/records");
            let append =
                |key| call(server.http, &path, &[&format!("Idempotency-Key: {key}")], "x", 201);
            assert_eq!(append(round)["first_offset"], round);
            assert_eq!(append(0)["first_offset"], 0);
        }
    }
    let (_, said) = server.stop(Signal::TERM);
    assert_eq!(said.matches("busy logs are being closed").count(), 1, "{said}");
}

#[test]
fn a_damaged_catalog_stops_named_logs_and_its_hint_brings_them_back() {
    let place = Place::new();
    place.run("logs create a").success();
    place.run_with("--log a append", b"kept").success();
    let logs = place.log().join("logs");
    let aside = place.log().with_file_name("aside");
    fs::write(logs.join("catalog"), "damaged").expect("written");
    assert_fails(place.run("--log a read"), 3, "move its folder `logs` aside");
    let text = place.run("verify");
    assert!(text.stdout.starts_with("@default: "), "{}", text.stdout);
    let json = place.run("verify --output json");
    let document: serde_json::Value = serde_json::from_str(&json.stdout).expect("one document");
    assert_eq!(document["verdict"], "damaged");
    assert_eq!([text.exit, json.exit], [Some(3); 2]);
    let server = place.serve();
    call(server.http, "POST /v1/records", &[], "x", 201);
    assert_eq!(call(server.http, "GET /v1/logs/a", &[], "", 503)["code"], "catalog_damaged");
    server.stop(Signal::TERM);

    let dir_in = |folder: &Path| {
        let mut paths =
            fs::read_dir(folder).expect("a folder").map(|entry| entry.expect("an entry").path());
        paths.find(|path| path.is_dir()).expect("a log")
    };
    fs::rename(&logs, &aside).expect("moved");
    place.run("logs create a").success();
    for file in ["0.store", "0.index"] {
        fs::rename(dir_in(&aside).join(file), dir_in(&logs).join(file)).expect("moved");
    }
    assert_eq!(place.run("--log a read").success(), "kept\n");
    place.run("verify --all").success();
}

#[test]
fn verify_finds_damage_in_a_named_log() {
    let place = golden();
    let store = place.log().join("logs/orders@df5a7d3d6d9dd762/0.store");
    let mut bytes = fs::read(&store).expect("a store");
    bytes[12] ^= 1;
    fs::write(store, bytes).expect("written");
    let alone = place.run("verify --log @default");
    assert!(alone.exit == Some(0) && alone.stderr.contains("without --log"), "{}", alone.stderr);
    let all = place.run("verify --all");
    assert_eq!(all.exit, Some(3));
    let whole = place.run("verify");
    assert_eq!(whole.exit, Some(3));
    assert_eq!(whole.stdout, all.stdout);
    assert!(all.stdout.ends_with(" logs: damaged; see log orders\n"), "{}", all.stdout);

    let document = |words: &str| -> serde_json::Value {
        serde_json::from_str(&place.run(words).stdout).expect("one document")
    };
    let whole = document("verify --output json");
    assert_eq!(whole["verdict"], "damaged");
    assert_eq!(whole["findings"][0]["log"], "orders");
    assert_eq!(whole["records"], document("verify --log @default --output json")["records"]);
    let lines = place.run("verify --all --output json").stdout;
    assert_eq!(whole["logs"].to_string(), {
        let each = lines.lines().map(|line| serde_json::from_str(line).expect("JSON"));
        serde_json::Value::Array(each.collect()).to_string()
    });
}

#[test]
fn verify_calls_a_directory_sound_only_if_it_has_checked_every_log() {
    let place = golden();
    assert!(place.run("verify").success().ends_with(" logs: sound\n"));
    fs::remove_dir_all(place.log().join("logs/orders@df5a7d3d6d9dd762")).expect("removed");
    let said = place.run("verify --output json");
    let document: serde_json::Value = serde_json::from_str(&said.stdout).expect("one document");
    assert_eq!(document["verdict"], "damaged");
    let logs = document["logs"].as_array().expect("logs");
    let orders = logs.iter().find(|log| log["log"] == "orders").expect("the damaged log");
    assert_eq!(orders["verdict"], "damaged");
    assert_eq!(orders["findings"][0]["kind"], "missing_records");
    assert_fails(said, 3, "orders");
}

#[test]
fn verify_names_a_log_that_an_older_catalog_lacks() {
    let place = Place::new();
    place.run_with("append", b"a\n").success();
    place.run("read --cursor c").success();
    let catalog = place.log().join("logs/catalog");
    let older = fs::read(&catalog).expect("a catalog");
    place.run("topics create t").success();
    fs::write(&catalog, older).expect("written");
    let said = place.run("verify");
    assert_eq!(said.exit, Some(0));
    assert!(said.stderr.contains("logs/t@"), "{}", said.stderr);
    assert_eq!(place.run("verify --log @default").stderr, "");
}

fn golden() -> Place {
    let place = Place::new();
    let data = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/named-logs");
    assert!(Command::new("cp").args(["-r", data]).arg(place.log()).status().expect("cp").success());
    place
}

#[test]
fn the_golden_directory_opens_with_its_settings_cursors_producers_and_tags() {
    let place = golden();
    assert_eq!(place.run("--log orders read").success(), "a\nb\nc\np0\np1\n");
    let server = place.serve();
    let get = |path: &str| call(server.http, &format!("GET /v1/logs/orders{path}"), &[], "", 200);
    assert_eq!(get("")["settings"]["segment_bytes"], 1 << 20);
    let cursor = get("/cursors/mailer");
    assert!(
        cursor["offset"] == 1 && cursor["hold"] == true && cursor["note"] == "kept",
        "{cursor}"
    );
    assert_eq!(get("/records?tags=true")["records"][0]["tag"], "069e81bf26c1b626");
    let producer = ["X-Proglog-Producer: p", "X-Proglog-Sequence: 1"];
    for (headers, value, offset) in [(&["Idempotency-Key: k"][..], "c", 2), (&producer, "p1", 4)] {
        let appended = call(server.http, "POST /v1/logs/orders/records", headers, value, 201);
        assert!(appended["duplicate"] == true && appended["first_offset"] == offset, "{appended}");
    }
}

#[test]
fn a_tag_is_the_same_however_its_record_was_synced() {
    let records = [1, 2]
        .map(|day| format!("{{\"text\":\"a\",\"timestamp\":\"2026-02-0{day}T00:00:00Z\"}}\n"));
    let tags = [vec![records.concat()], records.to_vec()].map(|appends| {
        let place = Place::new();
        for lines in appends {
            place.write("records", &lines, 0o600);
            place.run("append --format json records").success();
        }
        let server = place.serve();
        call(server.http, "GET /v1/records?tags=true", &[], "", 200)["records"][1]["tag"].clone()
    });
    assert!(tags[0].is_string() && tags[0] == tags[1], "TAG: {tags:?}");
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn two_teams_can_neither_read_nor_write_nor_list_each_others_log() {
    let place = Place::new();
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ED25519).expect("a key");
    place.write("token.key", &key.serialize_pem(), 0o600);
    place.write("token.pub", &key.public_key_pem(), 0o644);
    let rules = ["red", "blue"].map(|team| {
        place.run(&format!("logs create {team}")).success();
        let token =
            place.run_bare(&format!("token issue --sub {team} --ttl 1h --key token.key --aud log"));
        place.write(team, &token.success(), 0o600);
        format!("p, {team}, {team}, produce\np, {team}, {team}, consume\n")
    });
    place.write("policy.csv", &rules.concat(), 0o600);
    let server =
        place.serve_with("--token-key token.pub --token-audience log --acl-policy-file policy.csv");
    for (own, other) in [("red", "blue"), ("blue", "red")] {
        let to = format!("--server {} --token-file {own}", server.grpc);
        let token = fs::read_to_string(place.log().with_file_name(own)).expect("a token");
        let bearer = format!("Authorization: Bearer {}", token.trim());
        let http =
            |request: &str, body, status| call(server.http, request, &[&bearer], body, status);
        place.run_with(&format!("--log {own} append {to}"), b"ours").success();
        assert_eq!(place.run(&format!("--log {own} read --cursor c {to}")).success(), "ours\n");
        let listed = place.run(&format!("logs list {to}")).success()
            + http("GET /v1/logs", "", 200).to_string().as_str();
        assert!(listed.matches(own).count() >= 2 && !listed.contains(other), "{listed}");
        // A log that doesn't exist looks the same.
        for log in [other, "@default", "absent"] {
            for words in
                ["append", "read", "info", "cursors list", "cursors set c 0", "cursors delete c"]
            {
                assert_fails(
                    place.run_with(&format!("--log {log} {words} {to}"), b"x"),
                    1,
                    "permission",
                );
            }
            for path in ["", "/records", "/records/0", "/cursors", "/cursors/c"] {
                http(&format!("GET /v1/logs/{log}{path}"), "", 403);
            }
            http(&format!("POST /v1/logs/{log}/records"), "x", 403);
            http(&format!("PUT /v1/logs/{log}/cursors/c"), r#"{"offset":0}"#, 403);
            http(&format!("DELETE /v1/logs/{log}/cursors/c"), "", 403);
        }
        for words in [
            format!("logs delete {own} --yes"),
            format!("--log {own} cursors set c 0 --hold"),
            format!("--log {own} truncate --before 0"),
        ] {
            assert_fails(place.run(&format!("{words} {to}")), 1, "permission");
        }
        for method in ["PUT", "PATCH", "DELETE"] {
            http(&format!("{method} /v1/logs/{own}"), "{}", 403);
        }
        http(&format!("POST /v1/logs/{own}/truncate"), r#"{"before":1}"#, 403);
    }
}

#[test]
fn retention_empties_a_quiet_log_once_no_cursor_holds_it() {
    let place = Place::new();
    for log in ["held", "quiet"] {
        place.run(&format!("logs create {log} --retain-age 1s")).success();
        place.run_with(&format!("--log {log} append"), b"a\nb\n").success();
    }
    place.run("--log held cursors set c 0 --hold").success();
    let server = place.serve();
    let lowest = |log| {
        call(server.http, &format!("GET /v1/logs/{log}"), &[], "", 200)["lowest_offset"].clone()
    };
    let wait_until_empty = |log| {
        poll_until(&format!("{log} is empty"), Duration::from_millis(20), || lowest(log) == 2);
    };
    wait_until_empty("quiet");
    call(server.http, "POST /v1/logs/held/truncate", &[], r#"{"before":2}"#, 200);
    assert_eq!(lowest("held"), 0, "HOLD is ignored");
    call(server.http, "PUT /v1/logs/held/cursors/c", &[], r#"{"offset":2}"#, 200);
    wait_until_empty("held");
    assert_eq!(call(server.http, "POST /v1/logs/quiet/records", &[], "c", 201)["first_offset"], 2);
}

#[test]
fn a_poller_notices_a_restored_or_recreated_log() {
    let place = golden();
    let server = place.serve();
    let get = |query: &str, status| {
        call(server.http, &format!("GET /v1/logs/orders/records?{query}"), &[], "", status)
    };
    assert_eq!(get("offset=1&previous=069e81bf26c1b626", 200)["records"][0]["text"], "b");
    for query in [
        "offset=2&previous=069e81bf26c1b626",
        "offset=9&previous=069e81bf26c1b626",
        "log_id=0000000000000001",
    ] {
        assert_eq!(get(query, 409)["code"], "log_replaced");
    }
}
