//! Standard streams that don't block, as node, ssh and some supervisors leave them.

use std::io::{BufRead, BufReader, ErrorKind, PipeReader, PipeWriter, Read, Write, pipe};
use std::process::{Child, Command, Stdio};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{OFlags, fcntl_getfl, fcntl_setfl};

use crate::cli::support::{Place, RunOutput};
use crate::interruptions::uninterrupted;
use crate::waiting::wait_until;

/// The unit in which a pipe gets space again.
const PAGE: usize = 4096;

/// Creates a pipe with space for one more page, and returns the number of bytes in it.
fn nearly_full() -> (PipeReader, PipeWriter, usize) {
    let (mut reader, mut writer) = pipe().expect("a pipe");
    fcntl_setfl(&writer, OFlags::NONBLOCK).expect("a flag");
    let mut n_bytes = 0;
    while let Ok(written) = writer.write(&[b'.'; PAGE]) {
        n_bytes += written;
    }
    reader.read_exact(&mut [0; PAGE]).expect("a page");
    (reader, writer, n_bytes - PAGE)
}

/// Runs a command that prints to this pipe, and reads the pipe only once the command has to wait for space.
fn run_slowly(
    command: impl FnOnce(PipeWriter) -> Child,
    (mut reader, writer, n_before): (PipeReader, PipeWriter, usize),
) -> (Option<i32>, String) {
    let mut child = command(writer.try_clone().expect("the same pipe"));
    let at_once = Timespec { tv_sec: 0, tv_nsec: 0 };
    let n_writable = || Ok(poll(&mut [PollFd::new(&writer, PollFlags::OUT)], Some(&at_once))?);
    wait_until("the pipe is full", || uninterrupted(n_writable).expect("a pipe") == 0);
    drop(writer);
    let mut printed = Vec::new();
    reader.read_to_end(&mut printed).expect("readable");
    let text = String::from_utf8(printed.split_off(n_before)).expect("text");
    (child.wait().expect("it ends").code(), text)
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn outputs_that_do_not_block_are_waited_for() {
    let place = Place::new();
    let lines: String = (0..30_000).map(|number| format!("{number}\n")).collect();
    assert_eq!(place.run_with("append --fsync never", lines.as_bytes()).exit, Some(0));
    for words in ["read", "dump-index", "man", "completions bash", "serve --help"] {
        let expected = place.run(words).stdout;
        let start = |pipe| place.command(words.split(' ')).stdout(pipe).spawn().expect("it starts");
        let (exit, printed) = run_slowly(start, nearly_full());
        assert_eq!((exit, printed == expected), (Some(0), true), "{words}");
    }
}

#[test]
fn messages_are_waited_for() {
    let place = Place::new();
    let long_name = "x".repeat(3 * PAGE);
    let words = ["--output", "json", "read", "--offset", &long_name];
    let start = |pipe| place.command(words).stderr(pipe).spawn().expect("it starts");
    let (exit, printed) = run_slowly(start, nearly_full());
    assert_eq!(exit, Some(2));
    assert!(serde_json::from_str::<serde_json::Value>(&printed).is_ok(), "{printed}");
}

#[test]
fn an_input_that_does_not_block_is_waited_for_and_stays_so() {
    let place = Place::new();
    let (reader, mut writer) = pipe().expect("a pipe");
    fcntl_setfl(&reader, OFlags::NONBLOCK).expect("a flag");
    let shared = reader.try_clone().expect("the same open file");
    let mut command: Command = place.command(["append", "--print-offsets"]);
    let mut child = command.stdin(Stdio::from(reader)).spawn().expect("it starts");
    drop(command);
    let mut offsets = BufReader::new(child.stdout.take().expect("piped"));
    for (line, offset) in [("one\n", "0\n"), ("two\n", "1\n")] {
        writer.write_all(line.as_bytes()).expect("it still listens");
        let mut printed = String::new();
        offsets.read_line(&mut printed).expect("readable");
        assert_eq!(printed, offset);
    }
    assert!(fcntl_getfl(&shared).expect("flags").contains(OFlags::NONBLOCK));
    drop(writer);
    let said = RunOutput::of(child.wait_with_output().expect("it ends"));
    assert_eq!((said.exit, said.stderr.as_str()), (Some(0), ""));
    let nothing = (&shared).read(&mut [0]).map_err(|error| error.kind());
    assert!(matches!(nothing, Ok(0) | Err(ErrorKind::WouldBlock)));
}
