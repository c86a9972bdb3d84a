//! `read --topic --group`: records may come again, but none is skipped, and no other user of the group is overruled.

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::Child;

use rustix::process::Signal;

use crate::broker::support::{Broker, Consumer, GROUP, Guarded, until};
use crate::cli::groups::offsets;
use crate::cli::logs::{assert_fails, in_both_modes};
use crate::cli::support::{Place, RunOutput, signal, wait};
use crate::cli::topics::{assert_notes, fill};
use crate::cli::transactions::Scene;

const READ: &str = "read --topic t --group g";

/// Runs a `read` with a script for the shell as its command. The script has `proglog` in `$0`.
fn with_script(place: &Place, read: &str, script: &str) -> RunOutput {
    let command = ["--", "sh", "-c", script, env!("CARGO_BIN_EXE_proglog")];
    RunOutput::of(place.command(read.split(' ').chain(command)).output().expect("it runs"))
}

/// Runs the command that a failure suggests.
fn follow_hint(place: &Place, failure: &RunOutput) {
    let command = failure.stderr.split('`').find_map(|part| part.strip_prefix("proglog "));
    place.run_bare(command.expect(&failure.stderr)).success();
}

fn finish(mut child: Child) -> RunOutput {
    wait(&mut child);
    RunOutput::of(child.wait_with_output().expect("it ends"))
}

fn next_line(child: &mut Child) -> String {
    let mut line = String::new();
    let mut output = BufReader::with_capacity(1, child.stdout.as_mut().expect("a pipe"));
    output.read_line(&mut line).expect("text");
    line
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn only_what_was_printed_or_filtered_out_is_committed() {
    in_both_modes(|place, to| {
        let read = |flags: &str| place.run(&format!("{READ}{flags}{to}")).success();
        fill(place, to);
        assert_eq!(read(" -n 1"), "a\n");
        assert_eq!(offsets(place, to), "[0,0,1]");
        assert_eq!(read(" -n 2 --batch-records 1 --chomp"), "b\nc");
        assert_eq!(read(" --grep e --offset end"), "e\n");
        assert_eq!(offsets(place, to), "[1,1,3]");
        assert_eq!(read(""), "");
    });
}

#[test]
fn the_offset_flag_places_a_new_group_but_not_a_new_partition() {
    let place = Place::new();
    fill(&place, "");
    assert_fails(place.run(&format!("{READ} --offset @2999-01-01")), 2, "in the future");
    assert_eq!(place.run(&format!("{READ} --offset -2")).success(), "d\ne\n");
    place.run("topics set t --partitions 4").success();
    place.run_with("--log t~3 append", b"f").success();
    assert_eq!(place.run(&format!("{READ} --offset end")).success(), "f\n");
    assert_fails(place.run("read --group g"), 2, "needs a topic");
    assert_fails(place.run(&format!("{READ} --cursor c")), 2, "both say where to start");
    assert_fails(place.run(&format!("{READ} --latest")), 2, "reads the whole log");
    // A guess must not commit.
    assert_fails(place.run("consume --topic t --group h"), 2, "--group h`");
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_failed_command_gets_its_records_again_until_they_are_skipped() {
    in_both_modes(|place, to| {
        fill(place, to);
        assert_fails(with_script(place, &format!("{READ}{to}"), "exit 1"), 1, "with 5 records");
        let read = || with_script(place, &format!("{READ} --batch-records 1{to}"), "grep -v c");
        let failed = read();
        assert_eq!((failed.exit, &*failed.stdout), (Some(1), "a\nb\n"));
        assert_eq!(offsets(place, to), "[0,0,2]");
        follow_hint(place, &failed);
        assert_eq!(read().success(), "d\ne\n");
    });
}

#[test]
fn a_commit_does_not_undo_a_reset() {
    in_both_modes(|place, to| {
        fill(place, to);
        let target = if to.is_empty() { " --dir log" } else { to };
        let reset = format!(r#""$0" groups reset g --topic t --partition 2 --to 1 --yes{target}"#);
        assert_fails(with_script(place, &format!("{READ}{to}"), &reset), 5, "has moved the group");
        assert_eq!(offsets(place, to), "[0,0,1]");
    });
}

#[test]
fn a_closed_pipe_commits_nothing() {
    let place = Place::new();
    fill(&place, "");
    // This is more than a pipe holds, so the write fails whenever the pipe is closed.
    place.run_with("--log t~0 append", &vec![b'x'; 2 << 20]).success();
    let mut child = place.start(READ);
    drop(child.stdout.take());
    wait(&mut child);
    assert_eq!(offsets(&place, ""), "[0,0,0]");
}

#[test]
fn records_that_were_removed_unread_are_not_skipped_silently() {
    in_both_modes(|place, to| {
        let run = |words: &str| place.run(&format!("{words}{to}"));
        fill(place, to);
        run(&format!("{READ} -n 3")).success();
        run("--log t~1 truncate --before end").success();
        let failed = run(READ);
        assert_eq!((failed.exit, &*failed.stdout), (Some(4), ""), "{}", failed.stderr);
        follow_hint(place, &failed);
        assert_eq!(run(READ).success(), "e\n");
    });
}

#[test]
fn a_tailing_reader_commits_new_records_and_partitions() {
    in_both_modes(|place, to| {
        fill(place, to);
        let mut child = place.start(&format!("{READ} --offset -1 --follow{to}"));
        assert_eq!(next_line(&mut child), "e\n");
        place.run(&format!("topics set t --partitions 4{to}")).success();
        place.run_with(&format!("--log t~3 append{to}"), b"f").success();
        assert_eq!(next_line(&mut child), "f\n");
        signal(&child, Signal::TERM);
        assert_eq!(finish(child).success(), "");
        assert_eq!(offsets(place, to), "[1,1,3,1]");
    });
}

#[test]
fn a_group_stops_before_an_open_transaction() {
    for target in 0..2 {
        let mut scene = Scene::new();
        let read = format!("{READ}{}", scene.targets()[target]);
        let printed = assert_notes(scene.place.run(&read), "a transaction is open");
        assert_eq!(printed, "plain\ncommitted\n");
        assert_eq!(scene.producer.try_end(true), Some(Ok(())));
        assert_eq!(scene.place.run(&read).success(), "open\nbehind\n");
    }
}

#[test]
fn a_member_who_joins_ends_each_read_and_starts_at_the_last_commit() {
    let broker = Broker::start();
    let place = Place::new();
    let to = format!(" --server {}", broker.0.grpc[0]);
    let read = format!("read --topic t --group {GROUP}{to}");
    let mut consumer = Consumer::new(broker.address());
    place.run_with(&format!("--log t~0 append{to}"), b"a").success();
    let mut tailing = place.start(&format!("{read} --follow"));
    until("the commit", || (consumer.committed() == 1).then_some(()));
    assert_eq!(next_line(&mut tailing), "a\n");

    // A second reader has printed a record of another topic, but hasn't committed it yet.
    place.run(&format!("topics create u{to}")).success();
    place.run_with(&format!("--log u append{to}"), b"b").success();
    place.write("worker", "cat; while [ -e worker ]; do sleep 0.01; done", 0o644);
    let mut working = place.start(&format!("read --topic u --group {GROUP}{to} -- sh worker"));
    assert_eq!(next_line(&mut working), "b\n");

    consumer.settle_alone();
    fs::remove_file(place.log().with_file_name("worker")).expect("removed");
    assert_fails(finish(working), 5, "the commit has failed");
    assert_fails(finish(tailing), 5, "stop its consumers");
    place.run_with(&format!("--log t~0 append{to}"), b"c").success();
    let late = place.run(&read);
    assert_eq!((late.exit, &*late.stdout), (Some(5), ""));
    assert_eq!(consumer.committed(), 1);
}

#[test]
fn it_needs_the_permission_for_the_group_and_ignores_a_foreign_cursor() {
    let guarded = Guarded::start(
        "p, root, *, admin\np, root, *, produce\np, ann, t, consume\np, ann, group:g, consume\np, bob, t, consume\n",
    );
    let place = Place::new();
    let [root, ann, bob] = ["root", "ann", "bob"].map(|who| guarded.flags(who));
    fill(&place, &format!(" {root}"));
    let denied = place.run(&format!("{READ} {bob}"));
    assert!(denied.stdout.is_empty() && denied.stderr.contains("group:g"), "{}", denied.stderr);
    place.run(&format!("--log t~2 cursors set g end {bob}")).success();
    assert_eq!(place.run(&format!("{READ} {ann}")).success(), "a\nb\nc\nd\ne\n");
}

#[test]
fn a_run_without_new_records_renews_the_time_from_which_the_group_expires() {
    let place = Place::new();
    fill(&place, "");
    let cursor_after_a_run = || {
        place.run(READ).success();
        place.run("--log t~0 cursors list --output json").success()
    };
    let first = cursor_after_a_run();
    until("a newer time", || (cursor_after_a_run() != first).then_some(()));
}
