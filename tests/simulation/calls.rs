//! Lets the test run code on a node, and wait for its result.

use std::sync::{Arc, mpsc};
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use proglog::testing::cluster::Node;
use proglog::testing::service::ServiceError;
use tokio::task::spawn_local;

use crate::cluster::{Cluster, TIMEOUT};
use crate::world::World;

/// The pause before the test repeats a call that has failed.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Something that the test wants a node to do.
pub(crate) type Call = Box<dyn FnOnce(Arc<Node>) -> LocalBoxFuture<'static, ()> + Send>;

/// Begins the test's calls on a node, until its machine stops.
pub(crate) async fn serve_calls(name: &'static str, logs: Arc<Node>, world: World) {
    let has_work = Arc::clone(&world.state().has_work);
    loop {
        let calls = world.state().calls.remove(name).unwrap_or_default();
        calls.into_iter().for_each(|call| drop(spawn_local(call(logs.clone()))));
        has_work.notified().await;
    }
}

impl Cluster {
    /// Lets a node begin a call, now or once it runs. The result arrives unless the node stops.
    pub(crate) fn begin_call<T: Send + 'static>(
        &self,
        name: &'static str,
        call: impl AsyncFnOnce(Arc<Node>) -> T + Send + 'static,
    ) -> mpsc::Receiver<T> {
        let (sender, result) = mpsc::channel();
        let call: Call =
            Box::new(move |logs| Box::pin(async move { drop(sender.send(call(logs).await)) }));
        let mut state = self.world.state();
        state.calls.entry(name).or_default().push(call);
        state.has_work.notify_waiters();
        result
    }

    /// Makes a call on a node that keeps running.
    pub(crate) fn call<T: Send + 'static>(
        &mut self,
        name: &'static str,
        call: impl AsyncFnOnce(Arc<Node>) -> T + Send + 'static,
    ) -> T {
        let result = self.begin_call(name, call);
        self.wait_for(name, &result)
    }

    /// Lets time pass until a call on a node has its result.
    pub(crate) fn wait_for<T>(&mut self, name: &str, result: &mpsc::Receiver<T>) -> T {
        let end = self.elapsed() + TIMEOUT;
        loop {
            if let Ok(result) = result.try_recv() {
                return result;
            }
            assert!(self.elapsed() < end, "STANDSTILL: {name} doesn't respond");
            self.step();
        }
    }

    /// Repeats a call until it succeeds. `what` says what it means if it never does.
    pub(crate) fn call_until_ok<T: Send + 'static>(
        &mut self,
        name: &'static str,
        what: &str,
        call: impl AsyncFnOnce(Arc<Node>) -> Result<T, ServiceError> + Clone + Send + 'static,
    ) -> T {
        let end = self.elapsed() + TIMEOUT / 4;
        loop {
            match self.call(name, call.clone()) {
                Ok(result) => return result,
                Err(error) => assert!(self.elapsed() < end, "{what}: {name} says: {error}"),
            }
            self.run_for(RETRY_PAUSE);
        }
    }
}
