//! Signals that end an append: every line that was read is appended, to a directory and to a server.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::io::ioctl_fionread;
use rustix::process::{Pid, Signal, kill_process};

use crate::cli::support::{Place, heeding_signals, signal, wait};
use crate::waiting::{poll_until, wait_until};

/// Starts an append that has read one line and waits for more.
fn lingering(command: &mut Command) -> Child {
    let mut child = command.spawn().expect("it starts");
    let mut input = child.stdin.take().expect("piped");
    input.write_all(b"one\n").expect("written");
    wait_until("the line is read", || ioctl_fionread(&input).expect("a pipe") == 0);
    child.stdin = Some(input);
    child
}

const SIGNALS: [(Signal, i32); 4] =
    [(Signal::HUP, 129), (Signal::INT, 130), (Signal::QUIT, 131), (Signal::TERM, 143)];

#[test]
fn a_line_that_waits_for_its_batch_outlives_signals_and_the_terminal() {
    for (asked, exit) in SIGNALS {
        let place = Place::new();
        let mut child =
            lingering(&mut heeding_signals(&place.command(["append", "--linger", "1h"])));
        // A terminal that is gone has closed both.
        drop((child.stdout.take(), child.stderr.take()));
        signal(&child, asked);
        assert_eq!(wait(&mut child).code(), Some(exit));
        assert_eq!(place.run("read").stdout, "one\n", "{asked:?}");
    }
}

#[test]
fn a_line_on_its_way_to_a_server_does_too() {
    let served = Place::new();
    let elsewhere = Place::new();
    let serving = served.serve();
    let address = serving.grpc.to_string();
    let words = ["append", "--linger", "1h", "--server", &address];
    let mut child = lingering(&mut heeding_signals(&elsewhere.bare_command(words)));
    signal(&child, Signal::HUP);
    assert_eq!(wait(&mut child).code(), Some(129));
    assert_eq!(served.run("read").stdout, "one\n");
}

#[test]
fn a_closed_terminal_may_ask_several_times() {
    let place = Place::new();
    let mut child = lingering(&mut heeding_signals(&place.command(["append", "--linger", "1h"])));
    for _ in 0..20 {
        // The process may have ended already.
        let _ = kill_process(Pid::from_child(&child), Signal::HUP);
    }
    assert_eq!(wait(&mut child).code(), Some(129));
    assert_eq!(place.run("read").stdout, "one\n");
}

/// Sends SIGTERM as `timeout` does: to the process, and as soon as that has arrived again, as if to its group.
fn terminate_twice(pid: Pid) {
    kill_process(pid, Signal::TERM).expect("the process is there");
    let path = format!("/proc/{}/status", pid.as_raw_nonzero());
    let is_pending = |line: &str| line.starts_with("ShdPnd:") && line.ends_with("4000");
    while std::fs::read_to_string(&path).expect("a status").lines().any(is_pending) {
        std::thread::yield_now();
    }
    kill_process(pid, Signal::TERM).expect("nobody has waited for the process");
}

#[test]
fn signals_that_arrive_together_count_once() {
    let place = Place::new();
    let mut child = lingering(&mut place.command(["append", "--linger", "1h"]));
    terminate_twice(Pid::from_child(&child));
    assert_eq!(wait(&mut child).code(), Some(143));
    assert_eq!(place.run("read").stdout, "one\n");

    let serving = place.serve_with("--grace 1h");
    let mut client = TcpStream::connect(serving.http).expect("connected");
    let head = "POST /v1/records HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\nContent-Length: 3\r\n\r\n";
    client.write_all(head.as_bytes()).expect("sent");
    client.read_exact(&mut [0; 12]).expect("the request is in flight");
    terminate_twice(serving.pid());
    client.write_all(b"two").expect("sent");
    assert_eq!(serving.end().0, Some(0));
    assert_eq!(place.run("read").stdout, "one\ntwo\n");
}

#[test]
fn a_later_signal_kills_a_command_that_is_stuck() {
    let place = Place::new();
    place.run_with("append --format raw", &vec![b'x'; 1 << 20]).success();
    // Nobody reads the rest of the record.
    let mut child = place.start("read --follow");
    child.stdout.as_mut().expect("piped").read_exact(&mut [0]).expect("it prints");
    poll_until("the process ends", Duration::from_millis(10), || {
        signal(&child, Signal::TERM);
        child.try_wait().expect("a process").is_some()
    });
    assert_eq!(wait(&mut child).code(), None);
}

#[test]
fn nohup_is_obeyed() {
    let place = Place::new();
    let script = "trap '' HUP; exec \"$0\" --dir \"$1\" append --linger 1h";
    let mut command = Command::new("sh");
    command.args(["-c", script, env!("CARGO_BIN_EXE_proglog")]).arg(place.log());
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = lingering(&mut command);
    signal(&child, Signal::HUP);
    let mut input = child.stdin.take().expect("piped");
    input.write_all(b"two\n").expect("it still listens");
    drop(input);
    assert_eq!(wait(&mut child).code(), Some(0));
    assert_eq!(place.run("read").stdout, "one\ntwo\n");
}
