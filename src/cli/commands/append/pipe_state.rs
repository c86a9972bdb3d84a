//! What the threads of `append --rotate` know of each other, and what signals do to them.
//!
//! A service manager signals both ends of a pipe, and a service dies of its next line once nobody reads it. So only the
//! end of the input and a second SIGINT end the command.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use signal_hook::consts::{SIGALRM, SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};
use signal_hook::low_level::emulate_default_handler;

use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::system::signals::{TOGETHER, on_each};
use crate::retention::rotation::Appender;

/// The signals with which services and their loggers are stopped, reloaded, or told to rotate.
const CAUGHT: [i32; 7] = [SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2, SIGALRM];

const GOES_ON: &str =
    "append goes on until its input ends, so that the service can log while it stops";

#[derive(Default)]
pub(super) struct PipeState {
    pub(super) context: Context,
    /// Whether a second SIGINT has come.
    is_interrupted: AtomicBool,
    lacks_space: AtomicBool,
    /// Whether SIGTERM has come during the latest wait for space.
    gives_up_wait: AtomicBool,
}

impl PipeState {
    /// Starts to handle signals.
    pub(super) fn start(context: &Context) -> Result<Arc<PipeState>, Failure> {
        let state = Arc::new(PipeState { context: context.clone(), ..PipeState::default() });
        let shared = Arc::clone(&state);
        let mut last_interrupt: Option<Instant> = None;
        on_each(&CAUGHT, move |signal| match signal {
            SIGTERM => shared.terminate(),
            SIGINT if last_interrupt.is_none_or(|at| at.elapsed() >= TOGETHER) => {
                let is_first = last_interrupt.replace(Instant::now()).is_none();
                if is_first {
                    shared
                        .context
                        .note(&format!("{GOES_ON}; a second SIGINT (Ctrl-C) ends it now"));
                } else if shared.is_interrupted.swap(true, Ordering::SeqCst) {
                    // The third one is for a command that hangs.
                    let _ = emulate_default_handler(SIGINT);
                }
            }
            _ => {}
        })?;
        Ok(state)
    }

    fn terminate(&self) {
        if self.lacks_space() {
            self.gives_up_wait.store(true, Ordering::SeqCst);
        } else {
            self.context
                .note(&format!("despite SIGTERM, {GOES_ON}; to end it now, send SIGINT twice"));
        }
    }

    /// Notes that a batch waits for space. Returns `false` if it has waited already.
    pub(super) fn begin_wait(&self) -> bool {
        let is_new = !self.lacks_space();
        if is_new {
            self.gives_up_wait.store(false, Ordering::SeqCst);
            self.lacks_space.store(true, Ordering::SeqCst);
        }
        is_new
    }

    /// Notes that a batch was stored. Returns whether it has waited for space.
    pub(super) fn end_wait(&self) -> bool {
        self.lacks_space.swap(false, Ordering::SeqCst)
    }

    /// Whether a signal has ended the wait for space.
    pub(super) fn gives_up_wait(&self) -> bool {
        self.gives_up_wait.load(Ordering::SeqCst) || self.is_stopping()
    }
}

impl Appender for PipeState {
    fn is_stopping(&self) -> bool {
        self.is_interrupted.load(Ordering::SeqCst)
    }

    fn lacks_space(&self) -> bool {
        self.lacks_space.load(Ordering::SeqCst)
    }

    fn warn(&self, text: &str) {
        self.context.warn(text);
    }
}
