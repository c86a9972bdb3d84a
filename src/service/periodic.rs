//! Work that is repeated on a thread of its own. It is a thread and no task, since the work waits for disks.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use std::{io, mem};

use tokio::sync::oneshot;

use crate::locks::Mutex;

/// The periodic threads of a log. Dropping this ends them.
#[derive(Debug, Default)]
pub(crate) struct Background(Mutex<Vec<PeriodicThread>>);

impl Background {
    /// Does the work at once, and again after each `pause`.
    pub(crate) fn start(
        &self,
        name: &str,
        pause: Duration,
        work: impl FnMut() + Send + 'static,
    ) -> io::Result<()> {
        #[cfg(feature = "simulation")]
        if turmoil::in_simulation() {
            tokio::spawn(repeat_in_simulation(pause, work));
            return Ok(());
        }
        let thread = PeriodicThread::start(name, pause, work)?;
        self.0.lock().push(thread);
        Ok(())
    }

    /// Lets the thread of this name do its work once more, and waits for that. So a test needn't race with the thread.
    #[cfg(test)]
    pub(crate) async fn run_once(&self, name: &str) {
        let (done, is_done) = oneshot::channel();
        let has_name = |it: &&PeriodicThread| {
            it.thread.as_ref().is_some_and(|thread| thread.thread().name() == Some(name))
        };
        let requests = self.0.lock().iter().find(has_name).and_then(|it| it.requests.clone());
        requests.expect("a thread of that name").send(done).expect("the thread runs");
        is_done.await.expect("the work doesn't panic");
    }

    /// Takes the threads, for dropping them where waiting for their work may block.
    pub(crate) fn take(&self) -> Background {
        Background(Mutex::new(mem::take(&mut self.0.lock())))
    }
}

/// A seed doesn't determine when a thread runs, so a simulation uses a task. It ends with its simulated machine.
#[cfg(feature = "simulation")]
async fn repeat_in_simulation(pause: Duration, mut work: impl FnMut()) {
    loop {
        work();
        tokio::time::sleep(pause).await;
    }
}

/// A thread that repeats some work until this is dropped.
#[derive(Debug)]
struct PeriodicThread {
    /// A request ends the pause, and is answered after the work. Dropping the sender asks the thread to stop.
    requests: Option<mpsc::Sender<oneshot::Sender<()>>>,
    thread: Option<JoinHandle<()>>,
}

impl PeriodicThread {
    fn start(
        name: &str,
        pause: Duration,
        mut work: impl FnMut() + Send + 'static,
    ) -> io::Result<PeriodicThread> {
        let (requests, requested) = mpsc::channel();
        let thread = thread::Builder::new().name(name.to_owned()).spawn(move || {
            let mut request: Option<oneshot::Sender<()>> = None;
            loop {
                work();
                if let Some(done) = request {
                    let _ = done.send(());
                }
                request = match requested.recv_timeout(pause) {
                    Err(RecvTimeoutError::Disconnected) => break,
                    received => received.ok(),
                };
            }
        })?;
        Ok(PeriodicThread { requests: Some(requests), thread: Some(thread) })
    }
}

impl Drop for PeriodicThread {
    fn drop(&mut self) {
        self.requests = None;
        if let Some(thread) = self.thread.take() {
            // If the thread panicked, the panic hook has reported it.
            let _ = thread.join();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn work_is_repeated_and_ends_with_its_owner() {
        let (done, runs) = mpsc::channel();
        let work = move || done.send(()).expect("the test counts");
        let periodic =
            PeriodicThread::start("test", Duration::from_millis(1), work).expect("a thread");
        for _ in 0..3 {
            runs.recv_timeout(Duration::from_secs(30)).expect("it is done again");
        }
        drop(periodic);
        while runs.try_recv().is_ok() {}
        assert_eq!(runs.try_recv(), Err(mpsc::TryRecvError::Disconnected));
    }

    #[test]
    fn an_owner_does_not_wait_for_the_pause() {
        let (done, runs) = mpsc::channel();
        let work = move || done.send(()).expect("the test counts");
        let periodic = PeriodicThread::start("test", Duration::MAX, work).expect("a thread");
        runs.recv_timeout(Duration::from_secs(30)).expect("it is done at once");
        drop(periodic);
    }
}
