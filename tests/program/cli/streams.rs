//! Inputs and outputs that are slow, end early, or never end.

use std::ffi::OsStr;
use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::thread;
use std::time::Duration;

use rustix::process::Signal;

use crate::cli::support::{Place, RunOutput, signal, wait};
use crate::waiting::wait_until;

fn line(reader: &mut impl BufRead) -> String {
    let mut line = String::new();
    reader.read_line(&mut line).expect("readable");
    line
}

/// Starts an append that waits for input, and returns it with its input and output.
fn appending(place: &Place) -> (Child, ChildStdin, impl BufRead + use<>) {
    let mut child = place.start("append --print-offsets");
    let input = child.stdin.take().expect("piped");
    let offsets = BufReader::new(child.stdout.take().expect("piped"));
    (child, input, offsets)
}

#[test]
fn a_slow_producers_line_is_durable_at_once() {
    let place = Place::new();
    let (mut child, mut input, mut offsets) = appending(&place);
    input.write_all(b"one\ntw").expect("written");
    assert_eq!(line(&mut offsets), "0\n");
    assert_eq!(place.run("read").stdout, "one\n");
    input.write_all(b"o\n").expect("written");
    assert_eq!(line(&mut offsets), "1\n");
    drop(input);
    assert_eq!(wait(&mut child).code(), Some(0));
    assert_eq!(place.run("read").stdout, "one\ntwo\n");
}

#[cfg(target_os = "linux")]
#[test]
fn only_a_long_read_that_commits_nothing_enlarges_its_pipe() {
    let place = Place::new();
    place.run_with("append", &b"x\n".repeat(70_000)).success();
    let pipe_bytes = |words: &str| {
        let mut child = place.start(words);
        let mut output = child.stdout.take().expect("piped");
        std::io::copy(&mut output, &mut std::io::sink()).expect("readable");
        assert_eq!(wait(&mut child).code(), Some(0));
        rustix::pipe::fcntl_getpipe_size(&output).expect("a pipe")
    };
    let usual_bytes = pipe_bytes("info");
    assert_eq!(pipe_bytes("read"), usual_bytes.max(256 << 10));
    assert_eq!(pipe_bytes("read --tail 10"), usual_bytes);
    assert_eq!(pipe_bytes("read --count 10"), usual_bytes);
    assert_eq!(pipe_bytes("read --cursor worker"), usual_bytes);
}

#[test]
fn a_second_writer_is_rejected_and_readers_are_not() {
    let place = Place::new();
    let (mut child, mut input, mut offsets) = appending(&place);
    input.write_all(b"one\n").expect("written");
    assert_eq!(line(&mut offsets), "0\n");
    for words in ["append", "truncate --before 0", "repair"] {
        let second = place.run(words);
        assert_eq!(second.exit, Some(6), "{words}: {}", second.stderr);
        assert!(second.stderr.contains("in use by another writer"), "{}", second.stderr);
        assert_eq!(second.stderr.contains("--retry-for"), words == "append", "{}", second.stderr);
    }
    assert!(place.run("info").stdout.contains("at work"));
    assert_eq!(place.run("verify").exit, Some(0));
    drop(input);
    assert_eq!(wait(&mut child).code(), Some(0));
}

#[test]
fn an_append_waits_for_another_one_that_soon_ends() {
    let place = Place::new();
    let (mut first, mut input, mut offsets) = appending(&place);
    input.write_all(b"one\n").expect("written");
    assert_eq!(line(&mut offsets), "0\n");
    let (mut second, mut second_input, _) = appending(&place);
    second_input.write_all(b"two\n").expect("a pipe has capacity for a line");
    drop(second_input);
    // Opening a log waits for a tenth of a second by itself.
    thread::sleep(Duration::from_millis(400));
    assert!(second.try_wait().expect("a child").is_none(), "it has timed out");
    drop(input);
    assert_eq!((wait(&mut first).code(), wait(&mut second).code()), (Some(0), Some(0)));
    assert_eq!(place.run("read").stdout, "one\ntwo\n");
}

#[test]
fn a_signal_ends_an_append_cleanly() {
    for (asked, exit) in [(Signal::INT, 130), (Signal::TERM, 143)] {
        let place = Place::new();
        let (mut child, mut input, mut offsets) = appending(&place);
        input.write_all(b"one\nhal").expect("written");
        assert_eq!(line(&mut offsets), "0\n");
        signal(&child, asked);
        assert_eq!(wait(&mut child).code(), Some(exit));
        drop(input);
        let verified = place.run("verify");
        assert_eq!(verified.exit, Some(0), "{}", verified.stdout);
        assert_eq!(place.run("read").stdout, "one\n");
    }
}

#[test]
fn bytes_come_back_as_they_were() {
    let place = Place::new();
    let lines = b"plain\nwith \0 and \xFF\r\n\n  blanks  \n";
    let said = place.run_with("append", lines);
    assert_eq!(said.stdout, "appended 4 records at offsets 0 to 3 (fsync)\n", "{}", said.stderr);
    let output = place.command(["read"]).output().expect("proglog runs");
    assert_eq!(output.stdout, lines);
    let copy = Place::new();
    let json = place.run("read --format json");
    assert_eq!(copy.run_with("append --format json", json.stdout.as_bytes()).exit, Some(0));
    assert_eq!(copy.run("read --format json").stdout, json.stdout);
}

#[test]
fn following_prints_what_comes_until_there_is_enough() {
    let place = Place::new();
    let (mut child, mut input, mut offsets) = appending(&place);
    input.write_all(b"one\n").expect("written");
    assert_eq!(line(&mut offsets), "0\n");
    let mut tailer = place.start("read --follow -n 3");
    let mut records = BufReader::new(tailer.stdout.take().expect("piped"));
    assert_eq!(line(&mut records), "one\n");
    input.write_all(b"two\n").expect("written");
    assert_eq!(line(&mut records), "two\n");
    input.write_all(b"three\nfour\n").expect("written");
    assert_eq!(line(&mut records), "three\n");
    assert_eq!(wait(&mut tailer).code(), Some(0));
    assert_eq!(line(&mut records), "");
    drop(input);
    assert_eq!(wait(&mut child).code(), Some(0));
}

#[test]
fn following_stops_when_asked_or_when_nobody_reads() {
    let place = Place::new();
    assert_eq!(place.run_with("append", b"one\n").exit, Some(0));
    for by_signal in [true, false] {
        let mut tailer = place.start("read --follow");
        let mut records = BufReader::new(tailer.stdout.take().expect("piped"));
        assert_eq!(line(&mut records), "one\n");
        if by_signal {
            signal(&tailer, Signal::INT);
        } else {
            drop(records);
        }
        assert_eq!(wait(&mut tailer).code(), Some(0));
        let mut stderr = String::new();
        tailer.stderr.take().expect("piped").read_to_string(&mut stderr).expect("readable");
        assert_eq!(stderr, "");
    }
}

/// Runs a command whose output is closed from the start.
fn run_unread(place: &Place, words: &str, input: &[u8]) -> RunOutput {
    let mut child = place.start(words);
    drop(child.stdout.take());
    child.stdin.take().expect("piped").write_all(input).expect("all of it is read");
    RunOutput::of(child.wait_with_output().expect("proglog ends"))
}

#[test]
fn a_closed_pipe_is_a_quiet_success() {
    let place = Place::new();
    let lines = "a line\n".repeat(50_000);
    let said = run_unread(&place, "append --print-offsets --fsync never", lines.as_bytes());
    assert_eq!((said.exit, said.stderr.as_str()), (Some(0), ""));
    let info = place.run("info --output json").stdout;
    assert!(info.contains("\"records\":50000"), "nothing of it is left out: {info}");
    for words in ["read", "info", "verify", "man", "completions bash", "dump-index"] {
        let said = run_unread(&place, words, b"");
        assert_eq!((said.exit, said.stderr.as_str()), (Some(0), ""), "{words}");
    }
}

#[test]
fn a_name_that_is_not_text_is_printed_as_well_as_it_can_be() {
    let place = Place::new();
    let name = OsStr::from_bytes(b"not \xFF text");
    for (words, exit) in [("info", 1), ("append", 0), ("info", 0), ("read -o 5", 4)] {
        let first_word = words.split(' ').next().unwrap_or(words);
        let words = ["--output", "json"].into_iter().chain(words.split(' '));
        let mut command = place.command(words);
        let output = command.arg("--dir").arg(name).stdin(Stdio::null()).output();
        let said = RunOutput::of(output.expect("proglog runs"));
        assert_eq!(said.exit, Some(exit), "{}", said.stderr);
        let document = format!("{}{}", said.stdout, said.stderr);
        let parsed: Result<serde_json::Value, _> = serde_json::from_str(&document);
        assert!(parsed.is_ok(), "{document}");
        let has_name = document.contains("not \u{FFFD} text");
        assert_eq!(has_name, first_word == "info", "{document}");
    }
}

#[test]
fn a_full_output_is_an_error() {
    let place = Place::new();
    assert_eq!(place.run_with("append", b"one\n").exit, Some(0));
    let full = std::fs::File::options().write(true).open("/dev/full").expect("it's Linux");
    let output = place.command(["read"]).stdout(full).output().expect("proglog runs");
    let said = RunOutput::of(output);
    assert_eq!(said.exit, Some(1));
    assert!(said.stderr.contains("can't write to standard output: No space"), "{}", said.stderr);
}

#[test]
fn segments_of_short_records_are_as_small_as_asked_for() {
    let place = Place::new();
    let input: String = (0..9999).map(|number| format!("{number}\n")).collect();
    let appended = place.run_with("append --segment-bytes 64KiB", input.as_bytes());
    assert_eq!(appended.exit, Some(0), "{}", appended.stderr);
    for entry in std::fs::read_dir(place.log()).expect("a log") {
        let entry = entry.expect("a file");
        let n_bytes = entry.metadata().expect("its size").len();
        assert!(n_bytes <= 64 << 10, "{:?} has {n_bytes} bytes", entry.path());
    }
}

#[test]
fn offsets_that_can_not_be_printed_are_told_all_the_same() {
    let place = Place::new();
    std::fs::write(place.log().with_file_name("input"), "one\ntwo\n").expect("written");
    let full = std::fs::File::options().write(true).open("/dev/full").expect("it's Linux");
    let output = place.command(["append", "--print-offsets", "input"]).stdout(full).output();
    let said = RunOutput::of(output.expect("proglog runs"));
    assert_eq!(said.exit, Some(1));
    let told = "No space left on device (os error 28); 2 records were appended before, the last at offset 1";
    assert!(said.stderr.contains(told), "{}", said.stderr);
}

#[test]
fn an_endless_line_ends_at_the_limit() {
    let place = Place::new();
    let mut child = place.start("append --max-record-bytes 64KiB");
    let mut input = child.stdin.take().expect("piped");
    input.write_all(b"one\n").expect("written");
    let block = [b'x'; 64 * 1024];
    // Writing fails once the program has seen enough and closed its input.
    let n_blocks = (0..1_000_000).take_while(|_| input.write_all(&block).is_ok()).count();
    assert!(n_blocks < 1_000_000);
    let said = RunOutput::of(child.wait_with_output().expect("proglog ends"));
    assert_eq!(said.exit, Some(1));
    assert!(said.stderr.contains("standard input, line 2: "), "{}", said.stderr);
    assert!(said.stderr.contains("1 record was appended before, at offset 0"), "{}", said.stderr);
}

#[test]
fn the_file_size_limit_is_an_error_and_no_death() {
    let place = Place::new();
    let script = "ulimit -f 1000; exec \"$0\" --dir \"$1\" append --fsync never";
    let mut child = Command::new("sh")
        .args(["-c", script, env!("CARGO_BIN_EXE_proglog")])
        .arg(place.log())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("there is a shell");
    let lines = "a line\n".repeat(50_000);
    // Writing may fail, since the program stops reading at the limit.
    let _ = child.stdin.take().expect("piped").write_all(lines.as_bytes());
    let said = RunOutput::of(child.wait_with_output().expect("proglog ends"));
    assert_eq!(said.exit, Some(1), "{}", said.stderr);
    assert!(said.stderr.contains("File too large"), "{}", said.stderr);
    // Who follows the hint has each line once.
    let (_, rest) = said.stderr.split_once("only the input from line ").expect("a hint to resume");
    let digits = rest.chars().take_while(|c| *c != ' ').filter(char::is_ascii_digit);
    let first: usize = digits.collect::<String>().parse().expect("the number of a line");
    let missing = &lines.as_bytes()[(first - 1) * "a line\n".len()..];
    let flag = format!("--expect-offset {}", first - 1);
    assert!(said.stderr.contains(&flag), "{}", said.stderr);
    assert_eq!(place.run_with(&format!("append {flag}"), missing).exit, Some(0));
    assert!(first > 1 && place.run("read").stdout == lines, "the rest began at line {first}");
    assert_eq!(place.run("verify").exit, Some(0));
}

#[test]
fn a_benchmark_that_is_stopped_leaves_nothing_behind() {
    let place = Place::new();
    let parent = place.log().parent().expect("it has one").to_owned();
    let n_entries = || parent.read_dir().expect("readable").count();
    let mut child = place.start("bench append --records 1000000000 --fsync never");
    while n_entries() == 0 {
        assert!(child.try_wait().expect("it can be asked").is_none(), "it ended early");
        std::thread::yield_now();
    }
    signal(&child, Signal::INT);
    assert_eq!(wait(&mut child).code(), Some(130));
    assert_eq!(n_entries(), 0);
}

#[test]
fn a_server_serves_although_its_output_is_on_a_full_disk() {
    let place = Place::new();
    place.run_with("append", b"kept\n").success();
    let full = std::fs::File::options().write(true).open("/dev/full").expect("a device");
    let words = "serve --http-addr 127.0.0.1:0 --grpc-addr 127.0.0.1:0".split(' ');
    let mut server = place.command(words).stdout(full).spawn().expect("proglog starts");
    let mut log =
        BufReader::new(server.stderr.take().expect("a pipe")).lines().map_while(Result::ok);
    let warning = log.find(|line| line.contains("can't write to standard output"));
    let warning = warning.expect("a warning");
    let address = warning.split_once("grpc on ").and_then(|(_, rest)| rest.split(' ').next());
    let read = place.run(&format!("read --server {}", address.expect(&warning)));
    signal(&server, Signal::TERM);
    assert_eq!(wait(&mut server).code(), Some(0));
    assert_eq!(read.success(), "kept\n");
}

/// Starts a second append with one line, and returns once it says that it waits for the first.
fn waiting(place: &Place, flags: &str) -> Child {
    let mut child = place.start(&format!("append --retry-for 1m {flags}"));
    child.stdin.take().expect("piped").write_all(b"second\n").expect("written");
    let note = line(&mut BufReader::new(child.stderr.as_mut().expect("piped")));
    assert!(note.contains("waiting for as long as --retry-for allows"), "{note}");
    child
}

#[test]
fn retry_for_waits_for_another_writer() {
    let place = Place::new();
    let (mut first, mut input, mut offsets) = appending(&place);
    input.write_all(b"first\n").expect("written");
    assert_eq!(line(&mut offsets), "0\n");
    let mut second = waiting(&place, "-");
    drop(input);
    assert_eq!([wait(&mut first).code(), wait(&mut second).code()], [Some(0); 2]);
    assert_eq!(place.run("read").success(), "first\nsecond\n");
}

/// Returns once a process has opened the directory to lock it. By then, an append has looked up its topic.
fn await_lock(place: &Place, child: &Child) {
    let dir = place.log().canonicalize().expect("a directory");
    wait_until("the process opens the directory", || {
        let files = std::fs::read_dir(format!("/proc/{}/fd", child.id())).expect("a process");
        files.flatten().any(|file| file.path().read_link().is_ok_and(|path| path == dir))
    });
}

#[test]
fn an_append_that_has_waited_briefly_sees_new_partitions() {
    let place = Place::new();
    place.run("topics create t").success();
    let mut first = place.start("append --topic t --print-offsets");
    let mut input = first.stdin.take().expect("piped");
    input.write_all(b"first\n").expect("written");
    assert_ne!(line(&mut BufReader::new(first.stdout.as_mut().expect("piped"))), "");
    let mut second = place.start("append --retry-for 1m --topic t --partition 1");
    second.stdin.take().expect("piped").write_all(b"second\n").expect("written");
    await_lock(&place, &second);
    place.run("topics set t --partitions 2").success();
    drop(input);
    assert_eq!([wait(&mut first).code(), wait(&mut second).code()], [Some(0); 2]);
    assert_eq!(place.run("read --log t~1").success(), "second\n");
}
