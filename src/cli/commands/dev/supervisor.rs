//! Runs the command of `dev` once the server is ready, passes signals on to it, and stops the server when it has ended.
//!
//! One thread handles all events in turn. Only that thread waits for the command, so it never signals a process id that
//! was given to another process.

use std::ffi::OsString;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::Child;
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread::{self, JoinHandle};

use rustix::process::{Pid, Signal, getpgid, getpgrp, kill_process};
use signal_hook::consts::{SIGCHLD, SIGINT, SIGQUIT};
use signal_hook::iterator::SignalsInfo;
use signal_hook::iterator::exfiltrator::WithRawSiginfo;

use crate::cli::commands::serve::{Embedding, ReadyAddresses};
use crate::cli::reporting::failure::{Failure, failed};
use crate::cli::system::signals;
use crate::platform::file_limit::unraised_command;
use crate::server::{self, Shutdown, ShutdownTrigger};

/// Linux's `si_code` for a signal that no process has sent.
const SI_KERNEL: i32 = 0x80;

/// A shell reports a process that a signal has killed with this number plus that of the signal.
const KILLED: i32 = 128;

enum Event {
    Ready(ReadyAddresses),
    /// A signal to stop. A terminal sends its signals to the command, too.
    Stop {
        signal: i32,
        is_from_terminal: bool,
    },
    ChildChanged,
    ServerEnded,
}

/// The thread that handles the events.
pub(super) struct Supervisor {
    events: Sender<Event>,
    trigger: ShutdownTrigger,
    shutdown: Shutdown,
    thread: JoinHandle<Result<i32, Failure>>,
}

impl Supervisor {
    /// Starts to catch signals.
    pub(super) fn start(command: Option<WrappedCommand>) -> Result<Supervisor, Failure> {
        let (events, inbox) = mpsc::channel();
        let (trigger, shutdown) = server::shutdown();
        send_signals(events.clone()).map_err(|error| failed("watch for signals", &error))?;
        let stop_server = trigger.clone();
        let supervise = move || {
            let code = supervise(command.as_ref(), &inbox);
            stop_server.request();
            code
        };
        let thread = thread::Builder::new().spawn(supervise);
        let thread = thread.map_err(|error| failed("start a thread", &error))?;
        Ok(Supervisor { events, trigger, shutdown, thread })
    }

    /// What connects the server to this supervisor.
    pub(super) fn embedding(&self) -> Embedding {
        let events = self.events.clone();
        // Sending fails only if the supervisor has ended, and so has asked the server to stop.
        let on_ready = Box::new(move |addresses| drop(events.send(Event::Ready(addresses))));
        Embedding { trigger: self.trigger.clone(), shutdown: self.shutdown.clone(), on_ready }
    }

    /// Returns the exit code, after the server has ended. A command that still runs is terminated first.
    pub(super) fn finish(self) -> Result<i32, Failure> {
        let _ = self.events.send(Event::ServerEnded);
        self.thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }
}

fn send_signals(events: Sender<Event>) -> io::Result<()> {
    let wanted = signals::stop_signals().into_iter().chain([SIGCHLD]);
    let mut arriving = SignalsInfo::<WithRawSiginfo>::new(wanted)?;
    thread::Builder::new().spawn(move || {
        for info in arriving.forever() {
            let signal = info.si_signo;
            let is_from_terminal = info.si_code == SI_KERNEL && [SIGINT, SIGQUIT].contains(&signal);
            let _ = events.send(match signal {
                SIGCHLD => Event::ChildChanged,
                _ => Event::Stop { signal, is_from_terminal },
            });
        }
    })?;
    Ok(())
}

/// Returns the exit code when it is time for the server to stop.
fn supervise(command: Option<&WrappedCommand>, inbox: &Receiver<Event>) -> Result<i32, Failure> {
    for event in inbox {
        match event {
            Event::Ready(addresses) => {
                if let Some(command) = command {
                    return wait_for(command.start(&addresses)?, inbox);
                }
            }
            // The command hasn't run, which must not pass for its success.
            Event::Stop { signal, .. } if command.is_some() => return Ok(KILLED + signal),
            Event::Stop { .. } | Event::ServerEnded => break,
            Event::ChildChanged => {}
        }
    }
    Ok(0)
}

/// Passes signals on until the command has ended, and returns its exit code. The server goes on meanwhile, because the
/// command may need it to clean up.
fn wait_for(mut child: Child, inbox: &Receiver<Event>) -> Result<i32, Failure> {
    loop {
        let status = child.try_wait().map_err(|error| failed("wait for the command", &error))?;
        if let Some(status) = status {
            return Ok(status.code().unwrap_or(KILLED + status.signal().unwrap_or_default()));
        }
        let signal = match inbox.recv() {
            // A second Ctrl-C would make many test runners skip their cleanup. A command such as `timeout` leaves the
            // process group, and so hasn't got the first one.
            Ok(Event::Stop { is_from_terminal: true, .. })
                if getpgid(Some(Pid::from_child(&child))) == Ok(getpgrp()) =>
            {
                None
            }
            Ok(Event::Stop { signal, .. }) => Signal::from_named_raw(signal),
            Ok(Event::ServerEnded) | Err(_) => Some(Signal::TERM),
            Ok(Event::Ready(_) | Event::ChildChanged) => None,
        };
        if let Some(signal) = signal {
            // A command that runs as another user can't be signaled, and is just waited for.
            let _ = kill_process(Pid::from_child(&child), signal);
        }
    }
}

/// The variables that could lead a `proglog` in the command to a real directory, server, bucket or cluster, or to a
/// real server's users or certificates.
const REMOVED_VARIABLES: [&str; 9] = [
    "PROGLOG_CONFIG",
    "PROGLOG_HTTP",
    "PROGLOG_BUCKET",
    "PROGLOG_JOIN",
    "PROGLOG_INITIAL_NODES",
    "PROGLOG_KAFKA_CONFIG",
    "PROGLOG_KAFKA_TOKEN_COMMAND",
    "PROGLOG_USERS_FILE",
    "PROGLOG_OUT",
];

/// The command that `dev` runs, with an environment that leads it to the test server and never to real data.
pub(super) struct WrappedCommand {
    pub(super) program: OsString,
    pub(super) arguments: Vec<OsString>,
    /// An empty directory for `PROGLOG_DIR`. Without that variable, the command would find `./proglog-data`.
    pub(super) dir: PathBuf,
}

impl WrappedCommand {
    pub(super) fn start(&self, addresses: &ReadyAddresses) -> Result<Child, Failure> {
        let mut command = unraised_command(&self.program);
        for name in REMOVED_VARIABLES {
            command.env_remove(name);
        }
        command
            .args(&self.arguments)
            .env("KAFKA_BOOTSTRAP_SERVERS", &addresses.kafka)
            .env("PROGLOG_SERVER", &addresses.grpc)
            .envs(addresses.registry.iter().map(|url| ("SCHEMA_REGISTRY_URL", url)))
            .env("PROGLOG_DIR", &self.dir);
        command.spawn().map_err(|error| {
            Failure::io("run", Path::new(&self.program), &error).hint(
                "name a program and its arguments; for a line of the shell, use -- sh -c 'LINE'",
            )
        })
    }
}
