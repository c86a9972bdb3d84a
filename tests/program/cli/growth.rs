//! A command grows no faster than its job: with many partitions, many inputs, or a long list in its configuration.

use std::fs;
use std::process::Command;

use crate::cli::logs::assert_fails;
use crate::cli::support::{Place, RunOutput};

/// Commands that leave the topic `t` as it is, so that they also work on the directory of a stopped node.
const READERS: [&str; 11] = [
    "read --topic t",
    "read --topic t --grep v",
    "dump-index --topic t --check",
    "info --topic t",
    "verify",
    "topics list",
    "topics describe t",
    "logs list",
    "backup copy-$$",
    "truncate --topic t --before end --dry-run",
    "read",
];

/// Runs a script in the test's directory, with the program as `$0`.
fn run_script(place: &Place, script: &str) -> RunOutput {
    let mut shell = Command::new("sh");
    shell.args(["-c", script, env!("CARGO_BIN_EXE_proglog")]);
    RunOutput::of(shell.current_dir(place.log().with_file_name("")).output().expect("sh runs"))
}

/// The bytes that a command reads and writes. Unlike its time, they don't depend on the machine's load. A command that
/// handles the whole catalog for each partition shows in them.
fn bytes_moved(place: &Place, words: &str) -> u64 {
    // The shell's counters include those of its children.
    let script =
        format!(r#"PROGLOG_DIR=log "$0" {words} </dev/null >/dev/null && cat /proc/$$/io"#);
    let counters = run_script(place, &script).success();
    let of_files = counters.lines().filter_map(|line| line.split_once("char: "));
    of_files.map(|(_, number)| number.parse::<u64>().expect("a number")).sum()
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn ten_times_the_partitions_take_about_ten_times_the_work() {
    let places = [20, 200].map(|n_partitions| {
        let place = Place::new();
        place.run(&format!("topics create t --partitions {n_partitions}")).success();
        let lines = String::from_iter((0..10 * n_partitions).map(|key| format!("{key}:v\n")));
        place.write("lines", &lines, 0o600);
        place
    });
    let writers = [
        "append --topic t -K : lines",
        "groups reset g --topic t --to start --yes",
        "groups describe g",
        "read --topic t --group g",
        "topics set t --retain-age 7d",
        "truncate --topic t --before end",
        "append --topic t -K : lines",
        "pack --compress",
        "repair",
        "topics create other",
        "append --topic other lines",
        "backup backup",
        "--dir restored restore backup",
        "--dir restored topics delete t --yes",
        "--dir restored backup backup --prune",
    ];
    let recover = "cluster recover --yes --accept-loss";
    let on_node = ["cluster init --node-name a"].into_iter().chain(READERS).chain([recover]);
    let mut too_fast = Vec::new();
    for words in writers.into_iter().chain(READERS).chain(on_node) {
        let [few, many] = places.each_ref().map(|place| bytes_moved(place, words));
        if many > 13 * few {
            too_fast.push(format!("{words}: {few} bytes, and then {many}"));
        }
    }
    assert!(too_fast.is_empty(), "{too_fast:#?}");
}

#[test]
fn many_tiny_inputs_take_little_memory() {
    let place = Place::new();
    let folder = place.log().with_file_name("events");
    fs::create_dir(&folder).expect("created");
    for number in 0..12_000 {
        fs::write(folder.join(number.to_string()), "event\n").expect("written");
    }
    // With --linger, all records wait in one batch, however fast the disk is.
    let script = r#"ulimit -c 0; ulimit -v 2000000; "$0" --dir log append --linger 1m events/*"#;
    run_script(&place, script).success();
    assert_eq!(place.run("read").success().lines().count(), 12_000);
}

#[test]
fn a_list_in_the_configuration_has_at_most_a_thousand_values() {
    let place = Place::new();
    let check = |n_names: usize| {
        let names = Vec::from_iter((0..n_names).map(|number| format!("\"host-{number}\"")));
        place.write("many.toml", &format!("[serve]\nhttp-name = [{}]\n", names.join(",")), 0o600);
        place.run("--config many.toml serve --check-config")
    };
    assert!(check(1000).success().contains("host-999"));
    for n_names in [1001, 40_000] {
        assert_fails(check(n_names), 2, "line 2: bad value for `serve.http-name`: it has");
    }
}
