//! Runs reads of files and long computations, such as compression, away from the threads that serve connections.

use tokio::task::{self, JoinHandle};

/// Like [`task::spawn_blocking`]. A simulation uses a task instead, since a seed doesn't determine when a thread ends.
pub(crate) fn spawn_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> JoinHandle<T> {
    #[cfg(feature = "simulation")]
    if turmoil::in_simulation() {
        return task::spawn(async move {
            let result = work();
            // Other events can then come between the work and the use of its result.
            tokio::time::sleep(std::time::Duration::from_millis(1)).await;
            result
        });
    }
    task::spawn_blocking(work)
}
