//! `topics restore --from s3://`: which states it takes, and that it leaves no files.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};

use super::support::{Server, assert_fails, exit, lines, printed};
use crate::broker::support::until;
use crate::cli::support::RunOutput;
use crate::s3::Fault;

fn undo_command(server: &Server, words: &str) -> Command {
    fs::create_dir_all(server.path("tmp")).expect("a folder");
    let address = &server.servers.grpc[0];
    let mut command =
        server.command(&format!("topics restore {words} --from {} --server {address}", server.url));
    command.env("TMPDIR", server.path("tmp"));
    command
}

fn leftovers(server: &Server) -> Vec<PathBuf> {
    let entries = fs::read_dir(server.path("tmp")).expect("a folder");
    entries.map(|entry| entry.expect("an entry").path()).collect()
}

#[track_caller]
fn undo(server: &Server, words: &str) -> RunOutput {
    let run = RunOutput::of(undo_command(server, words).output().expect("proglog runs"));
    assert_eq!(leftovers(server), [] as [PathBuf; 0], "{}", run.stderr);
    run
}

/// Uploads all records, and returns the time of that state.
fn save(server: &Server) -> String {
    server.flush();
    let verified = printed(server.run(&format!("bucket verify {} --output json", server.url)));
    verified["time"].as_str().expect("a time").to_owned()
}

fn read(server: &Server) -> String {
    server.on_server("read --topic t").success()
}

/// A server whose topic has lost the records 0 to 9, and has 10 to 14. Also returns the times before and after that.
fn emptied() -> (Server, String, String) {
    let server = Server::start();
    server.on_server("topics create other").success();
    server.append(0..10);
    let before = save(&server);
    server.on_server("truncate --topic t --before end").success();
    server.append(10..15);
    let after = save(&server);
    (server, before, after)
}

#[test]
fn one_command_undoes_a_mistake_and_only_reads_the_bucket() {
    let (server, before, _) = emptied();
    let words = format!("t --replace --at {before}");
    let n_requests = server.s3.requests().len();
    let checked = undo(&server, &format!("{words} --dry-run --output json"));
    assert_eq!(printed(checked)["state_time"], before);
    let methods = server.s3.requests().split_off(n_requests);
    assert!(methods.iter().all(|(method, _)| method == "GET"), "{methods:?}");
    assert_eq!(read(&server), lines(10..15));

    let run = undo(&server, &words);
    assert!(
        run.stderr.contains("bucket flush") && run.stderr.contains("/tmp/proglog-download-"),
        "{}",
        run.stderr
    );
    assert!(run.success().contains(&before));
    save(&server);
    let again = undo(&server, &words).success();
    assert!(again.contains("nothing to restore") && again.contains(&before), "{again}");
    assert_eq!(read(&server), lines(0..15));
}

#[test]
fn the_time_has_to_be_absolute_and_before_the_mistake() {
    let (server, before, after) = emptied();
    let listed = format!("--at {before}");
    for words in ["t --replace", "t --replace --at -1s", "t --replace --at today"] {
        assert_fails(undo(&server, words), exit::USAGE, &listed);
    }
    assert_fails(
        undo(&server, "t --replace --at 2020-01-01T00:00:00Z"),
        exit::PRECONDITION,
        &listed,
    );
    let late = assert_fails(
        undo(&server, &format!("t other --replace --at {after}")),
        exit::PRECONDITION,
        &listed,
    );
    assert!(!late.contains(&format!("--at {after}")), "{late}");
    assert_fails(
        undo(&server, &format!("t missing --replace --at {after}")),
        exit::PRECONDITION,
        "has no topic missing",
    );

    let run = undo(&server, &format!("t other --replace --at {before}"));
    assert!(run.stderr.contains("no record that is missing in topic other"), "{}", run.stderr);
    run.success();
    assert_eq!(read(&server), lines(0..15));
}

#[test]
fn a_state_from_before_the_topic_existed_points_to_later_ones() {
    let (server, before, after) = emptied();
    server.on_server("topics create young").success();
    let newest = save(&server);
    let early = undo(&server, &format!("young --replace --at {after}"));
    let said = assert_fails(early, exit::PRECONDITION, &format!("the newest state of {newest}"));
    assert!(said.contains(&format!("--at {before}")), "{said}");

    let missing = undo(&server, &format!("missing --replace --at {newest}"));
    let said = assert_fails(missing, exit::PRECONDITION, "has no topic missing");
    assert!(!said.contains("a later time"), "{said}");
}

#[test]
fn records_that_have_expired_since_do_not_make_a_state_early_enough() {
    let server = Server::start_with(&[]);
    server.on_server("topics create t").success();
    server.append(0..10);
    let time = save(&server);
    server.on_server("topics set t --retain-age 1h --yes").success();
    until("the records have expired", || {
        // A read fails if retention overtakes it.
        let read = server.on_server("read --topic t");
        (read.exit == Some(0) && read.stdout.is_empty()).then_some(())
    });
    let words = format!("t --replace --at {time}");
    for flags in ["", " --accept-loss"] {
        assert_fails(
            undo(&server, &format!("{words}{flags}")),
            exit::PRECONDITION,
            "correct it with `topics set`",
        );
    }
    server.on_server("topics set t --retain-age 1d").success();
    undo(&server, &words).success();
    assert_eq!(read(&server), lines(0..10));
}

#[test]
fn a_deleted_topic_comes_from_its_last_state_unless_the_loss_is_accepted() {
    let server = Server::start();
    server.on_server("topics create other").success();
    server.append(0..5);
    let early = save(&server);
    // A deletion makes the bucket keep the state before it.
    server.on_server("topics delete other --yes").success();
    server.append(5..10);
    let last = save(&server);
    server.on_server("topics delete t --yes").success();
    server.flush();

    let later = format!("give --at {last}");
    assert_fails(undo(&server, &format!("t --at {early}")), exit::PRECONDITION, &later);
    undo(&server, &format!("t --at {early} --as old")).success();
    server.on_server("topics create t").success();
    assert_fails(undo(&server, &format!("t --replace --at {early}")), exit::PRECONDITION, &later);
    let accepted = undo(&server, &format!("t --replace --at {early} --accept-loss --dry-run"));
    assert!(accepted.stderr.contains(&last), "{}", accepted.stderr);
    accepted.success();
    undo(&server, &format!("t --replace --at {last}")).success();
    assert_eq!(read(&server), lines(0..10));
}

#[test]
fn a_state_is_too_early_if_the_topic_was_restored_and_deleted_again() {
    let server = Server::start();
    server.append(0..5);
    let first = save(&server);
    server.on_server("topics delete t --yes").success();
    server.flush();
    undo(&server, &format!("t --at {first} --skip-offsets 0")).success();
    server.append(5..10);
    let second = save(&server);
    server.on_server("topics delete t --yes").success();
    server.flush();

    let later = format!("give --at {second}");
    assert_fails(undo(&server, &format!("t --at {first}")), exit::PRECONDITION, &later);
    // The topic that has the name now is no reason to fail, however long it is.
    server.on_server("topics create t").success();
    server.append(0..20);
    server.flush();
    assert_fails(undo(&server, &format!("t --replace --at {first}")), exit::PRECONDITION, &later);
    undo(&server, &format!("t --replace --at {first} --accept-loss --dry-run")).success();
    undo(&server, &format!("t --replace --at {second}")).success();
    assert_eq!(read(&server), lines(0..10) + lines(0..20).as_str());
}

#[test]
fn what_cannot_succeed_is_rejected_before_the_download() {
    let (server, before, _) = emptied();
    let n_requests = server.s3.requests().len();
    assert_fails(undo(&server, &format!("t --at {before}")), exit::PRECONDITION, "add --replace");
    assert_fails(
        undo(&server, &format!("t --at {before} --id 0000000000000001")),
        exit::USAGE,
        "--id",
    );
    assert_fails(
        undo(&server, &format!("t --at {before} --append-from newer")),
        exit::USAGE,
        "--append-from",
    );
    assert_fails(
        server.on_server(&format!("topics restore t --from dir --at {before}")),
        exit::USAGE,
        "--at",
    );
    assert_eq!(server.s3.requests().len(), n_requests);

    let mut command = undo_command(&server, &format!("t --replace --at {before}"));
    let run = RunOutput::of(
        command.env("TMPDIR", server.path("missing")).output().expect("proglog runs"),
    );
    assert_fails(run, exit::FAILED, "set TMPDIR");
}

#[test]
fn a_signal_during_the_download_changes_no_topic_and_only_a_kill_leaves_files_for_the_next_run() {
    let (server, before, _) = emptied();
    let words = format!("t --replace --at {before}");
    server.s3.set_faults(|method, name| {
        (method == "GET" && name.contains("/logs/")).then_some(Fault::Hang)
    });
    let start = || {
        let known = leftovers(&server);
        let child =
            undo_command(&server, &words).stderr(Stdio::null()).spawn().expect("proglog runs");
        let is_new = |folder: &PathBuf| {
            !known.contains(folder) && folder.join("topics/logs/catalog").exists()
        };
        (child, until("the download has begun", || leftovers(&server).into_iter().find(is_new)))
    };

    fs::create_dir_all(server.path("tmp")).expect("a folder");
    let (mut killed, folder) = start();
    assert_eq!(fs::metadata(&folder).expect("a folder").permissions().mode() & 0o777, 0o700);
    let (mut stopped, _) = start();
    kill_process(Pid::from_child(&stopped), Signal::TERM).expect("signalled");
    assert!(!stopped.wait().expect("ended").success());
    killed.kill().expect("killed");
    killed.wait().expect("ended");
    assert_eq!(leftovers(&server), [folder], "a folder in use isn't removed");

    server.s3.set_faults(|_, _| None);
    assert_eq!(read(&server), lines(10..15));
    let own = server.path("tmp/proglog-download-mine");
    fs::create_dir(&own).expect("a folder");
    RunOutput::of(undo_command(&server, &words).output().expect("proglog runs")).success();
    assert_eq!(leftovers(&server), [own]);
    assert_eq!(read(&server), lines(0..15));
}
