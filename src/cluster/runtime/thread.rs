//! A single-threaded runtime for openraft, the tasks that feed it, and the peer connections. They pass work to each
//! other several times per append, and waking another thread each time would cost more than the work.

use std::io;
use std::sync::Arc;
use std::thread;

use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

/// A thread that runs tasks. It ends, and its tasks with it, when the last clone is dropped.
#[derive(Clone, Debug)]
pub(crate) struct TaskThread {
    runtime: Handle,
    _end: Arc<oneshot::Sender<()>>,
}

impl TaskThread {
    pub(crate) fn start(name: &str) -> io::Result<TaskThread> {
        #[cfg(feature = "simulation")]
        if super::simulated_machine::current().is_some() {
            // A simulation has one thread.
            let (end, _) = oneshot::channel();
            return Ok(TaskThread { runtime: Handle::current(), _end: Arc::new(end) });
        }
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let (end, ended) = oneshot::channel();
        let thread = TaskThread { runtime: runtime.handle().clone(), _end: Arc::new(end) };
        let run = move || {
            // Nobody sends anything: the other end is dropped.
            let _ = runtime.block_on(ended);
            runtime.shutdown_background();
        };
        thread::Builder::new().name(name.to_owned()).spawn(run)?;
        Ok(thread)
    }

    pub(crate) fn runtime(&self) -> &Handle {
        &self.runtime
    }
}
