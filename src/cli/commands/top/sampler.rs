//! Takes samples on a thread of its own, so that the user can quit while a server doesn't respond.

use std::sync::mpsc::{Receiver, sync_channel};
use std::thread;
use std::time::{Duration, Instant};

use super::sample::Sample;
use super::source::SampleSource;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;

/// A sample, or why it failed.
pub(super) type SampleResult = Result<Sample, Failure>;

/// Starts to take samples, the first one after `interval`. Ends when the receiver is dropped.
pub(super) fn start(
    mut source: SampleSource,
    interval: Duration,
) -> Result<Receiver<SampleResult>, Failure> {
    let (sender, receiver) = sync_channel(1);
    let mut next = Instant::now() + interval;
    let sampling = move || {
        loop {
            thread::sleep(next.saturating_duration_since(Instant::now()));
            if sender.send(source.sample()).is_err() {
                return;
            }
            // After a slow sample the next one is late, instead of several in a row.
            next = (next + interval).max(Instant::now());
        }
    };
    let started = thread::Builder::new().name("sampler".to_owned()).spawn(sampling);
    started
        .map(|_| receiver)
        .map_err(|error| Failure::new(Exit::Failed, "io", format!("can't start a thread: {error}")))
}
