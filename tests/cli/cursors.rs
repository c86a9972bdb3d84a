//! Consumers with a cursor: records may come again, but none is skipped.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};

use crate::logs::in_both_modes;
use crate::support::{Place, RunOutput, wait};

#[test]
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
