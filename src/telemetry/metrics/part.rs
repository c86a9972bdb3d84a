//! A part of a server's metrics that is read on a thread of its own, so that a scrape can do without it.
//!
//! A hanging disk may block that thread for good, and all of the runtime's blocking threads, too. The metrics that
//! report this have to get out all the same.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::text;
use prometheus_client::registry::Registry;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{Instant, timeout_at};

use crate::locks::Mutex;

/// An older text doesn't stand in for a part that is late.
const MAX_AGE: Duration = Duration::from_secs(120);

#[derive(Debug)]
pub(super) struct Part {
    /// The mutex is a plain one, since nothing awaits while it is locked.
    registry: Mutex<Registry>,
    /// Admits one thread at a time, so that scrapes don't pile up threads that hang.
    turn: Arc<Semaphore>,
    /// The newest text, and when it was finished, even if its scrape had given up by then.
    newest: Mutex<Option<(std::time::Instant, String)>>,
}

impl Part {
    pub(super) fn new(registry: Registry) -> Arc<Part> {
        let turn = Arc::new(Semaphore::new(1));
        Arc::new(Part { registry: Mutex::new(registry), turn, newest: Mutex::default() })
    }

    pub(super) fn collect(&self, collector: impl Collector) {
        self.registry.lock().register_collector(Box::new(collector));
    }

    /// Writes the metrics as OpenMetrics, without the last line `# EOF`. May block.
    pub(super) fn encode(&self) -> String {
        let mut rendered = String::new();
        // Only writing can fail, and writing to a string doesn't.
        let _ = text::encode_registry(&mut rendered, &self.registry.lock());
        rendered
    }

    /// Like [`Part::encode`], on another thread. `None` if that can't be started, or panics.
    pub(super) async fn read(self: &Arc<Self>) -> Option<String> {
        let turn = Arc::clone(&self.turn).acquire_owned().await.ok()?;
        let (sender, rendered) = oneshot::channel();
        let part = Arc::clone(self);
        let encode = move || {
            let text = part.encode();
            *part.newest.lock() = Some((std::time::Instant::now(), text.clone()));
            drop(turn);
            let _ = sender.send(text);
        };
        thread::Builder::new().name("proglog-metrics".to_owned()).spawn(encode).ok()?;
        rendered.await.ok()
    }

    /// Like [`Part::read`], but gives up at the deadline. A part that is always that slow is then one scrape old, and
    /// one that hangs is soon empty.
    pub(super) async fn read_until(self: &Arc<Self>, deadline: Instant) -> String {
        if let Ok(Some(fresh)) = timeout_at(deadline, self.read()).await {
            return fresh;
        }
        match &*self.newest.lock() {
            Some((finished, text)) if finished.elapsed() < MAX_AGE => text.clone(),
            _ => {
                tracing::warn!(
                    "a scrape lacks metrics of the disk or the logs, since reading them takes too long"
                );
                String::new()
            }
        }
    }
}
