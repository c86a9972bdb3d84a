//! Directories without a log, links that lead nowhere, and directories that hold another log than before.

use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::symlink;

use rustix::process::Signal;

use crate::cli::support::{Place, RunOutput};

/// Commands that need an existing log.
const ON_A_LOG: [&str; 7] = [
    "read",
    "info",
    "verify",
    "dump-index",
    "repair",
    "truncate --before 0",
    "truncate --before 0 --dry-run",
];

#[track_caller]
fn assert_said(said: &RunOutput, exit: i32, words: &[&str]) {
    assert_eq!(said.exit, Some(exit), "{}{}", said.stdout, said.stderr);
    for word in words {
        assert!(said.stderr.contains(word), "no {word:?} in: {}", said.stderr);
    }
}

/// Appends lines to a log in the directory `name`, next to the test's own log.
fn append_to(place: &Place, name: &str, lines: &str) {
    let dir = place.log().with_file_name(name);
    let mut command = place.bare_command(["append", "--quiet", "--dir"]);
    let appended = assert_cmd::Command::from_std({
        command.arg(dir);
        command
    })
    .write_stdin(lines)
    .output();
    assert!(appended.expect("proglog runs").status.success());
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_directory_without_a_log_is_said_to_be_none() {
    let place = Place::new();
    fs::create_dir_all(place.log().join("lost+found")).expect("a directory");
    for words in ON_A_LOG {
        assert_said(&place.run(words), 1, &["is empty: there is no log in it", "mounted"]);
    }
    fs::write(place.log().join("notes.txt"), "").expect("a file");
    for words in ON_A_LOG {
        assert_said(&place.run(words), 1, &["holds no log, but 1 other file"]);
    }
    assert_said(&place.run("read --follow"), 1, &["holds no log"]);
    append_to(&place, "log/data", "one\n");
    for words in ON_A_LOG {
        assert_said(&place.run(words), 1, &["holds no log, but", "/log/data does", "--dir"]);
    }
    append_to(&place, "log/more", "one\n");
    assert_said(&place.run("read"), 1, &["but 2 directories in it do", "/log/data"]);
    assert!(!place.log().join("0.store").exists(), "looking made a log");
}

#[test]
fn a_file_of_a_log_leads_to_its_directory() {
    let place = Place::new();
    append_to(&place, "log", "one\n");
    let said = place.run_bare("--dir log/0.store read");
    assert_said(&said, 1, &["is a file", "name the directory that it is in: --dir log\n"]);
}

#[test]
fn an_empty_directory_is_followed_until_a_log_is_started() {
    let place = Place::new();
    fs::create_dir(place.log()).expect("a directory");
    let mut tailer = place.start("read --follow -n 1");
    let mut notes = BufReader::new(tailer.stderr.take().expect("a pipe"));
    let mut note = String::new();
    notes.read_line(&mut note).expect("text");
    assert!(note.contains("waiting for a log to be started"), "{note}");
    append_to(&place, "log", "one\n");
    let said = RunOutput::of(tailer.wait_with_output().expect("it ends"));
    assert_eq!((said.exit, &*said.stdout), (Some(0), "one\n"));
}

#[test]
fn a_link_to_nowhere_is_named() {
    let place = Place::new();
    symlink("volume", place.log()).expect("a link");
    for words in ["append", "serve --http-addr 127.0.0.1:0 --grpc-addr 127.0.0.1:0", "read"] {
        assert_said(&place.run(words), 1, &["is a link to", "/volume, which doesn't exist"]);
    }
    fs::create_dir(place.log().with_file_name("volume")).expect("a directory");
    assert_eq!(place.run_with("append", b"one\n").exit, Some(0));
}

fn lines(reader: &mut impl BufRead, n_lines: usize) -> String {
    let mut lines = String::new();
    for _ in 0..n_lines {
        reader.read_line(&mut lines).expect("text");
    }
    lines
}

#[test]
fn following_ends_when_another_log_is_there() {
    let place = Place::new();
    append_to(&place, "a", "1\n2\n3\n");
    append_to(&place, "b", "101\n102\n103\n104\n105\n");
    symlink("a", place.log()).expect("a link");
    let mut tailer = place.start("read --follow");
    let mut records = BufReader::new(tailer.stdout.take().expect("a pipe"));
    assert_eq!(lines(&mut records, 3), "1\n2\n3\n");
    // Renaming replaces the link in one step, so that there is always a directory.
    symlink("b", place.log().with_file_name("new")).expect("another link");
    fs::rename(place.log().with_file_name("new"), place.log()).expect("renamed");
    let said = RunOutput::of(tailer.wait_with_output().expect("it ends"));
    assert_said(&said, 4, &["holds another log by now", "record 2 is not the one", "hint: "]);
    assert_eq!(lines(&mut records, 1), "", "it went on in the middle");
}

#[test]
fn following_ends_when_the_directory_is_removed() {
    let place = Place::new();
    append_to(&place, "log", "1\n");
    let mut tailer = place.start("read --follow");
    let mut records = BufReader::new(tailer.stdout.take().expect("a pipe"));
    assert_eq!(lines(&mut records, 1), "1\n");
    fs::rename(place.log(), place.log().with_file_name("away")).expect("renamed");
    let said = RunOutput::of(tailer.wait_with_output().expect("it ends"));
    assert_said(&said, 4, &["was removed while it was followed"]);
}

#[test]
fn following_a_server_ends_when_it_comes_back_with_another_log() {
    let served = Place::new();
    let elsewhere = Place::new();
    append_to(&served, "log", "1\n2\n3\n");
    append_to(&served, "other", "101\n102\n103\n104\n105\n");
    let serving = served.serve_with("--grpc-addr 127.0.44.7:0");
    let address = serving.grpc.to_string();
    let words = ["read", "--follow", "--server", &address];
    let mut tailer = elsewhere.bare_command(words).spawn().expect("it starts");
    let mut records = BufReader::new(tailer.stdout.take().expect("a pipe"));
    assert_eq!(lines(&mut records, 3), "1\n2\n3\n");
    serving.stop(Signal::TERM);
    fs::remove_dir_all(served.log()).expect("removed");
    fs::rename(served.log().with_file_name("other"), served.log()).expect("in its place");
    let _serving = served.serve_with(&format!("--grpc-addr {address}"));
    let said = RunOutput::of(tailer.wait_with_output().expect("it ends"));
    assert_said(&said, 4, &["has another log by now", "record 2 is not the one"]);
    assert_eq!(lines(&mut records, 1), "", "it went on in the middle");
}

#[test]
fn truncating_the_log_of_a_server_says_how_the_server_does_it() {
    let place = Place::new();
    append_to(&place, "log", "1\n2\n3\n");
    let serving = place.serve();
    let said = place.run("truncate --before @-0s");
    let advice = "truncate --before 3 --server HOST:PORT";
    assert_said(&said, 6, &[advice]);
    let out_of_range = place.run("truncate --before 4");
    assert_said(&out_of_range, 4, &["out of range"]);
    let removed = place.run(&advice.replace("HOST:PORT", &serving.grpc.to_string())).success();
    assert_eq!(
        removed,
        format!("removed 3 records; the log starts at offset 3 (server {})\n", serving.grpc)
    );
}
