//! The program is killed again and again while it appends to one directory. Every offset that it
//! has printed is still there, and a run that isn't killed leaves a clean log.
//!
//! `PROGLOG_KILLS` sets the number of kills, `PROGLOG_SEED` repeats the moments of an earlier run,
//! and `PROGLOG_BIN` names another binary.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::mpsc::{self, Sender};
use std::thread;
use std::time::Duration;

use fastrand::Rng;
use proglog::log::{LogReader, Offset, Verdict};

use crate::support::{LogDir, from_environment, seed, verify};

/// How many runs share a directory. It grows with each run, and all of it is verified each time.
const RUNS_PER_LOG: usize = 20;

/// After how many kills one run may end by itself.
const RUNS_PER_END: u64 = 4;

/// Line number `n` of run `run`.
fn line(run: u64, n: u64) -> String {
    let padding = (run * 31 + n * 7) % 200;
    format!("run {run} line {n} {}", "x".repeat(padding as usize))
}

fn binary() -> OsString {
    let other = std::env::var_os("PROGLOG_BIN");
    other.unwrap_or_else(|| OsString::from(env!("CARGO_BIN_EXE_proglog")))
}

fn start(dir: &Path, run: u64) -> Child {
    let fsync = ["always", "never", "interval:5ms"][(run % 3) as usize];
    Command::new(binary())
        .args(["append", "--print-offsets", "--segment-bytes", "65536", "--fsync", fsync, "--dir"])
        .arg(dir)
        .env_remove("PROGLOG_DIR")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the program")
}

fn send_lines(mut stdin: ChildStdin, run: u64) {
    for n in 0.. {
        if writeln!(stdin, "{}", line(run, n)).is_err() {
            return;
        }
    }
}

/// The printed offsets. The last line is left out if the kill has cut it short. Sends to `has_begun` after the first
/// offset, and drops it if there is none.
fn printed_offsets(stdout: ChildStdout, has_begun: Sender<()>) -> Vec<u64> {
    let mut lines = BufReader::new(stdout);
    let mut offsets = Vec::new();
    let mut text = String::new();
    let mut has_begun = Some(has_begun);
    while lines.read_line(&mut text).is_ok_and(|n_bytes| n_bytes > 0) && text.ends_with('\n') {
        offsets.push(text.trim().parse().expect("an offset"));
        text.clear();
        if let Some(has_begun) = has_begun.take() {
            let _ = has_begun.send(());
        }
    }
    offsets
}

/// Kills the program at `moment` after its first offset, and returns the offsets that it printed.
/// In every fifth run `moment` counts from the start, so that the kill may interrupt recovery.
fn run_until_killed(dir: &Path, run: u64, moment: Duration) -> Vec<u64> {
    let mut child = start(dir, run);
    let stdin = child.stdin.take().expect("its input");
    let stdout = child.stdout.take().expect("its output");
    let offsets = thread::scope(|scope| {
        scope.spawn(|| send_lines(stdin, run));
        let (begins, has_begun) = mpsc::channel();
        let offsets = scope.spawn(|| printed_offsets(stdout, begins));
        if run % 5 != 4 {
            // If the program ends early, its status shows that.
            let _ = has_begun.recv();
        }
        // The moment of the kill is random, so there is nothing to wait for.
        thread::sleep(moment);
        child.kill().expect("a kill");
        offsets.join().expect("the offsets")
    });
    let output = child.wait_with_output().expect("its end");
    assert_eq!(output.status.code(), None, "{}", String::from_utf8_lossy(&output.stderr));
    offsets
}

/// Appends a line after a kill, and checks that the program ends with a clean log.
fn assert_ends_intact(dir: &Path, run: u64) {
    let mut command = Command::new(binary());
    let command = command.args(["append", "--quiet", "--fsync", "always", "--dir"]).arg(dir);
    let mut child = command.env_remove("PROGLOG_DIR").stdin(Stdio::piped()).spawn().expect("a run");
    writeln!(child.stdin.take().expect("its input"), "the end").expect("a line");
    assert!(child.wait().expect("its end").success(), "no append after kill {run}");
    let report = verify(dir);
    assert_eq!(report.verdict(), Verdict::Sound, "after kill {run}: {:?}", report.findings);
}

fn assert_there(dir: &Path, printed: &BTreeMap<u64, String>) {
    let report = verify(dir);
    assert_ne!(report.verdict(), Verdict::Damaged, "{:?}", report.findings);
    let Some((&first, _)) = printed.first_key_value() else { return };
    let reader = LogReader::open(dir).expect("a reader");
    let mut scan = reader.scan(Offset(first)).expect("a scan");
    for (offset, line) in printed {
        let record = loop {
            let record = scan.next_record().expect("a printed record").expect("an intact record");
            if record.offset.0 == *offset {
                break record;
            }
        };
        assert_eq!(record.value, line.as_bytes(), "at {offset}");
    }
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn what_was_printed_before_a_kill_is_there() {
    let mut moments = Rng::with_seed(seed());
    let runs: Vec<u64> = (0..from_environment("PROGLOG_KILLS", 20)).collect();
    let mut n_printed = 0;
    for runs in runs.chunks(RUNS_PER_LOG) {
        n_printed += kill_over_and_over(runs, &mut moments);
    }
    println!("{} kills of append, {n_printed} printed offsets: 0 lost, 0 wrong", runs.len());
}

/// Kills one run after another in the same directory. Returns how many offsets were printed.
fn kill_over_and_over(runs: &[u64], moments: &mut Rng) -> usize {
    let dir = LogDir::new();
    let mut printed = BTreeMap::new();
    for &run in runs {
        let moment = Duration::from_micros(moments.u64(..60_000));
        let offsets = run_until_killed(&dir.path(), run, moment);
        let lines = offsets.into_iter().zip(0..).map(|(offset, n)| (offset, line(run, n)));
        let mut fresh: BTreeMap<u64, String> = lines.collect();
        if dir.path().exists() {
            assert_there(&dir.path(), &fresh);
        }
        let n_expected = printed.len() + fresh.len();
        printed.append(&mut fresh);
        assert_eq!(printed.len(), n_expected, "an offset was given out twice, kill {run}");
        if run % RUNS_PER_END == RUNS_PER_END - 1 {
            assert_ends_intact(&dir.path(), run + 1);
        }
    }
    assert!(!printed.is_empty(), "nothing was ever printed");
    assert_there(&dir.path(), &printed);
    printed.len()
}
