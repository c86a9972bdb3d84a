//! Each kind of loss, in each kind of directory, meets each command. `PROGLOG_BIN` may name another program than the
//! one under test, such as a release: the failures then show its tables.

use std::env;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use rustix::process::Signal;
use tempfile::TempDir;

use super::support::dir_of;
use crate::cli::support::RunOutput;
use crate::serving::Serving;

/// The segments that a log loses, of 0, 2 and 4: none, its start, its middle, its end, and everything.
const LOSSES: [&[u64]; 5] = [&[], &[0], &[2], &[4], &[0, 2, 4]];

/// Each command with its exit code for each loss. A `d` says that it exits with 0, but calls the log damaged.
const CHECKS: [(&str, &str); 10] = [
    ("verify LOG", "0 3 3 3 3"),
    ("info LOG", "0 d d d d"),
    ("logs list", "0 d d d d"),
    ("dump-index --check LOG", "0 3 3 3 3"),
    ("read LOG", "0 0 3 3 3"),
    ("read --grep absent LOG", "0 1 3 3 3"),
    ("repair --yes LOG", "0 3 3 3 3"),
    ("repair --yes --accept-loss LOG", "0 0 0 0 0"),
    ("backup new", "0 3 3 3 3"),
    ("-d new restore trial", "0 3 3 3 3"),
];

/// The rows for the writers, which a copy doesn't have.
const WRITERS: [(&str, &str); 3] = [
    ("append LOG", "0 0 3 3 0"),
    ("append --rotate LOG", "0 0 0 0 0"),
    ("append --server ADDR LOG", "0 0 3 3 3"),
];

const PROMOTION: (&str, &str) = ("promote --yes", "0 3 3 3 3");

/// A place with the directory `whole`, of which each command gets a copy, `trial`.
struct Scene {
    place: TempDir,
    log: &'static str,
}

impl Scene {
    fn new(log: &'static str) -> Scene {
        Scene { place: tempfile::tempdir().expect("a directory"), log }
    }

    fn command(&self, dir: &str, words: &str) -> Command {
        let program = env::var_os("PROGLOG_BIN").unwrap_or(env!("CARGO_BIN_EXE_proglog").into());
        let mut command = Command::new(program);
        if !words.contains("--server") && !words.starts_with("-d") {
            command.args(["-d", dir]);
        }
        command.args(words.replace("LOG", &format!("--log {}", self.log)).split(' '));
        command.current_dir(self.place.path());
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    /// Runs a command whose input has records of which two fill a segment.
    fn run(&self, dir: &str, words: &str, n_records: usize) -> RunOutput {
        let mut command = assert_cmd::Command::from_std(self.command(dir, words));
        command.write_stdin(format!("{:400}\n", "x").repeat(n_records));
        RunOutput::of(command.output().expect("proglog runs"))
    }

    fn serve(&self, dir: &str) -> Serving {
        let flags = "--segment-bytes 1KiB --http-addr 127.0.0.1:0 --grpc-addr 127.0.0.1:0";
        Serving::start(&mut self.command(dir, &format!("serve {flags}")))
    }

    fn appended(self, dir: &str) -> Scene {
        self.run(dir, "append --batch-records 1 --segment-bytes 1KiB LOG", 6).success();
        self
    }

    fn served(self, end: Signal) -> Scene {
        let server = self.serve("whole");
        self.run("", &format!("append --batch-records 1 --server {} LOG", server.grpc), 6)
            .success();
        server.stop(end);
        // This only recovers from the kill.
        self.run("whole", "repair --yes LOG", 0).success();
        self
    }

    fn segments_in(&self, dir: &str) -> PathBuf {
        dir_of(&self.place.path().join(dir), self.log)
    }

    /// Makes `trial` a copy of `whole` without these segments.
    fn lose(&self, bases: &[u64]) {
        let path = |name| self.place.path().join(name);
        for leftover in ["trial", "trial.quarantine", "new"] {
            let _ = fs::remove_dir_all(path(leftover));
        }
        copy_dir(&path("whole"), &path("trial"));
        for name in bases.iter().flat_map(|base| [format!("{base}.store"), format!("{base}.index")])
        {
            fs::remove_file(self.segments_in("trial").join(name)).expect("removed");
        }
    }

    fn outcome(&self, words: &str, bases: &[u64]) -> String {
        self.lose(bases);
        let server = words.contains("ADDR").then(|| self.serve("trial"));
        let address = server.as_ref().map(|server| server.grpc.to_string()).unwrap_or_default();
        let said = self.run("trial", &words.replace("ADDR", &address), 1);
        let is_list =
            words.starts_with("info") || words.contains(" list") || words.contains("describe");
        let text = said.stdout + said.stderr.as_str();
        match said.exit {
            Some(0) if is_list && (text.contains("damaged") || text.contains("missing")) => {
                "d".to_owned()
            }
            exit => exit.unwrap_or(-1).to_string(),
        }
    }

    fn assert_table(&self, rows: &[(&str, &str)]) {
        let mut differences = String::new();
        for (words, expected) in rows {
            let found = LOSSES.map(|bases| self.outcome(words, bases)).join(" ");
            if found != *expected {
                differences += &format!("{words:32} {found}, but expected {expected}\n");
            }
        }
        assert!(differences.is_empty(), "none, start, middle, end, everything:\n{differences}");
    }
}

fn copy_dir(from: &Path, to: &Path) {
    fs::create_dir(to).expect("created");
    for entry in from.read_dir().expect("a directory").flatten() {
        let target = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy_dir(&entry.path(), &target);
        } else {
            fs::copy(entry.path(), target).expect("copied");
        }
    }
}

#[test]
fn the_losses_of_a_plain_append() {
    Scene::new("@default").appended("whole").assert_table(&[&CHECKS[..], &WRITERS].concat());
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn the_losses_of_a_stopped_server() {
    Scene::new("@default").served(Signal::TERM).assert_table(&[&CHECKS[..], &WRITERS].concat());
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn the_losses_of_a_killed_server() {
    Scene::new("@default").served(Signal::KILL).assert_table(&[&CHECKS[..], &WRITERS].concat());
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn the_losses_of_a_topic() {
    let scene = Scene::new("orders");
    scene.run("whole", "topics create orders --segment-bytes 1KiB", 0).success();
    let mut rows = [&CHECKS[..], &WRITERS].concat();
    // Without a segment, a named log has no state to show.
    rows[1].1 = "0 d d d 3";
    rows.extend([
        ("topics describe orders", "0 d d d d"),
        ("topics describe orders --server ADDR", "0 d d d d"),
        ("logs list --server ADDR", "0 d d d d"),
    ]);
    scene.appended("whole").assert_table(&rows);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn the_losses_of_a_backup() {
    let scene = Scene::new("@default").appended("source");
    scene.run("source", "backup whole", 0).success();
    scene.assert_table(&[&CHECKS[..], &[PROMOTION]].concat());
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn the_losses_of_a_restored_copy() {
    let scene = Scene::new("@default").appended("source");
    scene.run("source", "backup backup", 0).success();
    scene.run("whole", "restore backup", 0).success();
    scene.assert_table(&[&CHECKS[..], &[PROMOTION]].concat());
}

#[test]
fn append_continues_after_all_lost_segments_and_keeps_the_finding() {
    for (end, next) in [(Signal::TERM, 6), (Signal::KILL, 10_000_004)] {
        let scene = Scene::new("@default").served(end);
        scene.lose(&[0, 2, 4]);
        let said = scene.run("trial", "append --print-offsets", 1);
        for advice in ["--retain-age", "To start anew"] {
            assert!(said.stderr.contains(advice), "{}", said.stderr);
        }
        assert_eq!(said.success(), format!("{next}\n"));
        assert_eq!(scene.run("trial", "verify", 0).exit, Some(3));

        scene.run("trial", &format!("truncate --before {next}"), 0).success();
        scene.run("trial", "verify", 0).success();
    }
}

#[test]
fn append_fails_if_its_store_is_deleted_and_the_next_one_continues() {
    // An append without a sync is acknowledged, and only the close fails.
    for (fsync, acknowledged, next) in [("always", "", "1\n"), ("never", "1\n", "2\n")] {
        let scene = Scene::new("@default");
        let words = format!("append --print-offsets --fsync {fsync}");
        let mut pipe = scene.command("whole", &words).spawn().expect("proglog starts");
        let mut input = pipe.stdin.take().expect("its input");
        let mut output = BufReader::new(pipe.stdout.take().expect("its output"));
        writeln!(input, "early").expect("written");
        output.read_line(&mut String::new()).expect("an offset");

        for name in ["0.store", "0.index"] {
            fs::remove_file(scene.segments_in("whole").join(name)).expect("removed");
        }
        writeln!(input, "late").expect("written");
        drop(input);
        assert_eq!(std::io::read_to_string(output).expect("text"), acknowledged);
        let said = RunOutput::of(pipe.wait_with_output().expect("its end"));
        assert_eq!(said.exit, Some(1), "{}", said.stderr);
        assert!(said.stderr.contains("0.store was deleted or replaced"), "{}", said.stderr);
        assert_eq!(scene.run("whole", "append --print-offsets", 1).success(), next);
    }
}

#[test]
fn a_default_log_without_segments_is_missing_for_a_backup_until_a_truncation_accepts_that() {
    let scene = Scene::new("@default").appended("whole");
    scene.lose(&[0, 2, 4]);
    let said = scene.run("trial", "backup new", 0);
    assert!(said.stderr.contains("the segments of the default log are missing"), "{}", said.stderr);

    scene.run("trial", "truncate --before end", 0).success();
    scene.run("trial", "verify", 0).success();
    assert_eq!(scene.run("trial", "append --print-offsets", 1).success(), "6\n");
}

#[test]
fn append_leaves_a_gap_after_a_kill_and_the_loss_of_all_segments() {
    let scene = Scene::new("@default").served(Signal::KILL);
    scene.lose(&[0, 2, 4]);
    scene.run("trial", "append", 1).success();

    // A reader that had all six records continues with the new one.
    assert_eq!(scene.run("trial", "read --offset 6", 0).success().lines().count(), 1);
    let found = scene.run("trial", "verify", 0).stdout;
    assert!(found.contains("not including, 5 are missing"), "{found}");
}

#[test]
fn a_server_shows_a_start_that_is_lost_while_it_runs_but_no_truncation() {
    let scene = Scene::new("orders");
    scene.run("whole", "topics create orders --segment-bytes 1KiB", 0).success();
    let scene = scene.appended("whole");
    let folder = scene.segments_in("whole");
    let server = scene.serve("whole");
    let run = |words: &str| scene.run("", &format!("{words} --server {}", server.grpc), 0);
    let reports = || {
        ["topics describe orders", "logs list"].map(|words| {
            let said = run(words);
            (said.stdout + said.stderr.as_str()).contains("oldest segments are missing")
        })
    };

    run("truncate --before 2 LOG").success();
    assert_eq!(reports(), [false, false]);
    for name in ["2.store", "2.index"] {
        fs::remove_file(folder.join(name)).expect("removed");
    }
    assert_eq!(reports(), [true, true]);
}

#[test]
fn append_leaves_nothing_in_a_directory_that_has_taken_the_place_of_its_own() {
    let scene = Scene::new("@default");
    let mut pipe = scene.command("whole", "append --print-offsets").spawn().expect("it starts");
    let mut input = pipe.stdin.take().expect("its input");
    let mut output = BufReader::new(pipe.stdout.take().expect("its output"));
    writeln!(input, "early").expect("written");
    output.read_line(&mut String::new()).expect("an offset");

    let dir = scene.place.path().join("whole");
    fs::rename(&dir, scene.place.path().join("old")).expect("renamed");
    fs::create_dir(&dir).expect("created");
    drop(input);
    pipe.wait().expect("its end");
    assert_eq!(dir.read_dir().expect("a directory").count(), 0);
}
