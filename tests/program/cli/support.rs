//! Runs `proglog` in a directory of its own for each test.

use std::ffi::OsStr;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::serving::Serving;
use crate::waiting::{PATIENCE, retry};

/// A temporary directory with the test's log in `log`.
pub(crate) struct Place {
    dir: TempDir,
}

/// The exit code of a finished process, and what it printed.
pub(crate) struct RunOutput {
    pub(crate) exit: Option<i32>,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl Place {
    pub(crate) fn new() -> Place {
        Place { dir: tempfile::tempdir().expect("a directory for the test") }
    }

    pub(crate) fn log(&self) -> PathBuf {
        self.dir.path().join("log")
    }

    /// Returns a command that isn't started yet, with `--dir` unless it has `--server`.
    pub(crate) fn command<I: AsRef<OsStr>>(&self, words: impl IntoIterator<Item = I>) -> Command {
        let words = Vec::from_iter(words.into_iter().map(|word| word.as_ref().to_owned()));
        let is_remote = words.iter().any(|word| word == "--server");
        let dir = ["--dir".into(), self.log().into_os_string()];
        self.bare_command(dir.into_iter().filter(|_| !is_remote).chain(words))
    }

    /// Returns a command without `--dir` that isn't started yet.
    pub(crate) fn bare_command<I: AsRef<OsStr>>(
        &self,
        words: impl IntoIterator<Item = I>,
    ) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_proglog"));
        command.args(words).current_dir(self.dir.path());
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    /// Runs a command without `--dir` and without input.
    pub(crate) fn run_bare(&self, words: &str) -> RunOutput {
        let mut command = self.bare_command(words.split(' '));
        RunOutput::of(command.stdin(Stdio::null()).output().expect("proglog runs"))
    }

    pub(crate) fn start(&self, words: &str) -> Child {
        self.command(words.split(' ')).spawn().expect("proglog starts")
    }

    /// Writes a file with these permissions next to the log.
    pub(crate) fn write(&self, name: &str, text: &str, mode: u32) {
        let path = self.dir.path().join(name);
        fs::write(&path, text).expect("written");
        fs::set_permissions(&path, Permissions::from_mode(mode)).expect("set");
    }

    pub(crate) fn serve(&self) -> Serving {
        self.serve_with("")
    }

    /// Starts `serve` with these flags. It listens on any free port unless they name another address.
    pub(crate) fn serve_with(&self, flags: &str) -> Serving {
        let mut words: Vec<&str> = ["serve"].into_iter().chain(flags.split_whitespace()).collect();
        for address in ["--http-addr", "--grpc-addr"] {
            if !words.contains(&address) {
                words.extend([address, "127.0.0.1:0"]);
            }
        }
        Serving::start(&mut self.command(words))
    }

    /// Runs a command without input.
    pub(crate) fn run(&self, words: &str) -> RunOutput {
        self.run_with(words, b"")
    }

    pub(crate) fn run_with(&self, words: &str, input: &[u8]) -> RunOutput {
        let mut command = self.command(words.split(' '));
        RunOutput::of(
            assert_cmd::Command::from_std({
                command.stdin(Stdio::null());
                command
            })
            .write_stdin(input)
            .output()
            .expect("proglog runs"),
        )
    }
}

impl RunOutput {
    pub(crate) fn of(output: Output) -> RunOutput {
        let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
        let exit = output.status.code();
        RunOutput { exit, stdout: text(output.stdout), stderr: text(output.stderr) }
    }

    /// Returns standard output, and fails unless the run was a success.
    pub(crate) fn success(self) -> String {
        assert_eq!(self.exit, Some(0), "{}", self.stderr);
        self.stdout
    }
}

/// Lets a copy have a writer, and leaves no gaps.
pub(crate) fn promote(dir: impl AsRef<OsStr>) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_proglog"));
    command.arg("--dir").arg(dir).args(["promote", "--yes", "--skip-offsets=0"]);
    RunOutput::of(command.output().expect("proglog runs")).success();
}

/// Makes a backup one of version 0.1.8, which has no mark, and so gets a writer without a promotion.
pub(crate) fn unmark(dir: &Path) {
    fs::remove_file(dir.join("logs/as-of")).expect("removed");
}

pub(crate) fn signal(child: &Child, signal: Signal) {
    kill_process(Pid::from_child(child), signal).expect("the process is there");
}

/// Waits until a process ends, and fails if that takes too long.
pub(crate) fn wait(child: &mut Child) -> ExitStatus {
    retry("the process ends", Duration::from_millis(2), PATIENCE, || {
        child.try_wait().expect("a process").ok_or_else(String::new)
    })
}

/// Returns the command with default signal handling, as a terminal starts it. The process that runs the tests may
/// ignore signals, as after `nohup`, and children inherit that.
pub(crate) fn heeding_signals(command: &Command) -> Command {
    let mut heeding = Command::new("env");
    heeding.arg("--default-signal=HUP,INT,QUIT").arg(command.get_program());
    heeding.args(command.get_args());
    for (name, value) in command.get_envs() {
        match value {
            Some(value) => heeding.env(name, value),
            None => heeding.env_remove(name),
        };
    }
    if let Some(dir) = command.get_current_dir() {
        heeding.current_dir(dir);
    }
    heeding.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    heeding
}

/// The name with which a command means only this log, even if its topic has other partitions.
pub(crate) fn alone(log: &str) -> String {
    if log.contains(['~', '@']) { log.to_owned() } else { format!("{log}~0") }
}
