//! `truncate --server`, and where removals act. `truncate.trycmd` has the cases for a directory.

use crate::cli::logs::{assert_fails, in_both_modes};
use crate::cli::support::{Place, RunOutput};

/// A directory whose log `orders` has three segments of two records.
fn place_with_orders() -> Place {
    let place = Place::new();
    place.run("logs create orders --segment-bytes 1KiB").success();
    for _ in 0..3 {
        place
            .run_with("--log orders append", format!("{:0400}\n", 0).repeat(2).as_bytes())
            .success();
    }
    place
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_server_and_a_node_remove_whole_segments_that_no_cursor_holds() {
    for is_node in [false, true] {
        let place = place_with_orders();
        place.run("--log orders cursors set mailer 4 --hold").success();
        if is_node {
            place.run("cluster init --node-name a").success();
        }
        let serving = place.serve_with(if is_node { "--peer-addr 127.0.0.1:0" } else { "" });
        let run =
            |words: &str| place.run(&format!("--log orders {words} --server {}", serving.grpc));
        for (words, printed) in [
            (
                "truncate --before 3 --dry-run",
                "would remove up to 3 records: the whole segments before offset 3",
            ),
            ("truncate --before @-1h", "removed 0 records; the log starts at offset 0"),
            ("truncate --before 3", "removed 2 records; the log starts at offset 2"),
            ("truncate --before @-0s", "removed 2 records; the log starts at offset 4"),
        ] {
            assert_eq!(
                run(words).success(),
                format!("{printed} (server {})\n", serving.grpc),
                "{words}"
            );
        }
        run("cursors delete mailer").success();
        for (words, exit) in
            [("--before 7", 4), ("--before 7 --dry-run", 4), ("--before 6 --hold-bytes 1", 2)]
        {
            assert_eq!(run(&format!("truncate {words}")).exit, Some(exit), "{words}");
        }
        let removed = run("truncate --before 6 --output json").success();
        let removed: serde_json::Value = serde_json::from_str(&removed).expect("JSON");
        assert_eq!(
            removed,
            serde_json::json!({"dry_run": false, "records": 2, "lowest_offset": 6, "server": serving.grpc.to_string()})
        );
    }
}

#[test]
fn a_server_in_the_environment_counts_only_without_a_directory() {
    let served = place_with_orders();
    let serving = served.serve();
    let truncate = |place: &Place| {
        let mut command = place.bare_command("--log orders truncate --before 2".split(' '));
        command.env("PROGLOG_DIR", place.log()).env("PROGLOG_SERVER", serving.grpc.to_string());
        RunOutput::of(command.output().expect("proglog runs"))
    };
    assert_fails(truncate(&place_with_orders()), 2, "add `--dir ");
    let said = truncate(&Place::new()).success();
    assert!(said.ends_with(&format!("offset 2 (server {})\n", serving.grpc)), "{said}");
}

#[test]
fn a_topic_is_not_truncated_in_the_default_directory_while_a_server_is_set() {
    let place = place_with_orders();
    place.run("backup proglog-data").success();
    let serving = place.serve();
    let server = serving.grpc.to_string();
    place.write("server.toml", &format!("[truncate]\nserver = \"{server}\"\n"), 0o600);
    place.write("dir.toml", "dir = \"./proglog-data\"\n", 0o600);
    let words = "truncate --topic orders --before end";
    let truncate = |flags: &str| {
        let mut command = place.bare_command(format!("{words} {flags}").split_whitespace());
        RunOutput::of(command.env("PROGLOG_SERVER", &server).output().expect("proglog runs"))
    };
    let hint = format!("add `--dir ./proglog-data` for that directory; add `--server {server}`");
    assert_fails(truncate(""), 2, &hint);
    assert_fails(truncate("--hold-bytes 1"), 2, &hint);
    assert_fails(truncate("--config dir.toml"), 2, &hint);
    assert_fails(place.run_bare(&format!("{words} --config server.toml")), 2, &hint);
    for (flags, meant) in [
        ("--dir ./proglog-data", "directory ./proglog-data"),
        (&*format!("--server {server}"), &*format!("server {server}")),
    ] {
        let said = truncate(flags).success();
        assert!(said.contains(" 6 records ") && said.contains(meant), "{said}");
    }
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn each_removal_says_where_it_has_acted() {
    in_both_modes(|place, to| {
        let run = |words: &str| place.run(&format!("{words}{to}"));
        let dir = place.log().display().to_string();
        let meant = to.strip_prefix(" --server ").unwrap_or(&dir);
        for output in ["text", "json"] {
            run("topics create t --partitions 2").success();
            run("--log t~0 cursors set c start").success();
            for words in [
                "truncate --topic t --before end",
                "--log t~0 cursors delete c",
                "groups reset g --topic t --to end --yes",
                "groups delete g --yes",
                "logs delete t~1 --yes",
                "topics delete t --yes",
            ] {
                let ran = run(&format!("{words} --output {output}"));
                let said = if words.contains("reset") && output == "text" {
                    ran.stderr
                } else {
                    ran.success()
                };
                assert!(said.contains(meant), "{words}: {said}");
            }
        }
    });
}

#[test]
fn a_truncation_beyond_the_limit_of_a_hold_warns() {
    let place = place_with_orders();
    place.run("--log orders cursors set mailer 2 --hold").success();
    for (limit, warns) in [("1MiB", false), ("1KiB", true)] {
        let ran = place.run(&format!("truncate --topic orders --before end --hold-bytes {limit}"));
        assert_eq!(ran.stderr.contains("hasn't read"), warns, "{}", ran.stderr);
    }
}
