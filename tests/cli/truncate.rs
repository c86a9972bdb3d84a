//! `truncate --server`. `truncate.trycmd` has the cases for a directory.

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
            assert_eq!(run(words).success().trim_end(), printed, "{words}");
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
            serde_json::json!({"dry_run": false, "records": 2, "lowest_offset": 6})
        );
    }
}

/// Version 0.1.1 ignored the variable, so scripts that have it set mean their directory.
#[test]
fn a_server_in_the_environment_does_not_displace_a_directory() {
    let served = place_with_orders();
    let serving = served.serve();
    let truncate = |place: &Place| {
        let mut command = place.bare_command("--log orders truncate --before 2".split(' '));
        command.env("PROGLOG_DIR", place.log()).env("PROGLOG_SERVER", serving.grpc.to_string());
        RunOutput::of(command.output().expect("proglog runs")).success()
    };
    assert!(truncate(&place_with_orders()).starts_with("removed 1 segment, 2 records"));
    assert_eq!(truncate(&Place::new()), "removed 2 records; the log starts at offset 2\n");
}
