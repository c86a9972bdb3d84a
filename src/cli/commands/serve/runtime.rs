//! The server's runtime, and how many threads it may start.

use std::io;

use tokio::runtime::{Builder, Runtime};

/// Tokio's default for work that blocks.
const MAX_BLOCKING_THREADS: usize = 512;

/// Enough for all interfaces at the default `--max-connections`. A thread takes four memory mappings, and by default
/// Linux allows a process 65,530.
const MAX_WAITING_THREADS: usize = 3 * 4096;

/// Starts a runtime in which `n_waiting` tasks can each block a thread, as checks against a custom ACL do while they
/// wait for their turn. If they took all threads, none would be left to run the other tasks. A thread is started only
/// when it is needed.
pub(super) fn start(n_waiting: usize) -> io::Result<Runtime> {
    let max_threads = MAX_BLOCKING_THREADS + n_waiting.min(MAX_WAITING_THREADS);
    Builder::new_multi_thread().max_blocking_threads(max_threads).enable_all().build()
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, mpsc};
    use std::time::Duration;

    use tokio::runtime::Handle;
    use tokio::sync::Semaphore;
    use tokio::task::block_in_place;

    use super::*;

    #[test]
    fn tasks_are_served_while_more_than_tokios_default_block_a_thread() {
        let n_cores = std::thread::available_parallelism().map_or(1, usize::from);
        let n_waiting = MAX_BLOCKING_THREADS + n_cores + 1;
        let runtime = start(n_waiting).expect("a runtime");
        let turns = Arc::new(Semaphore::new(0));
        let (started, has_started) = mpsc::channel();
        for _ in 0..n_waiting {
            let turns = Arc::clone(&turns);
            let started = started.clone();
            runtime.spawn(async move {
                let _ = started.send(());
                block_in_place(|| drop(Handle::current().block_on(turns.acquire())));
            });
        }
        let are_served =
            (0..n_waiting).all(|_| has_started.recv_timeout(Duration::from_secs(30)).is_ok());
        turns.close();
        assert!(are_served);
    }
}
