//! Takes samples on a thread of its own, so that the user can quit while a server doesn't respond.

use std::sync::mpsc::{Receiver, sync_channel};
use std::thread;
use std::time::{Duration, Instant};

use super::sample::Sample;
use super::source::SampleSource;
use crate::cli::reporting::failure::{Failure, failed};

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
            let started = Instant::now();
            let sample = source.sample();
            let took = started.elapsed();
            if sender.send(sample).is_err() {
                return;
            }
            // A slow sample, as of thousands of logs, is followed by a pause, so that samples don't keep a core busy.
            next = (next + interval).max(Instant::now() + took.min(interval));
        }
    };
    let started = thread::Builder::new().name("sampler".to_owned()).spawn(sampling);
    started.map(|_| receiver).map_err(|error| failed("start a thread", &error))
}
