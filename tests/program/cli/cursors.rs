//! Consumers with a cursor: records may come again, but none is skipped.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::process::CommandExt;
use std::thread;

use rustix::process::{Pid, Signal, kill_process_group};

use crate::cli::http::call;
use crate::cli::logs::{assert_fails, in_both_modes};
use crate::cli::support::{Place, RunOutput, heeding_signals, signal, wait};
use crate::waiting::wait_until;

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_loop_whose_command_fails_every_third_time_processes_each_record() {
    in_both_modes(|place, to| {
        // A failing run takes its input first, as a worker does that crashes before it commits.
        place.write(
            "job",
            "input=$(cat); echo >>runs; [ $(($(wc -l <runs) % 3)) != 0 ] && echo \"$input\" >>done",
            0o600,
        );
        place.run(&format!("logs create jobs{to}")).success();
        let mut expected = String::new();
        for run in 1..=10 {
            let lines = format!("{run}a\n{run}b\n");
            place.run_with(&format!("--log jobs append{to}"), lines.as_bytes()).success();
            expected.push_str(&lines);
            let output = place.run(&format!("--log jobs read --cursor c{to} -- sh job"));
            assert_eq!(output.exit == Some(0), run % 3 != 0, "{}", output.stderr);
        }
        let done = fs::read_to_string(place.log().with_file_name("done")).expect("a file");
        assert_eq!(done, expected, "SKIPPED");
        place.run(&format!("--log jobs read --cursor c{to} -- false")).success();
    });
}

#[test]
fn a_cursor_stays_if_the_output_can_not_be_written() {
    in_both_modes(|place, to| {
        place.run_with(&format!("append{to}"), b"a\nb\n").success();
        let words = format!("read --cursor c{to}");
        let full = File::options().write(true).open("/dev/full").expect("a device");
        let output = place.command(words.split(' ')).stdout(full).output().expect("proglog runs");
        assert_ne!(RunOutput::of(output).exit, Some(0));
        assert_eq!(place.run(&format!("{words} --count 1")).success(), "a\n");
        assert_eq!(place.run(&words).success(), "b\n");
        assert_eq!(place.run(&words).success(), "");
    });
}

#[test]
fn of_two_readers_only_one_advances_the_cursor() {
    in_both_modes(|place: &Place, to| {
        place.run_with(&format!("append{to}"), b"a\nb\n").success();
        place.write("slow", "cat >/dev/null; mkfifo gate; echo ready; cat gate", 0o600);
        let mut slow = place.start(&format!("read --cursor c{to} -- sh slow"));
        let mut stdout = BufReader::new(slow.stdout.take().expect("a pipe"));
        assert_eq!(stdout.read_line(&mut String::new()).expect("a line"), "ready\n".len());
        assert_eq!(place.run(&format!("read --cursor c --count 1{to}")).success(), "a\n");
        let gate = File::options().write(true).open(place.log().with_file_name("gate"));
        gate.expect("a pipe").flush().expect("closed");
        assert_eq!(wait(&mut slow).code(), Some(5), "BOTH advanced");
        assert_eq!(place.run(&format!("read --cursor c{to}")).success(), "b\n");
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_poison_record_is_named_and_skipped() {
    in_both_modes(|place, to| {
        place.run(&format!("logs create jobs{to}")).success();
        let input = b"job 0\njob 1\njob 2\nother\njob poison\njob 5\njob 6\njob 7\n";
        place.run_with(&format!("--log jobs append{to}"), input).success();
        place.write(
            "job",
            "input=$(xargs); case $input in *poison*) exit 9;; esac; echo $input",
            0o600,
        );
        let work = |flags: &str| {
            place.run(&format!("--log jobs read --cursor c --grep job {flags}{to} -- sh job"))
        };
        let output = work("--batch-records 2");
        assert_eq!(output.stdout, "job 0 job 1\n");
        assert_fails(output, 1, "offsets 2 to 4");
        let output = work("--batch-records 1");
        assert_eq!(output.stdout, "job 2\n");
        let skip = output.stderr.split('`').nth(1).expect(&output.stderr).to_owned();
        assert_fails(output, 1, "offset 4 ");
        let skip = skip.strip_prefix("proglog ").expect("a command");
        place.run_bare(skip).success();
        assert_fails(place.run_bare(skip), 5, "cursor");
        assert_eq!(work("--batch-records 2 --count 1").success(), "job 5\n");
        assert_eq!(work("--batch-records 2").success(), "job 6 job 7\n");
        assert_fails(place.run(&format!("--log jobs cursors set c +1{to}")), 4, "offset 9");
        assert_fails(place.run(&format!("cursors set missing +1{to}")), 5, "missing");
    });
}

#[test]
fn changing_one_property_of_a_cursor_leaves_the_others() {
    in_both_modes(|place, to| {
        place.run_with(&format!("append{to}"), b"a\nb\nc\n").success();
        for (flags, offset, hold, note) in [
            ("1 --note one", 1, false, "one"),
            ("--hold", 1, true, "one"),
            ("--note two", 1, true, "two"),
            ("+2", 3, true, "two"),
            ("--no-hold --expect 3", 3, false, "two"),
        ] {
            let printed = place.run(&format!("cursors set c {flags} --output json{to}")).success();
            let cursor: serde_json::Value = serde_json::from_str(&printed).expect("JSON");
            let is_right =
                cursor["offset"] == offset && cursor["hold"] == hold && cursor["note"] == note;
            assert!(is_right, "{flags}: {cursor}");
        }
        assert_fails(place.run(&format!("cursors set c --hold --expect 1{to}")), 5, "cursor");
        assert_fails(place.run(&format!("cursors set c{to}")), 2, "OFFSET");
    });
}

#[test]
fn a_request_without_an_offset_leaves_the_cursor_where_it_is() {
    let place = Place::new();
    place.run_with("append", b"a\nb\n").success();
    place.run("cursors set c 1 --note kept").success();
    let server = place.serve();
    let put = |cursor: &str, status| {
        let request = format!("PUT /v1/logs/@default/cursors/{cursor}");
        call(server.http, &request, &["Content-Type: application/json"], r#"{"hold":true}"#, status)
    };
    let cursor = put("c", 200);
    assert!(
        cursor["offset"] == 1 && cursor["note"] == "kept" && cursor["hold"] == true,
        "{cursor}"
    );
    put("c?expect_offset=0", 412);
    put("missing?expect_offset=none", 400);
    put("missing", 404);
}

#[test]
fn after_a_signal_the_command_ends_without_seeing_the_end_of_its_input() {
    let place = Place::new();
    // The pipe fills up within the second record.
    place.run_with("append", format!("a\n{}\n", "b".repeat(1 << 20)).as_bytes()).success();
    // A child reads on once proglog is gone. Another has no input, and only keeps the output open.
    let job = "trap '' HUP INT TERM; sleep 600 & read first; echo ready
        (while kill -0 $PPID 2>/dev/null; do sleep 0.01; done; cat >/dev/null; echo TORN)";
    place.write("job", job, 0o600);
    let words = "read --cursor c -- sh job".split(' ');
    for (sent, is_for_group) in [(Signal::KILL, false), (Signal::HUP, false), (Signal::TERM, true)]
    {
        let mut command = heeding_signals(&place.command(words.clone()));
        let mut reader = command.process_group(0).spawn().expect("proglog starts");
        let mut said = BufReader::new(reader.stdout.take().expect("a pipe")).lines();
        assert_eq!(said.next().expect("a line").expect("text"), "ready");
        if is_for_group {
            kill_process_group(Pid::from_child(&reader), sent).expect("the group is there");
        } else {
            signal(&reader, sent);
        }
        assert!(!wait(&mut reader).success());
        // The output ends only when all processes of the command have.
        let rest = thread::spawn(move || said.count());
        wait_until(&format!("nothing is LEFT RUNNING after {sent:?}"), || rest.is_finished());
        assert_eq!(rest.join().expect("no panic"), 0, "TORN after {sent:?}");
    }
    assert_eq!(place.run("read --cursor c --count 1").success(), "a\n");
}

#[test]
fn a_command_that_exits_with_0_has_consumed_its_input_unless_more_was_to_come() {
    let place = Place::new();
    place.run_with("append", b"a\n").success();
    place.run("read --cursor c -- true").success();
    assert_eq!(place.run("read --cursor c").success(), "");
    place.run_with("append", &[b'b'; 1 << 20]).success();
    assert_fails(place.run("read --cursor c -- true"), 1, "ended before it had read all records");
}

#[test]
fn after_a_signal_no_child_of_the_command_sees_the_end_of_its_input() {
    let place = Place::new();
    place.run_with("append", b"a\n").success();
    let job = "mkfifo pipe; (cat pipe; echo TORN) & exec 3>pipe
        trap 'exec 3>&-; wait' TERM; kill -KILL $PPID; wait";
    place.write("job", job, 0o600);
    let output = place.run("read --cursor c -- sh job");
    assert_eq!((output.exit, &*output.stdout), (None, ""));
}

#[test]
fn a_signal_does_not_make_a_record_look_like_poison() {
    let place = Place::new();
    place.run_with("append", b"a\n").success();
    place.write("job", "kill -TERM $PPID $$", 0o600);
    let output = place.run("read --cursor c --follow -- sh job");
    assert!(!output.stderr.contains("skips"), "{}", output.stderr);
    assert_fails(output, 1, "the same input again");
}
