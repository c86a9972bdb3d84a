//! Signals: which are caught, and which ask the program to stop.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;
use std::{io, thread};

use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGXFSZ};
use signal_hook::flag;
use signal_hook::iterator::Signals;

use crate::cli::reporting::failure::Failure;
use crate::error::StableCode;

/// Catches SIGXFSZ, with which the system kills a process that writes past `ulimit -f`. With the signal caught, the
/// write fails and the error is reported.
pub(crate) fn survive_file_size_limit() -> Result<(), Failure> {
    let seen = Arc::new(AtomicBool::new(false));
    flag::register(SIGXFSZ, seen).map(drop).map_err(|error| failed(&error))
}

/// Signals within this time count as one: `timeout` sends its signal to the command, and again to its process group.
pub(crate) const TOGETHER: Duration = Duration::from_millis(250);

/// A flag that the first SIGINT or SIGTERM sets. A later one kills the process.
pub(crate) fn stop_flag() -> Result<Arc<AtomicBool>, Failure> {
    let stopping = Arc::new(AtomicBool::new(false));
    for signal in [SIGINT, SIGTERM] {
        flag::register(signal, Arc::clone(&stopping)).map_err(|error| failed(&error))?;
    }
    watch(&[SIGINT, SIGTERM], drop).map_err(|error| failed(&error))?;
    Ok(stopping)
}

/// Stores in `seen` the number of the signal that asks the program to stop. A later one kills the process. The handler
/// itself stores it, so it is there before a child that has got the same signal is seen to end.
pub(crate) fn store_stop_signal(seen: &Arc<AtomicUsize>) -> Result<(), Failure> {
    for signal in stop_signals() {
        flag::register_usize(signal, Arc::clone(seen), signal as usize)
            .map_err(|error| failed(&error))?;
    }
    on_stop(drop)
}

/// Calls `stop` on a new thread with the first signal that asks the program to stop. A later one kills the process.
pub(crate) fn on_stop(stop: impl FnOnce(i32) + Send + 'static) -> Result<(), Failure> {
    watch(&stop_signals(), stop).map_err(|error| failed(&error))
}

/// Calls `handle` on a new thread for each of these signals, which lose their default effect.
pub(crate) fn on_each(
    signals: &[i32],
    handle: impl FnMut(i32) + Send + 'static,
) -> Result<(), Failure> {
    let mut arriving = Signals::new(signals).map_err(|error| failed(&error))?;
    let started = thread::Builder::new().spawn(move || arriving.forever().for_each(handle));
    started.map(drop).map_err(|error| failed(&error))
}

/// The signals that ask the program to stop: SIGINT and SIGTERM, and SIGQUIT and SIGHUP unless they are ignored.
pub(crate) fn stop_signals() -> Vec<i32> {
    let ignored = ignored_signals();
    let heeded = [SIGQUIT, SIGHUP].into_iter().filter(|signal| ignored & mask_of(*signal) == 0);
    [SIGINT, SIGTERM].into_iter().chain(heeded).collect()
}

/// Calls `stop` with the first of these signals. Once [`TOGETHER`] has passed, they have their default effect again,
/// except for SIGHUP, which a terminal sends several times when it is closed.
fn watch(signals: &[i32], stop: impl FnOnce(i32) + Send + 'static) -> io::Result<()> {
    let mut arriving = Signals::new(signals)?;
    let is_deadly = Arc::new(AtomicBool::new(false));
    for &signal in signals.iter().filter(|signal| **signal != SIGHUP) {
        flag::register_conditional_default(signal, Arc::clone(&is_deadly))?;
    }
    // `stop` may block, which is when a later signal is needed.
    let (sender, first) = mpsc::channel();
    thread::Builder::new().spawn(move || first.recv().map(stop))?;
    thread::Builder::new().spawn(move || {
        for signal in arriving.forever() {
            let _ = sender.send(signal);
            if signal != SIGHUP {
                thread::sleep(TOGETHER);
                return is_deadly.store(true, Ordering::SeqCst);
            }
        }
    })?;
    Ok(())
}

/// The signals that this process was started to ignore, one bit each: `nohup` does that with SIGHUP. They are read from
/// a file, because the system call for it needs unsafe code.
fn ignored_signals() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).unwrap_or_default()
}

const fn mask_of(signal: i32) -> u64 {
    1 << (signal - 1)
}

fn failed(error: &io::Error) -> Failure {
    Failure::new(StableCode::Io, format!("can't watch for signals: {error}"))
}
