//! A second process that ends the command of `read` if `read` dies, even by SIGKILL.
//!
//! Invariant: the command's input never ends within a record. The watchdog keeps the pipe open until `read` has written
//! all of it, or until nobody reads it.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, PipeWriter, Read, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::retry_on_intr;
use rustix::process::{Pid, Signal, kill_process};
use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM};

/// The name under which this program is the watchdog. `pkill proglog` doesn't match it.
pub(crate) const NAME: &str = "read-watchdog";

/// The lines that `read` sends after the command's process id.
const INPUT_ENDED: &str = "input ended";
const COMMAND_ENDED: &str = "command ended";

/// The time between SIGTERM and SIGKILL, and how often the command is looked for meanwhile.
const GRACE: Duration = Duration::from_secs(1);
const CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// A running watchdog. If this is dropped without [`Watchdog::dismiss`], the command is killed.
pub(super) struct Watchdog {
    process: Child,
    socket: UnixStream,
}

impl Watchdog {
    /// Starts a watchdog for the readers of this pipe, and waits until it is ready. There is none without `/proc`.
    pub(super) fn start(input: &PipeWriter) -> io::Result<Option<Watchdog>> {
        let program = Path::new("/proc/self/exe");
        if !program.exists() {
            return Ok(None);
        }
        let (mut socket, far_end) = UnixStream::pair()?;
        let process = Command::new(program)
            .arg0(NAME)
            .stdin(OwnedFd::from(far_end))
            .stdout(input.try_clone()?)
            .process_group(0)
            .spawn()?;
        socket.read_exact(&mut [0])?;
        Ok(Some(Watchdog { process, socket }))
    }

    pub(super) fn watch(&self, command: &Child) {
        self.send(&command.id().to_string());
    }

    /// Lets the command see the end of its input.
    pub(super) fn end_input(&self) {
        self.send(INPUT_ENDED);
    }

    pub(super) fn dismiss(mut self) {
        self.send(COMMAND_ENDED);
        let _ = self.process.wait();
    }

    /// A watchdog that somebody has killed is in nobody's way, so errors don't count.
    fn send(&self, line: &str) {
        let _ = (&self.socket).write_all(format!("{line}\n").as_bytes());
    }
}

/// The watchdog's `main`. Standard input is its socket, and standard output the command's input.
pub(crate) fn run() -> io::Result<()> {
    // A service manager signals all processes at once.
    for signal in [SIGHUP, SIGINT, SIGQUIT, SIGTERM] {
        signal_hook::flag::register(signal, Arc::default())?;
    }
    let pipe = fs::read_link("/proc/self/fd/1")?;
    let mut socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    socket.write_all(&[0])?;
    let mut command = None;
    let mut has_input_ended = false;
    for line in BufReader::new(socket).lines().map_while(Result::ok) {
        match &*line {
            COMMAND_ENDED => return Ok(()),
            INPUT_ENDED => {
                rustix::stdio::dup2_stdout(File::open("/dev/null")?)?;
                has_input_ended = true;
            }
            id => command = id.parse().ok(),
        }
    }
    terminate(command, &pipe);
    if !has_input_ended {
        // A process of another user can't be killed.
        let stdout = io::stdout();
        retry_on_intr(|| poll(&mut [PollFd::new(&stdout, PollFlags::empty())], None))?;
    }
    Ok(())
}

/// Asks the command to end, then kills all of its processes. The others stay stopped, so that none of them sees
/// another one's output end within a record. A process group would be simpler, but would cut them off from the
/// terminal.
fn terminate(command: Option<i32>, pipe: &Path) {
    let processes = stop_all(BTreeSet::from_iter(command), pipe);
    signal_all(&command, Signal::TERM);
    signal_all(&command, Signal::CONT);
    let deadline = Instant::now() + GRACE;
    while command.and_then(parent_of).is_some() && Instant::now() < deadline {
        thread::sleep(CHECK_INTERVAL);
    }
    signal_all(&stop_all(processes, pipe), Signal::KILL);
}

/// Stops these processes, those whose input is the pipe, and all their descendants. Returns them all.
fn stop_all(mut processes: BTreeSet<i32>, pipe: &Path) -> BTreeSet<i32> {
    loop {
        signal_all(&processes, Signal::STOP);
        let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
        let ids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
        let found = Vec::from_iter(ids.filter(|id| !processes.contains(id)).filter(|id| {
            parent_of(*id).is_some_and(|parent| processes.contains(&parent))
                || fs::read_link(format!("/proc/{id}/fd/0")).is_ok_and(|input| input == pipe)
        }));
        if found.is_empty() {
            return processes;
        }
        processes.extend(found);
    }
}

fn signal_all<'a>(ids: impl IntoIterator<Item = &'a i32>, signal: Signal) {
    for process in ids.into_iter().filter_map(|id| Pid::from_raw(*id)) {
        // The process may have ended.
        let _ = kill_process(process, signal);
    }
}

/// The parent of a process; `None` if the process has ended.
fn parent_of(id: i32) -> Option<i32> {
    let stat = fs::read(format!("/proc/{id}/stat")).ok()?;
    // The name before the parenthesis may have any bytes.
    let fields = str::from_utf8(stat.rsplit(|byte| *byte == b')').next()?).ok()?;
    let mut fields = fields.split_whitespace();
    fields.next().filter(|state| *state != "Z")?;
    fields.next()?.parse().ok()
}
